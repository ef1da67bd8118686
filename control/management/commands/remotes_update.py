"""Changes the URL, region or credentials of a remote S3 endpoint."""

from __future__ import annotations

from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from control.management.arguments import read_remote_secret
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Change the URL, region or keys of a remote; what waits for it is sent with them."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="optional if there is only one tenant")
        parser.add_argument("--name", required=True)
        parser.add_argument("--url", help="http://HOST:PORT or https://HOST")
        parser.add_argument("--remote-region", help="for signatures")
        parser.add_argument("--access-key")
        parser.add_argument("--secret-key-file", type=Path, help="holds the secret key; - reads standard input")

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.destination_rows import remote_row
        from control.services.accounts import remotes
        from control.services.destination_health import remote_warnings
        from control.services.lookup import get_remote

        file = options["secret_key_file"]
        given = {
            "url": options["url"],
            "region": options["remote_region"],
            "access_key": options["access_key"],
            "secret_key": None if file is None else read_remote_secret(file),
        }
        remote = remotes.update(
            get_remote(options["name"], tenant_name=options["tenant_name"]),
            {name: value for name, value in given.items() if value is not None},
            key_ring=get_deployment().key_ring,
            origin=self.origin(options),
        )
        self.show(remote_row(remote))
        for warning in remote_warnings(remote):
            self.stderr.write(warning)
