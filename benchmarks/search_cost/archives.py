"""Loads many small objects quickly by uploading tar archives that the node extracts."""

from __future__ import annotations

import os
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Final, NamedTuple

from benchmarks.search_cost.questions import batches
from tests.support.node_process import RunningNode
from tests.support.s3_node import App

AT_ONCE: Final = 5_000
"""The number of objects per archive."""
TOGETHER: Final = 6
"""The number of parallel uploads. This is almost always enough to keep both workers busy."""
_BLOCK: Final = 512


class Small(NamedTuple):
    key: str
    body: bytes
    metadata: Mapping[str, str]


class Archive(NamedTuple):
    data: bytes
    objects: int


def store(node: RunningNode, bucket: str, objects: Iterable[Small]) -> int:
    """Upload the objects and return their count."""
    return send_all(node, bucket, packed(objects))


def packed(objects: Iterable[Small]) -> Iterator[Archive]:
    for some in batches(objects, AT_ONCE):
        yield Archive(b"".join(map(_entry, some)) + bytes(2 * _BLOCK), len(some))


def packed_before(objects: Iterable[Small], directory: Path) -> Iterator[Archive]:
    """Write all archives to disk before returning, so that generating them does not count as upload time."""
    counts = {}
    for number, archive in enumerate(packed(objects)):
        path = directory / f"{number}.tar"
        with path.open("wb") as file:
            file.write(archive.data)
            file.flush()
            os.fsync(file.fileno())
        counts[path] = archive.objects
    return (Archive(path.read_bytes(), count) for path, count in counts.items())


def send_all(node: RunningNode, bucket: str, archives: Iterable[Archive]) -> int:
    """Upload the archives and return the number of objects in them."""
    app = App(node.url, node.region, node.access_key, node.secret_key, timeout_seconds=3600)

    def send(archive: Archive) -> int:
        headers = {"X-Amz-Meta-Snowball-Auto-Extract": "true"}
        reply = app.raw("PUT", f"/{bucket}/in.tar", headers=headers, body=archive.data)
        assert reply.status == 200, reply.body
        return archive.objects

    count = 0
    with ThreadPoolExecutor(TOGETHER) as pool:
        sent: deque[Future[int]] = deque()
        for archive in archives:
            if len(sent) == TOGETHER:
                count += sent.popleft().result()
            sent.append(pool.submit(send, archive))
        return count + sum(each.result() for each in sent)


def _entry(each: Small) -> bytes:
    """Encode a tar entry. Python's `tarfile` would take as long as the node needs to extract it."""
    records = b"".join(_record(f"minio.metadata.x-amz-meta-{name}={value}") for name, value in each.metadata.items())
    extended = _header("pax", b"x", len(records)) + _padded(records) if records else b""
    return extended + _header(each.key, b"0", len(each.body)) + _padded(each.body)


def _record(text: str) -> bytes:
    """Encode a pax record, whose length prefix includes its own digits."""
    rest = f" {text}\n".encode()
    length = len(rest) + 1
    while length != len(rest) + len(str(length)):
        length = len(rest) + len(str(length))
    return str(length).encode() + rest


def _header(name: str, kind: bytes, size: int) -> bytes:
    head = b"%-100s0000644\x000000000\x000000000\x00%011o\x0000000000000\x00        %s" % (b"", size, kind)
    head = name.encode().ljust(100, b"\0") + head[100:] + bytes(100) + b"ustar\x0000"
    head = head.ljust(_BLOCK, b"\0")
    return head[:148] + b"%06o\0 " % sum(head) + head[156:]


def _padded(data: bytes) -> bytes:
    return data + bytes(-len(data) % _BLOCK)
