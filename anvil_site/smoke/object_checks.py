"""Smoke checks for bucket and object operations over S3 and the native API."""

from __future__ import annotations

import secrets
import sqlite3
from contextlib import closing
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory

from anvil.s3.client import ObjectPath
from anvil.s3.errors import NotFoundError, S3ResponseError
from anvil_site.smoke.context import GROUP, SmokeContext
from anvil_site.smoke.runner import NotConfigured, SmokeCheckFailed
from anvil_site.smoke.signed_requests import put_in_signed_chunks
from dataplane.native.blocking_client import native_client
from dataplane.runtime.extras import install_advice

_LARGE = 1 << 20
"""An object size that is large enough to be stored in shards instead of the database."""
_CHUNK = 64 << 10


def credentials(context: SmokeContext) -> str:
    context.begin()
    return f"tenant {context.name} with an app"


def token(trial: SmokeContext) -> str:
    with native_client(trial.url) as calls:
        issued = calls.access_token(trial.app.access_key, trial.app.secret_key)
    return f"an access token of {len(issued)} characters"


def buckets(context: SmokeContext) -> str:
    store, other = context.store, f"{context.name}-b"
    store.make_bucket(context.name)
    context.has_bucket = True
    store.make_bucket(other)
    _require({name for name, _ in store.buckets()}, {context.name, other}, "buckets after two were created")
    store.remove_bucket(other)
    _require({name for name, _ in store.buckets()}, {context.name}, "buckets after one was deleted")
    return "created, listed, deleted"


def objects(context: SmokeContext) -> str:
    store, place, body = context.store, ObjectPath(context.bucket, "folder/object"), secrets.token_bytes(_LARGE)
    store.put(place, body, len(body), {"content-type": "application/octet-stream"})
    _require(store.head(place)[0].size, len(body), "the size in HEAD")
    if store.read(place, {})[1] != body:
        raise SmokeCheckFailed("GET returned other bytes than were put")
    _require([entry.key for entry in store.objects(ObjectPath(context.bucket, "folder/"))], [place.key], "the listing")
    store.delete(place)
    try:
        store.head(place)
    except NotFoundError:
        return f"{len(body):,} bytes put, read, listed, deleted"
    raise SmokeCheckFailed("the object is still there after it was deleted")


def signed_stream(context: SmokeContext) -> str:
    chunks = [secrets.token_bytes(_CHUNK), secrets.token_bytes(_CHUNK), b"end"]
    put_in_signed_chunks(context.caller, context.bucket, "streamed", chunks)
    if context.store.read(ObjectPath(context.bucket, "streamed"), {})[1] != b"".join(chunks):
        raise SmokeCheckFailed("GET returned other bytes than were streamed")
    return f"{len(chunks)} signed chunks"


def reserved_keys(context: SmokeContext) -> str:
    try:
        context.store.put(ObjectPath(context.bucket, "_anvil/smoke"), b"x", 1, {})
    except S3ResponseError as refusal:
        if refusal.http_status == 403:
            return f"refused: {refusal.code}"
        raise
    raise SmokeCheckFailed("a key that begins with _anvil/ was accepted")


def native_objects(context: SmokeContext) -> str:
    body = secrets.token_bytes(_CHUNK)
    with native_client(context.url) as calls:
        bearer = calls.access_token(context.app.access_key, context.app.secret_key)
        calls.put(bearer, context.bucket, "native", body)
        found = calls.get(bearer, context.bucket, "native")
    if found != body:
        raise SmokeCheckFailed("GetObject returned other bytes than were put")
    return f"{len(body):,} bytes put and read by gRPC"


def personal_databases(context: SmokeContext) -> str:
    if find_spec("apsw") is None:
        raise NotConfigured(f"needs the package apsw on the nodes: {install_advice('personaldb')}")
    from anvil.personaldb.engine.errors import SyncError  # noqa: PLC0415
    from anvil.personaldb.engine.http_group import HttpGroup  # noqa: PLC0415 - an extra
    from anvil.personaldb.engine.sync import SharedFile  # noqa: PLC0415
    from anvil.personaldb.engine.verify import verify  # noqa: PLC0415

    with TemporaryDirectory(prefix="anvil-smoke-") as folder:
        path = Path(folder) / "notes.db"
        with closing(sqlite3.connect(path)) as notes, notes:
            notes.execute("CREATE TABLE notes (id INTEGER PRIMARY KEY, text TEXT)")
            notes.execute("INSERT INTO notes (text) VALUES ('a note')")
        try:
            report = SharedFile(path, HttpGroup(context.store.connection, f"{context.bucket}/{GROUP}")).create()
        except SyncError as error:
            raise SmokeCheckFailed(str(error)) from error
        result = verify(path)
    if result.faults:
        raise SmokeCheckFailed(f"the signed history of a group is wrong: {result.faults[0]}")
    return f"a group opened, entry {report.index} signed by {', '.join(result.keys)}"


def _require(found: object, expected: object, what: str) -> None:
    if found != expected:
        raise SmokeCheckFailed(f"{what}: {found}, expected {expected}")
