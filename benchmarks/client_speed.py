"""Compares `anvil cp` and `sync` with aws-cli and rclone in transfers of one large file and many small files.

    python -m benchmarks.client_speed --peers minio=/path/to/minio

The clients run against a new node and each peer, all on this machine. The table shows each client's minimum elapsed and
CPU time over the rounds, because other load can only increase them. `make test-slow` installs the clients.

aws-cli needs two minutes per server and round. Use `--rounds 1 --clients rclone` to skip it.
"""

from __future__ import annotations

import argparse
import filecmp
import os
import resource
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from benchmarks.bench.peers import ACCESS_KEY, HELP, SECRET_KEY, parse_peers, running_peer
from tests.support.node_process import ROOT, running_node
from tests.support.programs.clients import RCLONE_ENVIRONMENT, VENV

MIB = 1 << 20


@dataclass(frozen=True, slots=True)
class Client:
    """A client's shell command templates, with placeholders for the bucket, key and paths."""

    name: str
    upload: str
    download: str
    upload_tree: str
    download_tree: str


CLIENTS = (
    Client(
        "anvil",
        "anvil cp -q {source} s3://{bucket}/{key}",
        "anvil cp -q s3://{bucket}/{key} {target}",
        "anvil sync -q {source} s3://{bucket}/{key}/",
        "anvil sync -q s3://{bucket}/{key}/ {target}",
    ),
    Client(
        "aws-cli",
        "aws s3 cp --only-show-errors {source} s3://{bucket}/{key}",
        "aws s3 cp --only-show-errors s3://{bucket}/{key} {target}",
        "aws s3 sync --only-show-errors {source} s3://{bucket}/{key}/",
        "aws s3 sync --only-show-errors s3://{bucket}/{key}/ {target}",
    ),
    Client(
        "rclone",
        "rclone copyto {source} anvil:{bucket}/{key}",
        "rclone copyto anvil:{bucket}/{key} {target}",
        "rclone sync {source} anvil:{bucket}/{key}",
        "rclone sync anvil:{bucket}/{key} {target}",
    ),
)


@dataclass(slots=True)
class Least:
    """The minimum elapsed and CPU time over all rounds."""

    wall: float = float("inf")
    cpu: float = float("inf")

    def take(self, wall: float, cpu: float) -> None:
        self.wall, self.cpu = min(self.wall, wall), min(self.cpu, cpu)


@dataclass(slots=True)
class Run:
    scratch: Path
    rounds: int
    clients: tuple[Client, ...]
    """The clients to compare, with `anvil` first."""
    large: Path
    small: Path
    results: dict[tuple[str, str, str], Least] = field(default_factory=dict)

    def measure(self, store: str, environment: Mapping[str, str]) -> None:
        bucket = "clients"
        _shell(f"anvil mb s3://{bucket}", environment)
        for number in range(self.rounds):
            if number:
                _shell(f"anvil rm -q -r --force s3://{bucket}", environment)
            first = number % len(self.clients)
            for client in self.clients[first:] + self.clients[:first]:
                for task, command, names in self._tasks(client, bucket):
                    wall, cpu = _shell(command.format(**names), environment)
                    self.results.setdefault((store, task, client.name), Least()).take(wall, cpu)
                    print(
                        f"{store} {task} {client.name}: {wall:.2f} s, {cpu:.2f} s of CPU", file=sys.stderr, flush=True
                    )

    def _tasks(self, client: Client, bucket: str) -> Iterator[tuple[str, str, dict[str, object]]]:
        back = self.scratch / "back"
        names = {"bucket": bucket, "key": f"large-{client.name}"}
        yield "large file, up", client.upload, {**names, "source": self.large}
        yield "large file, down", client.download, {**names, "target": back}
        if not filecmp.cmp(self.large, back, shallow=False):
            raise SystemExit(f"{client.name} brought back another file")
        back.unlink()
        names["key"] = f"small-{client.name}"
        yield "small files, up", client.upload_tree, {**names, "source": self.small}
        yield "small files, down", client.download_tree, {**names, "target": back}
        if _contents(back) != _contents(self.small):
            raise SystemExit(f"{client.name} brought back other files")
        # Defer the deletion, because ext4 creates files more slowly just after many were deleted.
        back.rename(tempfile.mkdtemp(dir=self.scratch))

    def table(self) -> Iterator[str]:
        """Yield the table's lines. Each cell shows elapsed seconds, with the client's CPU seconds in parentheses."""
        yield "| | " + " | ".join(client.name for client in self.clients) + " |"
        yield "|---|" + "--:|" * len(self.clients)
        for store, task in dict.fromkeys((store, task) for store, task, _ in self.results):
            found = (self.results[store, task, client.name] for client in self.clients)
            yield f"| {task}, {store} | " + " | ".join(f"{each.wall:.1f} ({each.cpu:.1f})" for each in found) + " |"


