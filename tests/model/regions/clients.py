"""The clients of the regions. They record each request in the model before they send it, and each answer after."""

from __future__ import annotations

import http.client
import random
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace

from tests.model.observation import call, list_versions
from tests.model.reference import NULL, Piece, require
from tests.model.regions.deployment import Region
from tests.model.regions.reference import MARKER, Contents, Entry, Key, etag_of
from tests.support.s3_node import App, Reply

_SIZES = (20, 500, 30_000, 200_000)
_PAUSE_SECONDS = 0.25
_SAMPLE = 5
VERSIONING = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"


def send(app: App, method: str, path: str, query: str = "", body: bytes = b"") -> Reply | None:
    """Return the response, or None if the region is unreachable, asks for a retry, or names another."""
    try:
        reply = app.raw(method, path, query, body=body)
    except OSError, http.client.HTTPException:
        return None
    return None if reply.status in (301, 503) else reply


def change(region: Region, bucket: str, contents: Contents, chance: random.Random, *, only_creates: bool) -> bool:
    """Make a random change in the bucket, and return whether it was acknowledged.

    An unanswered deletion excuses the loss of its version, so a client `only_creates` while its region is down.
    """
    old = chance.choice(sorted(contents.compared)) if contents.compared and not only_creates else None
    kind = chance.choice(("create", "overwrite", "delete", "delete", "mark")) if old else "create"
    if old and (kind == "delete" or (kind == "mark" and not contents.is_versioned)):
        contents.begin_deletion(old)
        query = f"versionId={old.id}" if contents.is_versioned else ""
        if reply := _acknowledged(region, "DELETE", f"/{bucket}/{old.key}", query):
            contents.acknowledge_deletion(old)
        return reply is not None
    piece = Piece(chance.getrandbits(48), chance.choice(_SIZES))
    key = old.key if old and kind != "create" else f"{piece.seed:x}"
    method, body = ("DELETE", b"") if kind == "mark" else ("PUT", piece.generate())
    etag = etag_of(body) if body else MARKER
    contents.begin_write(key, etag)
    if reply := _acknowledged(region, method, f"/{bucket}/{key}", body=body):
        contents.acknowledge_write(Entry(key, reply.headers.get("x-amz-version-id", NULL), etag))
    return reply is not None


def _acknowledged(region: Region, method: str, path: str, query: str = "", body: bytes = b"") -> Reply | None:
    reply = send(region.app, method, path, query, body)
    if reply is not None:
        require(reply.status < 300, f"{method} {path} got {reply.status} in {region.name}: {reply.body[:300]!r}")
    return reply


def probe(region: Region, key: Key) -> bool:
    """Try the key, and return whether the region has answered."""
    reply = send(replace(region.app, access_key=key.access_key, secret_key=key.secret_key), "GET", "/")
    if reply is not None:
        require(reply.status in (200, 403), f"The key of {key.name} got {reply.status}: {reply.body[:300]!r}")
        key.observe(region.name, works=reply.status == 200)
    return reply is not None


def list_entries(region: Region, bucket: str) -> list[Entry]:
    listed = list_versions(region.app, bucket)
    return [Entry(name.key, each.id, each.etag) for name, versions in listed.items() for each in reversed(versions)]


def compare(region: Region, bucket: str, contents: Contents, chance: random.Random, *, reads_all: bool) -> None:
    """Compare the listing with the model, and read the new versions and some or all of the others."""
    listed, known = list_entries(region, bucket), contents.compared
    contents.compare(listed, f"The bucket {bucket} in {region.name}")
    sample = chance.sample(listed, min(_SAMPLE, len(listed)))
    for entry in listed:
        if entry.etag != MARKER and (reads_all or entry not in known or entry in sample):
            body = call(region.app, "GET", f"/{bucket}/{entry.key}", f"versionId={entry.id}").body
            require(etag_of(body) == entry.etag, f"{entry} of {bucket} has other content in {region.name}.")


@contextmanager
def repeating(actions: Sequence[Callable[[], object]]) -> Iterator[None]:
    """Repeat each action in a thread of its own during the block, and raise its error afterwards."""
    stopped = threading.Event()

    def repeat(action: Callable[[], object]) -> None:
        while not stopped.wait(_PAUSE_SECONDS):
            action()

    with ThreadPoolExecutor(max(1, len(actions))) as threads:
        futures = [threads.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            stopped.set()
    for future in futures:
        future.result()
