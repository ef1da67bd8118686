"""Smoke checks for search, indexes, relationships, watches, backups and monitoring."""

from __future__ import annotations

import os
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from datetime import timedelta
from typing import Any, Final

from django.db.models.functions import Now

from anvil.s3.errors import NotThere, Refused
from anvil_cli.s3.client import Place, Store
from anvil_cli.s3.watch import Told, WatchRefused, follow
from anvil_site.backup.snapshot import one_instant
from anvil_site.backup.tables import tables_of
from anvil_site.configuration.option_sources import load_options
from anvil_site.databases.db_router import GLOBAL_ALIAS
from anvil_site.node.database_access import urls_by_alias
from anvil_site.s3_requests import ask
from anvil_site.smoke.context import ORIGIN, Trial, new_app, store_of
from anvil_site.smoke.runner import CheckFailed, NotConfigured
from anvil_site.smoke.signed_requests import ask_vectors
from control.models import BackupSchedule, Tenant
from control.relations import bucket_relations, relationships
from control.services.backup_schedules import LATE_SECONDS
from control.services.lookup import bucket_named
from dataplane.metadata.models import VectorItemRow
from dataplane.relations.api_types import Change, Update
from dataplane.relations.relationship import parse_relationship
from dataplane.search.vectors.item_rows import VectorsUnavailable

_SECONDS: Final = 10.0
_PAUSE_SECONDS: Final = 0.2
_EVERYWHERE_SECONDS: Final = 10.0
"""The time allowed for a relationship change to reach every worker. It normally takes a second."""
_LAGS: Final = ("anvil_index_lag_seconds", "anvil_process_loop_lag_seconds")


def ready(trial: Trial) -> str:
    status, body, _ = _get(f"{trial.url}/ready")
    if status != 200:
        raise CheckFailed(f"/ready answered {status}: {body[:300]}")
    return "/ready answered 200"


def metadata_search(trial: Trial) -> str:
    for team in ("blue", "red"):
        headers = {"x-amz-meta-team": team}
        trial.store.put(Place(trial.bucket, f"docs/{team}.txt"), b"an invoice", 10, headers)
    asked = {"filter": {"team": {"$eq": "blue"}}, "limit": 10}
    page = ask(trial.caller, "POST", trial.bucket, {"prefix": "docs/", "search": ""}, asked)
    keys = [hit["key"] for hit in page["hits"]]
    if keys != ["docs/blue.txt"]:
        raise CheckFailed(f"a search for team=blue found {keys}, expected docs/blue.txt")
    return "found by metadata"


def indexes(trial: Trial) -> str:
    ask(trial.caller, "PUT", trial.bucket, {"searchIndex": ""}, {"prefix": "docs/"})
    ask_vectors(trial.caller, "CreateVectorBucket", {"vectorBucketName": trial.name})
    index = {"vectorBucketName": trial.name, "indexName": "checks"}
    definition = {**index, "dataType": "float32", "dimension": 3, "distanceMetric": "cosine"}
    ask_vectors(trial.caller, "CreateIndex", definition)
    vector = {"float32": [1.0, 0.0, 0.0]}
    try:
        ask_vectors(trial.caller, "PutVectors", {**index, "vectors": [{"key": "one", "data": vector}]})
        found = ask_vectors(trial.caller, "QueryVectors", {**index, "queryVector": vector, "topK": 1})["vectors"]
    except CheckFailed as refusal:
        if "pgvector" not in str(refusal):
            raise
        # Vectors cannot be written without pgvector, so any that exist were restored and cannot be searched.
        raise (CheckFailed if VectorItemRow.objects.exists() else NotConfigured)(str(VectorsUnavailable())) from refusal
    if [each["key"] for each in found] != ["one"]:
        raise CheckFailed(f"a vector query found {found}, expected the key 'one'")
    return "a text index and a vector index created, and a vector found"


def relations(trial: Trial) -> str:
    bucket = bucket_relations.switch(bucket_named(trial.bucket), on=True, origin=ORIGIN)
    place = Place(trial.bucket, "shared")
    trial.store.put(place, b"x", 1, {})
    tenant = Tenant.objects.get(pk=bucket.tenant_id)
    guest = store_of(trial.url, trial.region, new_app(tenant, "guest", allowed=False))
    if _may_read(guest, place):
        raise CheckFailed("an app without permissions read an object")
    relationship = parse_relationship(f"bucket:{trial.bucket}#reader@user:guest")
    relationships.write(tenant, [Update(Change.TOUCH, relationship)], origin=ORIGIN)
    _wait_until_may_read(guest, place, allowed=True)
    relationships.write(tenant, [Update(Change.DELETE, relationship)], origin=ORIGIN)
    _wait_until_may_read(guest, place, allowed=False)
    return "a relationship opened a bucket, and closed it again"


