"""The commands of the manual's page on tiers work as printed."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.support.manual.blocks import inline_command, shell_block
from tests.support.manual.machine import Machine
from tests.support.node_process import ROOT
from tests.support.programs.other_stores import OtherStore, minio, program
from tests.support.waiting import wait_until

__all__ = ["minio"]


@pytest.mark.long
def test_an_object_goes_to_a_tier_and_comes_back(machine: Machine, minio: OtherStore) -> None:
    remote, body = minio.s3(), os.urandom(2 << 20)
    remote.create_bucket(Bucket="archive")
    (machine.root / "secret.txt").write_text(f"{minio.secret_key}\r\n")
    (machine.root / "2019.tar").write_bytes(body)
    machine.configure(DELETE_GRACE_SECONDS=0, METADATA_SNAPSHOT_INTERVAL_SECONDS=0)
    with machine.serve():
        app = machine.app("anvil-data")
        app.s3().create_bucket(Bucket="photos")
        machine.environment |= OtherStore(app.url, app.access_key, app.secret_key).environment() | {
            "PATH": f"{machine.environment['PATH']}:{Path(program('mc')).parent}:{ROOT / '.venv-interop/bin'}",
            "MC_HOST_store": app.url.replace("//", f"//{app.access_key}:{app.secret_key}@"),
            "TIER_URL": minio.url,
        }
        values = {"https://s3.example.com": "$TIER_URL", "KEY": minio.access_key}
        machine.run(shell_block("use/storage-classes.md", "tiers create", values))
        machine.run(shell_block("use/storage-classes.md", "rule add"))
        machine.repeat(inline_command("use/storage-classes.md", "anvil admin tiers list"), until=r"COLD.* 1 +1 ")
        assert "photos" in machine.run(
            inline_command("use/storage-classes.md", "anvil admin tiers delete COLD"), status=1
        )
        machine.run(shell_block("use/storage-classes.md", "aws s3 cp"))
        wait_until(lambda: not remote.list_objects_v2(Bucket="archive")["KeyCount"], "the tier is empty")
        assert app.raw("GET", "/photos/2019.tar").body == body
