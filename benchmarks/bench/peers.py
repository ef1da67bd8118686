"""Starts other S3 servers for comparison, each as one process on loopback with its data in a temporary folder.

Telemetry and update checks are disabled, because they would contact other hosts.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from benchmarks.bench.signing import Signer
from benchmarks.bench.target import Target, TargetRefused
from tests.support.node_process import free_ports

ACCESS_KEY, SECRET_KEY = "benchmark", "benchmark-secret"
START_SECONDS = 60
STOP_SECONDS = 20
POLL_SECONDS = 0.1
MINIO_USER = {
    "MINIO_ACCESS_KEY": ACCESS_KEY,
    "MINIO_SECRET_KEY": SECRET_KEY,
    "MINIO_ROOT_USER": ACCESS_KEY,
    "MINIO_ROOT_PASSWORD": SECRET_KEY,
    "MINIO_BROWSER": "off",
    "MINIO_UPDATE": "off",
}


class PeerMissing(Exception):
    """The peer could not be started. The message gives the reason."""


@dataclass(frozen=True, slots=True)
class Start:
    """A server's command line, its additional environment variables, and setup commands to run first."""

    command: list[str]
    environment: dict[str, str]
    first: tuple[list[str], ...] = ()


@dataclass(frozen=True, slots=True)
class Peer:
    name: str
    program: str
    about: str
    """A description of the storage configuration, for the report."""
    start: Callable[[str, Path, int], Start]
    """Builds the command from the program's path, an empty folder and the S3 port."""


def _minio(program: str, folder: Path, port: int) -> Start:
    drives = [str(folder / f"drive{number}") for number in range(1, 7)]
    command = [program, "--config-dir", str(folder / "config"), "server", "--quiet", "--address", f"127.0.0.1:{port}"]
    # Newer releases reject folders on the root drive. With this threshold, no real drive counts as the root drive.
    options = {"MINIO_STORAGE_CLASS_STANDARD": "EC:2", "MINIO_ROOTDRIVE_THRESHOLD_SIZE": "1MiB"}
    return Start([*command, *drives], MINIO_USER | options)


def _juicefs(program: str, folder: Path, port: int) -> Start:
    (metrics,) = free_ports(1)
    database = f"sqlite3://{folder}/metadata.db"
    make = [program, "--no-agent", "format", "--storage", "file", "--bucket", f"{folder}/blocks/", "--trash-days", "0"]
    serve = [program, "--no-agent", "gateway", "--multi-buckets", "--keep-etag", "--no-usage-report", "--no-banner"]
    serve += ["--cache-size", "0", "--cache-dir", f"{folder}/cache", "--log", f"{folder}/gateway.log"]
    serve += ["--metrics", f"127.0.0.1:{metrics}", database, f"127.0.0.1:{port}"]
    return Start(serve, MINIO_USER, first=([*make, database, "bench"],))


def _seaweedfs(program: str, folder: Path, port: int) -> Start:
    users = folder / "users.json"
    key = {"accessKey": ACCESS_KEY, "secretKey": SECRET_KEY}
    admin = {"name": "benchmark", "credentials": [key], "actions": ["Admin", "Read", "Write", "List"]}
    users.write_text(json.dumps({"identities": [admin]}))
    (folder / "data").mkdir()
    command = [program, "server", f"-dir={folder}/data", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-volume.max=100"]
    command += ["-master.telemetry=false", "-filer", "-s3", f"-s3.config={users}", f"-s3.port={port}"]
    command += ["-s3.port.iceberg=0", "-master.peers=none", "-volume.preStopSeconds=0"]
    usage = subprocess.run([program, "server", "-h"], capture_output=True, text=True, check=False)
    if "-s3.port.lance" in usage.stdout + usage.stderr:  # Older versions reject this flag.
        command.append("-s3.port.lance=0")
    command += [f"-{part}.localSocket={folder}/{part}.sock" for part in ("filer", "s3")]
    names = ["master.port", "volume.port", "filer.port"]
    names += [f"{name}.grpc" for name in (*names, "s3.port")]
    return Start(command + [f"-{name}={free}" for name, free in zip(names, free_ports(len(names)), strict=True)], {})


PEERS = {
    peer.name: peer
    for peer in (
        Peer("minio", "minio", "4+2 over six directories", _minio),
        Peer("juicefs", "juicefs", "one copy in files, metadata in SQLite", _juicefs),
        Peer("seaweedfs", "weed", "one copy, no fsync", _seaweedfs),
    )
}
HELP = f"also start these: {','.join(PEERS)}, each from PATH, or from where NAME=/path/to/program says"


def parse_peers(text: str) -> dict[Peer, str]:
    """Parse `--peers` into a mapping from each peer to its executable."""
    asked = {}
    for one in text.split(","):
        name, _, program = one.partition("=")
        if name not in PEERS:
            raise argparse.ArgumentTypeError(f"{name!r} is not a peer that can be started: {HELP}")
        asked[PEERS[name]] = program or PEERS[name].program
    return asked


@contextmanager
def running_peer(peer: Peer, program: str, folder: Path) -> Iterator[Target]:
    """Start a peer with its data in `folder`, which must not exist, and yield it once it is ready."""
    found = shutil.which(program)
    if not found:
        raise PeerMissing(f"no command {program!r}: put it on PATH or give its place, {peer.name}=/path/to/program")
    folder.mkdir(parents=True)
    (port,) = free_ports(1)
    start = peer.start(str(Path(found).resolve()), folder, port)
    log = folder / "log"
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "MINIO_"))}
    environment |= {"HOME": str(folder), "TMPDIR": str(folder)} | start.environment
    with log.open("wb") as output:
        for command in start.first:
            made = subprocess.run(command, cwd=folder, env=environment, stdout=output, stderr=output, check=False)
            if made.returncode:
                raise PeerMissing(f"{Path(command[0]).name} ended with {made.returncode}: {_end_of(log)}")
        process = subprocess.Popen(
            start.command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
    try:
        signer = Signer(ACCESS_KEY, SECRET_KEY, "us-east-1")
        target = Target(peer.name, "127.0.0.1", port, signer, "bench", {process.pid}, disposable=True)
        _wait_until_it_serves(target, process, log)
        yield target
    finally:
        process.terminate()
        try:
            process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        shutil.rmtree(folder, ignore_errors=True)


def _wait_until_it_serves(target: Target, process: subprocess.Popen[bytes], log: Path) -> None:
    """Wait until an upload succeeds. Some servers accept requests before all their components are ready."""
    said = ""
    deadline = time.monotonic() + START_SECONDS
    while time.monotonic() < deadline:
        if process.poll() is not None:
            raise PeerMissing(f"ended with {process.returncode}: {_end_of(log)}")
        try:
            target.make_bucket()
            status, answer = target.call("PUT", "first", body=b"first")
            if status == 200:
                return
            said = f"{status} {answer[:200]!r}"
        except TargetRefused as problem:
            said = str(problem)
        time.sleep(POLL_SECONDS)
    raise PeerMissing(f"took no request within {START_SECONDS} s: {said}; {_end_of(log)}")


def _end_of(log: Path) -> str:
    return " ".join(log.read_text(errors="replace")[-400:].split())
