"""Measures the saving, speed and CPU time of compression beside MinIO, with the same load and in turns.

Both servers use 4+2 on six folders, encrypt at rest, and compress only the keys that end in `.log`. Other keys show
what the same server does without compression.
"""

from __future__ import annotations

import argparse
import gzip
import hashlib
import json
import os
import random
import statistics
import tempfile
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path

from benchmarks.bench.loadgen import Driver, Request, binary
from benchmarks.bench.peers import Peer, PeerMissing, Start, running_peer, start_minio
from benchmarks.bench.process_cost import MIB, settle
from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target
from benchmarks.phrases.books import FOLDER, LANGUAGES
from tests.support.node_process import ROOT, running_node

EXPANSION = 1.5
GET_PASSES = 3
EXTENSIONS = {"on": "log", "off": "raw"}
COLUMNS = {"saving": ".1%", "PUT MiB/s": ".0f", "PUT CPU ms/MiB": ".2f", "GET MiB/s": ".0f", "GET CPU ms/MiB": ".2f"}


def text(size: int) -> bytes:
    """Return the Debian Reference in four languages. It repeats at a greater distance than either server's blocks."""
    files = [FOLDER / f"debian-reference.{language}.txt.gz" for language in LANGUAGES]
    if not all(file.exists() for file in files):
        packages = " ".join(f"debian-reference-{language}" for language in LANGUAGES)
        raise SystemExit(f"The text is missing from {FOLDER}. Run: apt-get install {packages}")
    books = b"".join(gzip.decompress(file.read_bytes()) for file in files)
    return (books * (size // len(books) + 1))[:size]


def logs(size: int) -> bytes:
    """Return generated JSON lines of a web service's access log."""
    choices, moment, lines = random.Random(1), datetime(2026, 1, 1, tzinfo=UTC), bytearray()
    while len(lines) < size:
        moment += timedelta(milliseconds=choices.expovariate(0.1))
        entry = {
            "time": moment.isoformat(timespec="milliseconds"),
            "request_id": choices.randbytes(8).hex(),
            "client": f"10.0.{choices.randrange(8)}.{choices.randrange(256)}",
            "method": choices.choice(("GET", "GET", "GET", "POST", "PUT")),
            "path": f"/api/v1/{choices.choice(('orders', 'users', 'products'))}/{choices.randrange(50_000)}",
            "status": choices.choices((200, 304, 404, 500), (90, 6, 3, 1))[0],
            "duration_ms": round(choices.lognormvariate(3, 1), 1),
            "user_agent": choices.choice(("Mozilla/5.0 (X11; Linux x86_64) Firefox/140.0", "okhttp/4.12.0")),
        }
        lines += json.dumps(entry).encode() + b"\n"
    return bytes(lines[:size])


DATA: dict[str, Callable[[int], bytes]] = {"text": text, "logs": logs, "random": os.urandom}


@dataclass(frozen=True, slots=True)
class Server:
    target: Target
    folder: Path
    shard_pattern: str

    def shard_sizes(self) -> dict[Path, int]:
        sizes = {}
        for path in self.folder.glob(self.shard_pattern):
            with suppress(FileNotFoundError):
                sizes[path] = path.stat().st_size
        return sizes


def _start_minio(program: str, folder: Path, nodes: int) -> Start:
    start = start_minio(program, folder, nodes, encrypted=True)
    settings = {"ENABLE": "on", "ALLOW_ENCRYPTION": "on", "EXTENSIONS": ".log", "MIME_TYPES": "text/plain"}
    variables = {f"MINIO_COMPRESSION_{name}": value for name, value in settings.items()}
    return replace(start, environment=start.environment | variables)


def measure(driver: Driver, server: Server, keys: Sequence[str], body: Path, clients: int) -> list[float]:
    """Write and read the keys, and return the values of `COLUMNS`."""
    target, data, before = server.target, body.read_bytes(), server.shard_sizes()
    size, digest = len(data), hashlib.sha256(data).hexdigest()
    puts = [Request(target.head("PUT", key, body_bytes=size, body_sha256=digest), size) for key in keys]
    gets = [Request(target.head("GET", key), reply_bytes=size) for key in keys] * GET_PASSES
    values = []
    for requests in (puts, gets):
        cpu_before, mib = target.cost().cpu_seconds, len(requests) * size / MIB
        outcome = driver.run(target, requests, clients=clients, seconds=600, most=len(requests), wrap=False, body=body)
        if outcome.errors or outcome.requests != len(requests):
            raise SystemExit(f"{target.name} failed {outcome.errors} requests: {outcome.excerpt}")
        values += [mib / outcome.seconds, 1000 * (target.cost().cpu_seconds - cpu_before) / mib]
    if target.call("GET", keys[-1]) != (200, data):
        raise SystemExit(f"{target.name} returned the wrong content for {keys[-1]}.")
    stored = sum(length for path, length in server.shard_sizes().items() if path not in before)
    return [1 - stored / (EXPANSION * size * len(keys)), *values]


def compare(servers: Sequence[Server], name: str, folder: Path, options: argparse.Namespace) -> None:
    """Print the medians for one kind of data. The servers and settings take turns, in alternating order."""
    driver, body = Driver(binary(ROOT / ".cache" / "bench"), folder), folder / "body"
    body.write_bytes(DATA[name](options.mib * MIB))
    turns = [(server, setting) for server in servers for setting in EXTENSIONS if setting == "on" or name == "random"]
    samples = defaultdict(list)
    for number in range(options.rounds + 1):
        for server, setting in turns if number % 2 else reversed(turns):
            count = options.objects if number else options.clients
            keys = [f"{name}/{number}/{index}.{EXTENSIONS[setting]}" for index in range(count)]
            values = measure(driver, server, keys, body, options.clients)
            if number:  # The first round only warms the server up.
                samples[server.target.name, setting].append(values)
    for labels, rounds in samples.items():
        medians = map(statistics.median, zip(*rounds, strict=True))
        print("|", " | ".join((name, *labels, *map(format, medians, COLUMNS.values(), strict=True))), "|", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--mib", type=int, default=16, help="the size of an object, at least 2")
    parser.add_argument("--objects", type=int, default=12, help="the objects that each turn writes")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--clients", type=int, default=4)
    parser.add_argument("--data", nargs="+", choices=DATA, default=list(DATA))
    parser.add_argument("--minio", default="minio", help="the path of MinIO's program")
    parser.add_argument("--directory", type=Path, help="where to keep the data, about 8 GiB with the defaults")
    options = parser.parse_args()
    if options.mib < 2 or min(options.objects, options.rounds, options.clients) < 1:
        parser.error("--mib must be at least 2, so that objects have their own files, and the counts at least 1")
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.directory)))
        peer = Peer("MinIO", "minio", _start_minio)
        try:
            minio = stack.enter_context(running_peer(peer, options.minio, folder / "minio"))
        except PeerMissing as problem:
            raise SystemExit(f"MinIO did not start: {problem}") from None
        node = stack.enter_context(running_node(folder / "anvil", stores=6, options={"COMPRESS_OBJECTS": ".log"}))
        anvil = target_of(node, "Anvil", disposable=True)
        anvil.make_bucket()
        settle(anvil.pids, timeout=15)
        servers = [
            Server(anvil, folder / "anvil", "*/shards/*/*/*"),
            Server(minio, folder / "minio", "drive*/bench/**/part.*"),
        ]
        print("| data | server | compression |", " | ".join(COLUMNS), "|\n" + "|---" * (3 + len(COLUMNS)) + "|")
        for name in options.data:
            compare(servers, name, folder, options)


if __name__ == "__main__":
    main()
