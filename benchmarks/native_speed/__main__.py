"""Compares the request rate and server CPU time of the native API and S3 on one node.

    python -m benchmarks.native_speed [--seconds 60] [--sizes 1k,1m] [--only GET] [--signed]
        [--libraries 8 | --empty]

A lightweight client calls each API over 8 connections. The APIs alternate in short rounds, because a shared machine's
speed changes within seconds, and their order is reversed in every second pair. The reported ratio is the geometric mean
over all pairs, with twice its standard error.

`--signed` includes the body's SHA-256 in S3 signatures, as boto3 does without TLS. `--libraries N` uses `anvil.client`
and boto3 from N threads; both need more CPU than the node. `--empty` uses no-op handlers to measure protocol overhead.
"""

from __future__ import annotations

import argparse
import hashlib
import itertools
import math
import os
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, closing, contextmanager
from functools import partial
from pathlib import Path
from statistics import fmean, stdev
from typing import NamedTuple, Protocol

import boto3

from anvil_http.http2.grpc_wire import frame_message, message_prefix
from benchmarks.bench.process_cost import settle
from benchmarks.bench.report import show_number, show_size
from benchmarks.bench.signing import Signer
from benchmarks.bench.started import target_of
from benchmarks.bench.target import Target
from benchmarks.native_speed.clients import Connections, Http1Connection, Http2Connection, Method, Request, calls_of
from benchmarks.native_speed.empty_server import EmptyNode, empty_server
from dataplane.native.v1.objects_pb2 import GetObjectRequest, PutObjectHeader, PutObjectRequest
from dataplane.native.zero_copy import zero_copy_message
from dataplane.runtime.sizes import parse_size
from tests.support.node_process import ROOT, RunningNode, running_node

MIB = 1 << 20
SIZES = (1 << 10, 64 << 10, 256 << 10, MIB, 16 * MIB)
METHODS = ("PUT", "GET")
CLIENTS = 8
ROUND_REQUESTS = 128
ROUND_BYTES = 32 << 20
"""A round is limited by both request count and bytes, but has at least two requests per client."""
DATA = PutObjectRequest.DATA_FIELD_NUMBER


Run = Callable[[], object]
Rounds = Iterator[Run]
"""An endless iterator of functions that each send one round. Requests are prepared before a function is yielded."""


class Client(Protocol):
    def rounds(self, method: str, keys: Sequence[str], size: int) -> AbstractContextManager[Rounds]: ...


def later_parts(body: bytes) -> list[PutObjectRequest]:
    """Return the messages that carry the body after its first MiB."""
    starts = range(MIB, len(body), MIB)
    return [PutObjectRequest(data=body[start : start + MIB], last=start == starts[-1]) for start in starts]


class Native:
    """A native API client that sends pre-encoded calls."""

    def __init__(self, node: RunningNode | EmptyNode, bucket: str) -> None:
        self._port = node.port
        self._bucket = bucket
        self._address, self._bearer = f"127.0.0.1:{node.port}", f"{node.access_key}:{node.secret_key}"

    def _messages(self, method: str, keys: Sequence[str], size: int) -> Iterator[tuple[bytes, memoryview]]:
        if method == "GET":
            for key in keys:
                yield frame_message(GetObjectRequest(bucket=self._bucket, key=key).SerializeToString()), memoryview(b"")
            return
        body = os.urandom(size)
        later = b"".join(frame_message(each.SerializeToString()) for each in later_parts(body))
        last = PutObjectRequest(last=not later).SerializeToString()
        rest = memoryview(body[:MIB] + last + later)
        for key in keys:
            header = PutObjectHeader(bucket=self._bucket, key=key, size=size)
            begin, data = zero_copy_message(PutObjectRequest(header=header).SerializeToString(), DATA, body[:MIB])
            yield message_prefix(len(begin) + len(data) + len(last)) + begin, rest

    @contextmanager
    def rounds(self, method: str, keys: Sequence[str], size: int) -> Iterator[Rounds]:
        called = Method(self._address, f"/anvil.v1.ObjectService/{method.title()}Object", self._bearer)
        messages, reply_bytes = list(self._messages(method, keys, size)), size if method == "GET" else 1
        with closing(Connections(self._port, Http2Connection, CLIENTS)) as connections:
            calls = (calls_of(called, messages, CLIENTS, made) for made in itertools.count(0, len(keys)))
            yield (partial(connections.send, each, reply_bytes) for each in calls)


class Library:
    """Uses a client library as a typical program does, with one client for all threads and whole objects in memory."""

    def __init__(self, put: Callable[[str, bytes], object], get: Callable[[str], bytes], threads: int) -> None:
        self._put = put
        self._get = get
        self._threads = threads

    @contextmanager
    def rounds(self, method: str, keys: Sequence[str], size: int) -> Iterator[Rounds]:
        body = os.urandom(size)

        def ask(key: str) -> None:
            if method == "PUT":
                self._put(key, body)
            else:
                assert len(self._get(key)) == size

        with ThreadPoolExecutor(self._threads) as threads:
            yield itertools.repeat(lambda: list(threads.map(ask, keys)))