def _contents(folder: Path) -> dict[Path, int]:
    return {path.relative_to(folder): zlib.crc32(path.read_bytes()) for path in folder.rglob("*.bin")}


def _clients(text: str) -> tuple[Client, ...]:
    """Parse `--clients`. The result always includes `anvil`."""
    known = [client.name for client in CLIENTS]
    asked = {known[0], *text.split(",")}
    if unknown := asked.difference(known):
        raise argparse.ArgumentTypeError(f"{min(unknown)!r} is no client: choose from {', '.join(known)}")
    return tuple(client for client in CLIENTS if client.name in asked)


def _shell(command: str, environment: Mapping[str, str]) -> tuple[float, float]:
    """Run a command, and return its elapsed seconds and its CPU seconds, including those of its children."""
    before, begun = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    done = subprocess.run(command, shell=True, env=dict(environment), capture_output=True, text=True, check=False)
    wall, after = time.monotonic() - begun, resource.getrusage(resource.RUSAGE_CHILDREN)
    if done.returncode:
        raise SystemExit(f"{command}\n{done.stderr[-2000:]}")
    return wall, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def _environment(home: Path, url: str, access_key: str, secret_key: str) -> dict[str, str]:
    return {
        "PATH": f"{Path(sys.executable).parent}:{VENV / 'bin'}:{os.environ['PATH']}",
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ENDPOINT_URL": url,
        "AWS_REGION": "us-east-1",
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_ACCESS_KEY_ID": access_key,
        "AWS_SECRET_ACCESS_KEY": secret_key,
        "RCLONE_CONFIG_ANVIL_ENDPOINT": url,
        **RCLONE_ENVIRONMENT,
    }


def _material(scratch: Path, size_mib: int, count: int) -> tuple[Path, Path]:
    large, small = scratch / "large.bin", scratch / "small"
    block = os.urandom(MIB)
    with large.open("wb") as file:
        for number in range(size_mib):
            file.write(number.to_bytes(8, "big") + block[8:])
    for number in range(count):
        folder = small / f"{number // 500:03}"
        folder.mkdir(parents=True, exist_ok=True)
        (folder / f"{number:05}.bin").write_bytes(number.to_bytes(8, "big") + block[: number % 16_384])
    return large, small


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--peers", type=parse_peers, default={}, help=HELP)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--size-mib", type=int, default=1024, help="of the large file")
    parser.add_argument("--files", type=int, default=10_000, help="small ones, of up to 16 KiB")
    parser.add_argument("--scratch", type=Path, help="a folder on the disk to measure on; default: /tmp")
    parser.add_argument("--clients", type=_clients, default=CLIENTS, help="beside anvil; default: aws-cli,rclone")
    parser.add_argument("--only-peers", action="store_true", help="start no node")
    given = parser.parse_args()
    if given.only_peers and not given.peers:
        parser.error("--only-peers leaves nothing to measure: add --peers")
    with ExitStack() as stack:
        scratch = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=given.scratch, prefix="client-speed-")))
        home = scratch / "home"
        home.mkdir()
        run = Run(scratch, given.rounds, given.clients, *_material(scratch, given.size_mib, given.files))
        if not given.only_peers:
            with running_node(scratch / "node", workers=2) as node:
                run.measure("Anvil", _environment(home, node.url, node.access_key, node.secret_key))
        for peer, program in given.peers.items():
            with running_peer(peer, program, scratch / peer.name) as target:
                run.measure(peer.name, _environment(home, f"http://{target.host}", ACCESS_KEY, SECRET_KEY))
        print("\n".join(run.table()))


if __name__ == "__main__":
    os.chdir(ROOT)
    main()
