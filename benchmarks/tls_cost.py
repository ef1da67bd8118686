"""Measures what TLS costs a node: CPU time per request and per new connection, and memory per idle connection.

    python -m benchmarks.tls_cost [--seconds 2] [--rounds 3] [--connections 1000]

One node with one worker and one store serves HTTP and HTTPS in turns (TLS 1.3, an ECDSA P-256 certificate, no session
resumption). One client sends presigned requests. CPU time includes PostgreSQL and is the median of the rounds.
"""

from __future__ import annotations

import argparse
import contextlib
import http.client
import os
import resource
import statistics
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from benchmarks.bench.process_cost import by_process, measure, settle
from tests.support.tls import TlsNode, running_tls_node

BUCKET = "tls-cost"
SIZES = {"1 KiB": 1 << 10, "16 MiB": 16 << 20}
LIVENESS = "/health/live"

Connect = Callable[[], http.client.HTTPConnection]
Operation = Callable[[http.client.HTTPConnection], None]


def send(method: str, target: str, body: bytes | None, connection: http.client.HTTPConnection) -> None:
    connection.request(method, target, body)
    response = connection.getresponse()
    content = response.read()
    if response.status != 200:
        raise SystemExit(f"{method} failed with status {response.status}: {content[:300]!r}")


def reconnect(connection: http.client.HTTPConnection) -> None:
    connection.close()
    send("GET", LIVENESS, None, connection)


def operations(node: TlsNode) -> dict[str, Operation]:
    """Return the operations by label. A signature does not cover the scheme, so both schemes use the same URLs."""
    s3 = node.s3()
    s3.create_bucket(Bucket=BUCKET)
    found: dict[str, Operation] = {"New connection with a liveness check": reconnect}
    for label, size in SIZES.items():
        s3.put_object(Bucket=BUCKET, Key=str(size), Body=(content := os.urandom(size)))
        # Large uploads come last, so that the cleanup of the objects they replace is not charged to another row.
        for method, body in (("GET", None), ("PUT", content)):
            url = s3.generate_presigned_url(f"{method.lower()}_object", {"Bucket": BUCKET, "Key": str(size)})
            found[f"{method} {label}"] = partial(send, method, url.removeprefix(node.url), body)
    return found


def cpu_milliseconds(node: TlsNode, connect: Connect, operation: Operation, seconds: float) -> float:
    with contextlib.closing(connect()) as connection:
        operation(connection)
        before, count = measure({node.process.pid}).cpu_seconds, 0
        deadline = time.monotonic() + seconds
        while not count or time.monotonic() < deadline:
            operation(connection)
            count += 1
        return (measure({node.process.pid}).cpu_seconds - before) * 1000 / count


def idle_kib(node: TlsNode, schemes: list[Connect], count: int) -> list[float]:
    """Return the worker's memory per connection that has served one small request, for each scheme.

    Freed memory would hide the growth. So this runs before any transfer, all connections stay open, and a first batch
    uses up what the worker freed while starting.
    """
    worker = {pid for pid, (name, _) in by_process({node.process.pid}).items() if "worker" in name}
    growth = []
    with contextlib.ExitStack() as stack:
        for connect in (schemes[-1], schemes[0], *schemes):
            before = measure(worker).rss_mib
            for _ in range(count):
                send("GET", LIVENESS, None, stack.enter_context(contextlib.closing(connect())))
            growth.append((measure(worker).rss_mib - before) * 1024 / count)
    return growth[-len(schemes) :]


def print_row(label: str, values: list[float], unit: str) -> None:
    plain, secure = values
    print(f"| {label} | {plain:.2f} {unit} | {secure:.2f} {unit} | {secure - plain:+.2f} {unit} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=2, help="duration of each turn")
    parser.add_argument("--rounds", type=int, default=3, help="turns for each operation and scheme")
    parser.add_argument("--connections", type=int, default=1000, help="idle connections in each of four batches")
    arguments = parser.parse_args()
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    with tempfile.TemporaryDirectory(prefix="anvil-tls-") as folder:
        Path(folder).chmod(0o755)  # Under root, PostgreSQL runs as another account.
        with running_tls_node(Path(folder), options={"TLS_REQUIRED": "false"}) as node:
            address = f"127.0.0.1:{node.process.port}"
            schemes: list[Connect] = [
                partial(http.client.HTTPConnection, address),
                partial(http.client.HTTPSConnection, address, context=node.authority.client_context()),
            ]
            settle({node.process.pid})
            memory = idle_kib(node, schemes, arguments.connections)
            print("| Cost to the node | HTTP | HTTPS | Difference |\n|---|---:|---:|---:|")
            for label, operation in operations(node).items():
                rounds = [
                    [cpu_milliseconds(node, connect, operation, arguments.seconds) for connect in schemes]
                    for _ in range(arguments.rounds)
                ]
                print_row(f"{label}, CPU time", [statistics.median(each) for each in zip(*rounds, strict=True)], "ms")
            print_row("Idle connection, memory", memory, "KiB")


if __name__ == "__main__":
    main()