def watches(trial: Trial) -> str:
    """Check that a watch delivers an event and that a second watch resumes from its token."""
    token = next(_told(trial, "bookmark", "")).token
    trial.store.put(Place(trial.bucket, "watched/1"), b"x", 1, {})
    first = next(_told(trial, "change", token))
    trial.store.put(Place(trial.bucket, "watched/2"), b"x", 1, {})
    second = next(_told(trial, "change", first.token))
    keys = [told.data["s3"]["object"]["key"] for told in (first, second)]
    if keys != ["watched/1", "watched/2"]:
        raise CheckFailed(f"a watch told of {keys}, expected watched/1, then watched/2")
    return "an event delivered, and the next one after its token"


def backups(trial: Trial) -> str:
    """Check that a backup is possible and that scheduled backups have succeeded.

    This briefly pauses both databases to obtain a consistent snapshot.
    """
    options = load_options(os.environ)
    with one_instant(urls_by_alias(options), tables_of(GLOBAL_ALIAS)) as instant:
        can = f"both databases can be read as of one instant, {instant.moment:%H:%M:%S}"
    schedules = BackupSchedule.objects.filter(region__name=trial.region)
    if failed := schedules.exclude(last_error="").first():
        raise CheckFailed(f"the scheduled backup to {failed.place} failed: {failed.last_error}")
    active = schedules.filter(paused=False)
    if late := active.filter(due_at__lt=Now() - timedelta(seconds=LATE_SECONDS)).first():
        raise CheckFailed(f"no node makes the scheduled backup to {late.place}: see `anvil backup schedule`")
    if paused := schedules.filter(paused=True).first():
        raise NotConfigured(f"the schedule for {paused.place} is paused: see `anvil backup schedule --help`")
    if not active.exists():
        raise NotConfigured("no backup is scheduled: see `anvil backup schedule --help`")
    if not (newest := max(schedule.last_backup for schedule in active)):
        raise NotConfigured("the first scheduled backup has not finished yet")
    return f"{can}; the last scheduled one is {newest}"


def observability(trial: Trial) -> str:
    _, _, request_id = _get(f"{trial.url}/{trial.bucket}")
    if not request_id:
        raise CheckFailed("a reply has no x-amz-request-id, by which the log is searched")
    status, text, _ = _get(f"{trial.url}/metrics")
    if missing := [name for name in _LAGS if name not in text]:
        raise CheckFailed(f"/metrics answered {status} without {', '.join(missing)}")
    return f"request id {request_id}; {', '.join(_LAGS)}"


def _told(trial: Trial, kind: str, token: str) -> Iterator[Told]:
    query = [("events", "s3:*"), ("prefix", "watched/")]
    try:
        for told in follow(trial.caller, trial.bucket, query, token):
            if told.kind == kind:
                yield told
    except WatchRefused as refusal:
        raise CheckFailed(str(refusal)) from refusal


def _may_read(store: Store, place: Place) -> bool:
    try:
        store.read(place, {})
    except NotThere:
        raise
    except Refused as refusal:
        if refusal.http_status == 403:
            return False
        raise
    return True


def _wait_until_may_read(store: Store, place: Place, *, allowed: bool) -> None:
    deadline = time.monotonic() + _EVERYWHERE_SECONDS
    while _may_read(store, place) is not allowed:
        if time.monotonic() > deadline:
            found = "still refused" if allowed else "still allowed"
            raise CheckFailed(f"access is {found} {_EVERYWHERE_SECONDS:g} s after the relationship changed")
        time.sleep(_PAUSE_SECONDS)


def _get(url: str) -> tuple[int, str, str]:
    """Send an unsigned GET request and return the status, body text and request ID."""
    reply: Any
    try:
        reply = urllib.request.urlopen(url, timeout=_SECONDS)  # noqa: S310 - checked by the command
    except urllib.error.HTTPError as error:
        reply = error
    with reply:
        return reply.status, reply.read().decode(errors="replace"), reply.headers.get("x-amz-request-id", "")
