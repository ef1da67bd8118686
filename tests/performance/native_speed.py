"""What a request costs a node by the native API and by S3: CPU time of all its processes, in turns, and the rates.

    python -m tests.performance.native_speed [--requests 1000] [--rounds 12] [--sizes 1k,1m] [--grpcio | --empty]

Both are asked by the same client, which costs little, over 8 connections. Each goes first in every second round: who
reads first what was just written pays for what PostgreSQL puts off. With `--grpcio` the native API is asked by
gRPC's own client in Python, which costs more than the node: then rates say nothing, and the node wakes up more. With
`--empty` both are answered by handlers that do nothing: what the protocols cost by themselves.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from statistics import median, quantiles
from typing import NamedTuple, Protocol

import grpc.aio

from anvil_site.listener.grpc_wire import frame_message, message_head
from dataplane.native.long_message import long_message
from dataplane.native.v1.objects_pb2 import GetObjectRequest, PutObjectHeader, PutObjectRequest
from dataplane.native.v1.objects_pb2_grpc import ObjectServiceStub
from tests.performance.bench.__main__ import parse_size
from tests.performance.bench.process_cost import settle
from tests.performance.bench.report import show_number, show_size
from tests.performance.bench.signing import EMPTY_SHA256, Signer
from tests.performance.bench.started import target_of
from tests.performance.bench.target import Target
from tests.performance.empty_server import EmptyNode, empty_server
from tests.performance.native_calls import (
    WARMING,
    Http1Connection,
    Http2Connection,
    Method,
    Request,
    calls_of,
    connected,
)
from tests.support.node_process import RunningNode, running_node

MIB = 1 << 20
SIZES = (1 << 10, 64 << 10, MIB, 16 * MIB)
CLIENTS = 8
MOST_BYTES = 256 << 20
"""Of one operation in one round."""
DATA = PutObjectRequest.DATA_FIELD_NUMBER
OPTIONS = [("grpc.max_receive_message_length", 4 * MIB), ("grpc.use_local_subchannel_pool", 1)]


Run = Callable[[], None]


class Client(Protocol):
    def prepared(self, method: str, count: int, size: int) -> Run:
        """Sends so many requests when it is called."""
        ...


def keys_of(count: int, size: int) -> list[str]:
    """With those of the requests that warm the connections."""
    return [f"{size}/{number % count}" for number in range(WARMING * CLIENTS + count)]


def later_parts(body: bytes) -> list[PutObjectRequest]:
    """Messages with all that the first one does not hold."""
    return [PutObjectRequest(data=body[start : start + MIB]) for start in range(MIB, len(body), MIB)]


class Native:
    """By calls made ahead."""

    def __init__(self, node: RunningNode | EmptyNode, bucket: str) -> None:
        self._port = node.port
        self._bucket = bucket
        address, bearer = f"127.0.0.1:{node.port}", f"{node.access_key}:{node.secret_key}"
        self._put = Method(address, "/anvil.v1.ObjectService/PutObject", bearer)
        self._get = Method(address, "/anvil.v1.ObjectService/GetObject", bearer)

    def prepared(self, method: str, count: int, size: int) -> Run:
        if method == "GET":
            asked = (GetObjectRequest(bucket=self._bucket, key=key) for key in keys_of(count, size))
            messages = ((frame_message(each.SerializeToString()), memoryview(b"")) for each in asked)
            calls = calls_of(self._get, messages, CLIENTS)
            return connected(self._port, Http2Connection, calls, CLIENTS, size)
        body = os.urandom(size)
        rest = memoryview(body[:MIB] + b"".join(frame_message(each.SerializeToString()) for each in later_parts(body)))
        puts = []
        for key in keys_of(count, size):
            header = PutObjectHeader(bucket=self._bucket, key=key, size=size)
            begin, data = long_message(PutObjectRequest(header=header).SerializeToString(), DATA, body[:MIB])
            puts.append((message_head(len(begin) + len(data)) + begin, rest))
        calls = calls_of(self._put, puts, CLIENTS)
        return connected(self._port, Http2Connection, calls, CLIENTS, 1)


class ByGrpcio:
    def __init__(self, node: RunningNode, bucket: str) -> None:
        self._address = f"127.0.0.1:{node.port}"
        self._caller = [("authorization", f"Bearer {node.access_key}:{node.secret_key}")]
        self._bucket = bucket

    async def _put(self, stub: ObjectServiceStub, key: str, body: bytes) -> None:
        header = PutObjectHeader(bucket=self._bucket, key=key, size=len(body))
        messages = [PutObjectRequest(header=header, data=body[:MIB]), *later_parts(body)]
        await stub.PutObject(iter(messages), metadata=self._caller)

    async def _get(self, stub: ObjectServiceStub, key: str, body: bytes) -> None:
        count = 0
        async for reply in stub.GetObject(GetObjectRequest(bucket=self._bucket, key=key), metadata=self._caller):
            count += len(reply.data)
        assert count == len(body)

    def prepared(self, method: str, count: int, size: int) -> Run:
        body, ask = os.urandom(size), self._put if method == "PUT" else self._get

        async def some(first: int) -> None:
            async with grpc.aio.insecure_channel(self._address, options=OPTIONS) as channel:
                stub = ObjectServiceStub(channel)
                for number in range(first, count, CLIENTS):
                    await ask(stub, f"{size}/{number}", body)

        async def everything() -> None:
            await asyncio.gather(*(some(first) for first in range(CLIENTS)))

        return lambda: asyncio.run(everything())


class S3:
    def __init__(self, target: Target) -> None:
        self._target = target

    def prepared(self, method: str, count: int, size: int) -> Run:
        """Bodies are checked as native ones are: by the checksums that are kept, not by one in the signature too."""
        target, body = self._target, os.urandom(size) if method == "PUT" else b""
        sha256 = "UNSIGNED-PAYLOAD" if body else EMPTY_SHA256
        heads = (target.head(method, key, body_bytes=len(body), body_sha256=sha256) for key in keys_of(count, size))
        requests = [Request(head, body) for head in heads]
        return connected(target.port, Http1Connection, requests, CLIENTS, 0 if body else size)


class Taken(NamedTuple):
    """By a request."""

    cpu_ms: float
    ms: float


def taken(target: Target, run: Run, count: int) -> Taken:
    cpu, began = target.cost().cpu_seconds, time.monotonic()
    run()
    return Taken(*((after * 1e3 / count) for after in (target.cost().cpu_seconds - cpu, time.monotonic() - began)))


def compare(target: Target, native: Client, s3: Client, sizes: Sequence[int], *, requests: int, rounds: int) -> None:
    print("| CPU ms/request | native | S3 | native / S3 | rate, native / S3 | middle half of the rounds |")
    print("|---|--:|--:|--:|--:|--:|", flush=True)
    for size in sizes:
        count = min(requests, MOST_BYTES // size)
        for method in ("PUT", "GET"):
            pairs = []
            settle(target.pids)
            for number in range(rounds):
                order = (native, s3) if number % 2 else (s3, native)
                first, second = (taken(target, each.prepared(method, count, size), count) for each in order)
                pairs.append((first, second) if order[0] is native else (second, first))
            cost = [show_number(median(pair[which].cpu_ms for pair in pairs)) for which in (0, 1)]
            ratio = median(ours.cpu_ms / theirs.cpu_ms for ours, theirs in pairs)
            low, rate, high = quantiles([theirs.ms / ours.ms for ours, theirs in pairs], method="inclusive")
            ratios = f"{ratio:.2f} | {rate:.2f} | {low:.2f} to {high:.2f}"
            print(f"| {method} {show_size(size)} | {' | '.join(cost)} | {ratios} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--requests", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=12)
    parser.add_argument("--sizes", type=lambda text: [parse_size(each) for each in text.split(",")], default=SIZES)
    parser.add_argument("--grpcio", action="store_true")
    parser.add_argument("--empty", action="store_true")
    options = parser.parse_args()
    if options.rounds < 2:
        parser.error(f"--rounds is {options.rounds}: each goes first once, so give 2 or more")
    if options.empty:
        for size in options.sizes:
            with empty_server(size) as empty:
                target = Target("empty", "127.0.0.1", empty.port, Signer("A" * 20, "s" * 40, "us-east-1"), "anvil")
                by_grpc = Native(empty, target.bucket)
                compare(target, by_grpc, S3(target), [size], requests=options.requests, rounds=options.rounds)
        return
    with tempfile.TemporaryDirectory(prefix="anvil-native-") as scratch:
        folder = Path(scratch)
        folder.chmod(0o755)
        with running_node(folder / "node") as node:
            target = target_of(node, "anvil", disposable=True)
            target.make_bucket()
            native = (ByGrpcio if options.grpcio else Native)(node, target.bucket)
            compare(target, native, S3(target), options.sizes, requests=options.requests, rounds=options.rounds)


if __name__ == "__main__":
    main()
