"""Registers a remote S3 endpoint as a replication destination for a tenant's buckets."""

from __future__ import annotations

from argparse import ArgumentParser
from pathlib import Path
from typing import Any

from control.management.arguments import read_remote_secret
from control.management.output import ControlCommand


class Command(ControlCommand):
    help = "Create a remote: an S3 endpoint to which the tenant's buckets can be replicated."
    modifies_state = True

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("--tenant-name", help="optional if there is only one tenant")
        parser.add_argument("--name", required=True, help="rules say arn:minio:replication::NAME:BUCKET")
        parser.add_argument("--url", required=True, help="http://HOST:PORT or https://HOST")
        parser.add_argument("--remote-region", default="us-east-1", help="for signatures; default: us-east-1")
        parser.add_argument("--access-key", required=True)
        parser.add_argument(
            "--secret-key-file", type=Path, required=True, help="holds the secret key; - reads standard input"
        )

    def run(self, **options: Any) -> None:
        from control.deployment import get_deployment
        from control.management.destination_rows import remote_row
        from control.services.accounts import remotes
        from control.services.destination_health import remote_warnings
        from control.services.lookup import get_tenant_or_only

        given = {
            "url": options["url"],
            "region": options["remote_region"],
            "access_key": options["access_key"],
            "secret_key": read_remote_secret(options["secret_key_file"]),
        }
        tenant = get_tenant_or_only(options["tenant_name"])
        remote = remotes.create(
            tenant, options["name"], given, key_ring=get_deployment().key_ring, origin=self.origin(options)
        )
        self.show(remote_row(remote))
        for warning in remote_warnings(remote):
            self.stderr.write(warning)
