"""Measures the import of MinIO's volume and `anvil export`, beside copying the same objects through S3.

    python -m benchmarks.move_cost [--counts 10000,100000] [--size 4KiB]

MinIO and Anvil each have one drive. Every import goes to a new node. Memory is the peak of the command's largest
process. `mc mirror` copies only the first number of objects.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from benchmarks.backup_cost import Step, run_measured
from dataplane.runtime.sizes import parse_size
from tests.support.node_process import PRESENT, RunningNode, running_node
from tests.support.programs.minio_volumes import Volume
from tests.support.programs.other_stores import program
from tests.support.s3_node import App

BUCKET = "moved"
_CLIENTS = 4
_KEYS_PER_FOLDER = 1000


def _fill(minio: App, count: int, size: int) -> None:
    minio.s3().create_bucket(Bucket=BUCKET)
    body = os.urandom(size)

    def put(first: int) -> None:
        for number in range(first, count, _CLIENTS):
            assert minio.raw("PUT", f"/{BUCKET}/{number // _KEYS_PER_FOLDER}/{number}", body=body).status == 200

    with ThreadPoolExecutor(_CLIENTS) as clients:
        list(clients.map(put, range(_CLIENTS)))


def _environment(node: RunningNode, home: Path, minio: App | None = None) -> dict[str, str]:
    def address(server: App | RunningNode) -> str:
        return server.url.replace("//", f"//{server.access_key}:{server.secret_key}@")

    aliases = {"MC_HOST_new": address(node)} | ({"MC_HOST_old": address(minio)} if minio else {})
    return {**node.environment, "HOME": str(home), "XDG_STATE_HOME": str(home), **aliases}


def _steps(directory: Path, count: int, size: int, *, with_mc: bool) -> Iterator[tuple[str, Step]]:
    volume, mirror = Volume(directory / "minio", has_kms=False), (program("mc"), "mirror", "--quiet")
    with volume.minio() as minio:
        _fill(minio, count, size)
        if with_mc:
            with running_node(directory / "copied", workers=1) as node:
                App(node.url, node.region, node.access_key, node.secret_key).s3().create_bucket(Bucket=BUCKET)
                environment = _environment(node, directory, minio)
                yield "mc mirror from MinIO", run_measured([*mirror, f"old/{BUCKET}", f"new/{BUCKET}"], environment)
    with running_node(directory / "imported", workers=1) as node:
        environment = _environment(node, directory)
        yield "anvil import minio DIR", run_measured(PRESENT.command("import_minio", *volume.arguments), environment)
        if with_mc:
            yield "mc mirror to a folder", run_measured([*mirror, f"new/{BUCKET}", directory / "mirrored"], environment)
        node.manage("backup_create", str(directory / "backups"))
    for name, source in (("a backup", directory / "backups"), ("drives", node.storage[0])):
        command = PRESENT.command("export", str(source), str(directory / name))
        yield f"anvil export from {name}", run_measured(command, environment)
        assert sum(len(files) for _, _, files in os.walk(directory / name)) == count


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--counts", default="10000,100000", help="the numbers of objects; default: %(default)s")
    parser.add_argument("--size", type=parse_size, default="4KiB", help="of each object; default: %(default)s")
    asked = parser.parse_args()
    for position, count in enumerate(map(int, asked.counts.split(","))):
        print(f"{f'{count:,} objects':30}{'seconds':>9}{'peak MiB':>10}")
        with tempfile.TemporaryDirectory(prefix="anvil-move-") as made:
            Path(made).chmod(0o755)
            for name, step in _steps(Path(made), count, asked.size, with_mc=not position):
                print(f"  {name:28}{step.seconds:9.1f}{step.peak_mib:10.0f}", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
