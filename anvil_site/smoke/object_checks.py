"""Smoke checks for bucket and object operations over S3 and the native API."""

from __future__ import annotations

import secrets
import sqlite3
from contextlib import closing
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory

from anvil.s3.errors import NotThere, Refused
from anvil_cli.s3.client import Place
from anvil_site.smoke.context import GROUP, Trial
from anvil_site.smoke.runner import CheckFailed, NotConfigured
from anvil_site.smoke.signed_requests import put_in_signed_chunks
from dataplane.native.blocking_client import native_calls

_LARGE = 1 << 20
"""An object size that is large enough to be stored in shards instead of the database."""
_CHUNK = 64 << 10


def credentials(trial: Trial) -> str:
    trial.begin()
    return f"tenant {trial.name} with an app"


def token(trial: Trial) -> str:
    with native_calls(trial.url) as calls:
        issued = calls.access_token(trial.app.access_key, trial.app.secret_key)
    return f"an access token of {len(issued)} characters"


def buckets(trial: Trial) -> str:
    store, other = trial.store, f"{trial.name}-b"
    store.make_bucket(trial.name)
    trial.has_bucket = True
    store.make_bucket(other)
    _require({name for name, _ in store.buckets()}, {trial.name, other}, "buckets after two were created")
    store.remove_bucket(other)
    _require({name for name, _ in store.buckets()}, {trial.name}, "buckets after one was deleted")
    return "created, listed, deleted"


def objects(trial: Trial) -> str:
    store, place, body = trial.store, Place(trial.bucket, "folder/object"), secrets.token_bytes(_LARGE)
    store.put(place, body, len(body), {"content-type": "application/octet-stream"})
    _require(store.head(place)[0].size, len(body), "the size in HEAD")
    if store.read(place, {})[1] != body:
        raise CheckFailed("GET returned other bytes than were put")
    _require([entry.key for entry in store.objects(Place(trial.bucket, "folder/"))], [place.key], "the listing")
    store.delete(place)
    try:
        store.head(place)
    except NotThere:
        return f"{len(body):,} bytes put, read, listed, deleted"
    raise CheckFailed("the object is still there after it was deleted")


def signed_stream(trial: Trial) -> str:
    chunks = [secrets.token_bytes(_CHUNK), secrets.token_bytes(_CHUNK), b"end"]
    put_in_signed_chunks(trial.caller, trial.bucket, "streamed", chunks)
    if trial.store.read(Place(trial.bucket, "streamed"), {})[1] != b"".join(chunks):
        raise CheckFailed("GET returned other bytes than were streamed")
    return f"{len(chunks)} signed chunks"


def reserved_keys(trial: Trial) -> str:
    try:
        trial.store.put(Place(trial.bucket, "_anvil/smoke"), b"x", 1, {})
    except Refused as refusal:
        if refusal.http_status == 403:
            return f"refused: {refusal.code}"
        raise
    raise CheckFailed("a key that begins with _anvil/ was accepted")


def native_objects(trial: Trial) -> str:
    body = secrets.token_bytes(_CHUNK)
    with native_calls(trial.url) as calls:
        bearer = f"{trial.app.access_key}:{trial.app.secret_key}"
        calls.put(bearer, trial.bucket, "native", body)
        found = calls.get(bearer, trial.bucket, "native")
    if found != body:
        raise CheckFailed("GetObject returned other bytes than were put")
    return f"{len(body):,} bytes put and read by gRPC"


def personal_databases(trial: Trial) -> str:
    if find_spec("apsw") is None:
        raise NotConfigured("needs the package apsw on the nodes: pip install 'anvil-store[personaldb]'")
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
            report = SharedFile(path, HttpGroup(trial.store.connection, f"{trial.bucket}/{GROUP}")).create()
        except SyncError as error:
            raise CheckFailed(str(error)) from error
        proved = verify(path)
    if proved.faults:
        raise CheckFailed(f"the signed history of a group is wrong: {proved.faults[0]}")
    return f"a group opened, entry {report.index} signed by {', '.join(proved.keys)}"


def _require(found: object, expected: object, what: str) -> None:
    if found != expected:
        raise CheckFailed(f"{what}: {found}, expected {expected}")