def libraries(node: RunningNode, name: str, threads: int) -> tuple[Library, Library]:
    """Return wrappers for `anvil.client` and boto3 with their default settings."""
    sys.path.append(str(ROOT / "client"))
    from anvil.client import Client as AnvilClient

    bucket = AnvilClient(node.url, node.access_key, node.secret_key).bucket(name)
    s3 = boto3.client(
        "s3",
        node.region,
        endpoint_url=node.url,
        aws_access_key_id=node.access_key,
        aws_secret_access_key=node.secret_key,
    )
    return Library(bucket.put, lambda key: bucket.get(key).read(), threads), Library(
        lambda key, body: s3.put_object(Bucket=name, Key=key, Body=body),
        lambda key: s3.get_object(Bucket=name, Key=key)["Body"].read(),
        threads,
    )


class S3:
    def __init__(self, target: Target, *, signed: bool = False) -> None:
        """With `signed`, signatures cover the body's SHA-256. Otherwise bodies are unsigned, as in the native API."""
        self._target = target
        self._signed = signed

    @contextmanager
    def rounds(self, method: str, keys: Sequence[str], size: int) -> Iterator[Rounds]:
        target, body = self._target, os.urandom(size) if method == "PUT" else b""
        sha256 = hashlib.sha256(body).hexdigest() if self._signed or not body else "UNSIGNED-PAYLOAD"

        def made() -> Run:
            heads = (target.head(method, key, body_bytes=len(body), body_sha256=sha256) for key in keys)
            return partial(connections.send, [Request(head, body) for head in heads], 0 if body else size)

        with closing(Connections(target.port, Http1Connection, CLIENTS)) as connections:
            yield iter(made, None)


class Taken(NamedTuple):
    """The server CPU time and elapsed time of one round."""

    cpu_seconds: float
    seconds: float


def taken(target: Target, run: Run) -> Taken:
    cpu, began = target.cost().cpu_seconds, time.monotonic()
    run()
    seconds = time.monotonic() - began
    return Taken(target.cost().cpu_seconds - cpu, seconds)


def in_turns(target: Target, native: Rounds, s3: Rounds, seconds: float) -> list[tuple[Taken, Taken]]:
    """Return the timings of (native, S3) pairs of rounds, excluding two warm-up pairs."""
    pairs: list[tuple[Taken, Taken]] = []
    stop_at = time.monotonic() + seconds
    while len(pairs) < 4 or time.monotonic() < stop_at:
        pairs.append((taken(target, next(native)), taken(target, next(s3))))
        theirs = taken(target, next(s3))
        pairs.append((taken(target, next(native)), theirs))
    return pairs[2:]


def compare(
    target: Target, native: Client, s3: Client, sizes: Sequence[int], *, methods: Sequence[str], seconds: float
) -> None:
    print("| CPU ms/request | native | S3 | rate, native / S3 | pairs of rounds |")
    print("|---|--:|--:|--:|--:|", flush=True)
    for size in sizes:
        count = CLIENTS * max(2, min(ROUND_REQUESTS, ROUND_BYTES // size) // CLIENTS)
        keys = [f"{size}/{number}" for number in range(count)]
        with s3.rounds("PUT", keys, size) as filling:
            next(filling)()
        for method in methods:
            settle(target.pids)
            with native.rounds(method, keys, size) as ours, s3.rounds(method, keys, size) as theirs:
                pairs = in_turns(target, ours, theirs, seconds)
            cost = [show_number(fmean(pair[side].cpu_seconds for pair in pairs) * 1e3 / count) for side in (0, 1)]
            logs = [math.log(by_s3.seconds / natively.seconds) for natively, by_s3 in pairs]
            rate = f"{math.exp(fmean(logs)):.2f} ± {2 * stdev(logs) / math.sqrt(len(logs)):.2f}"
            print(f"| {method} {show_size(size)} | {' | '.join(cost)} | {rate} | {len(pairs)} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=60, help="for each operation and size")
    parser.add_argument("--sizes", type=lambda text: [parse_size(each) for each in text.split(",")], default=SIZES)
    parser.add_argument("--only", choices=METHODS)
    parser.add_argument("--signed", action="store_true")
    parser.add_argument("--libraries", type=int, metavar="THREADS")
    parser.add_argument("--empty", action="store_true")
    options = parser.parse_args()
    methods = [options.only] if options.only else METHODS
    if options.empty:
        for size in options.sizes:
            with empty_server(size) as empty:
                target = Target("empty", "127.0.0.1", empty.port, Signer("A" * 20, "s" * 40, "us-east-1"), "anvil")
                compare(
                    target, Native(empty, target.bucket), S3(target), [size], methods=methods, seconds=options.seconds
                )
        return
    with tempfile.TemporaryDirectory(prefix="anvil-native-") as scratch:
        folder = Path(scratch)
        folder.chmod(0o755)
        with running_node(folder / "node") as node:
            target = target_of(node, "anvil", disposable=True)
            target.make_bucket()
            clients: tuple[Client, Client] = Native(node, target.bucket), S3(target, signed=options.signed)
            if options.libraries:
                clients = libraries(node, target.bucket, options.libraries)
            compare(target, *clients, options.sizes, methods=methods, seconds=options.seconds)


if __name__ == "__main__":
    main()
