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

from anvil.s3.client import ObjectPath, S3Client
from anvil.s3.errors import NotFoundError, S3ResponseError
from anvil_cli.s3.watch import WatchEvent, WatchRefused, follow_events
from anvil_durability.backup.rows.snapshot import consistent_snapshot
from anvil_durability.backup.rows.tables import tables_of
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_site.configuration.option_sources import load_options
from anvil_site.s3_requests import send_json_request
from anvil_site.smoke.context import ORIGIN, SmokeContext, create_client, new_app
from anvil_site.smoke.runner import NotConfigured, SmokeCheckFailed
from anvil_site.smoke.signed_requests import call_vectors_api
from control.models import BackupSchedule, Tenant
from control.relations import bucket_relations, relationships
from control.services.backup_schedules import LATE_SECONDS
from control.services.lookup import get_bucket
from dataplane.metadata.models import VectorItemRow
from dataplane.relations.api_types import RelationshipUpdate, UpdateKind
from dataplane.relations.relationship import parse_relationship
from dataplane.search.vectors.item_rows import VectorsUnavailable

_TIMEOUT_SECONDS: Final = 10.0
_PAUSE_SECONDS: Final = 0.2
_PROPAGATION_SECONDS: Final = 10.0
"""The time allowed for a relationship change to reach every worker. It normally takes a second."""
_LAG_METRICS: Final = ("anvil_index_lag_seconds", "anvil_process_loop_lag_seconds")


def ready(context: SmokeContext) -> str:
    status, body, _ = _get(f"{context.url}/ready")
    if status != 200:
        raise SmokeCheckFailed(f"/ready answered {status}: {body[:300]}")
    return "/ready answered 200"


def metadata_search(context: SmokeContext) -> str:
    for team in ("blue", "red"):
        headers = {"x-amz-meta-team": team}
        context.store.put(ObjectPath(context.bucket, f"docs/{team}.txt"), b"an invoice", 10, headers)
    query = {"filter": {"team": {"$eq": "blue"}}, "limit": 10}
    page = send_json_request(context.caller, "POST", context.bucket, {"prefix": "docs/", "search": ""}, query)
    keys = [hit["key"] for hit in page["hits"]]
    if keys != ["docs/blue.txt"]:
        raise SmokeCheckFailed(f"a search for team=blue found {keys}, expected docs/blue.txt")
    return "found by metadata"


def indexes(context: SmokeContext) -> str:
    send_json_request(context.caller, "PUT", context.bucket, {"searchIndex": ""}, {"prefix": "docs/"})
    call_vectors_api(context.caller, "CreateVectorBucket", {"vectorBucketName": context.name})
    index = {"vectorBucketName": context.name, "indexName": "checks"}
    definition = {**index, "dataType": "float32", "dimension": 3, "distanceMetric": "cosine"}
    call_vectors_api(context.caller, "CreateIndex", definition)
    vector = {"float32": [1.0, 0.0, 0.0]}
    try:
        call_vectors_api(context.caller, "PutVectors", {**index, "vectors": [{"key": "one", "data": vector}]})
        found = call_vectors_api(context.caller, "QueryVectors", {**index, "queryVector": vector, "topK": 1})["vectors"]
    except SmokeCheckFailed as refusal:
        if "pgvector" not in str(refusal):
            raise
        # Vectors cannot be written without pgvector, so any that exist were restored and cannot be searched.
        raise (SmokeCheckFailed if VectorItemRow.objects.exists() else NotConfigured)(
            str(VectorsUnavailable())
        ) from refusal
    if [each["key"] for each in found] != ["one"]:
        raise SmokeCheckFailed(f"a vector query found {found}, expected the key 'one'")
    return "a text index and a vector index created, and a vector found"


def relations(context: SmokeContext) -> str:
    bucket = bucket_relations.set_enabled(get_bucket(context.bucket), on=True, origin=ORIGIN)
    place = ObjectPath(context.bucket, "shared")
    context.store.put(place, b"x", 1, {})
    tenant = Tenant.objects.get(pk=bucket.tenant_id)
    guest = create_client(context.url, context.region, new_app(tenant, "guest", allowed=False))
    if _may_read(guest, place):
        raise SmokeCheckFailed("an app without permissions read an object")
    relationship = parse_relationship(f"bucket:{context.bucket}#reader@user:guest")
    relationships.write(tenant, [RelationshipUpdate(UpdateKind.TOUCH, relationship)], origin=ORIGIN)
    _wait_until_may_read(guest, place, allowed=True)
    relationships.write(tenant, [RelationshipUpdate(UpdateKind.DELETE, relationship)], origin=ORIGIN)
    _wait_until_may_read(guest, place, allowed=False)
    return "a relationship opened a bucket, and closed it again"


def watches(context: SmokeContext) -> str:
    """Check that a watch delivers an event and that a second watch resumes from its token."""
    token = next(_watch_events(context, "bookmark", "")).token
    context.store.put(ObjectPath(context.bucket, "watched/1"), b"x", 1, {})
    first = next(_watch_events(context, "change", token))
    context.store.put(ObjectPath(context.bucket, "watched/2"), b"x", 1, {})
    second = next(_watch_events(context, "change", first.token))
    keys = [event.data["s3"]["object"]["key"] for event in (first, second)]
    if keys != ["watched/1", "watched/2"]:
        raise SmokeCheckFailed(f"a watch told of {keys}, expected watched/1, then watched/2")
    return "an event delivered, and the next one after its token"


def backups(context: SmokeContext) -> str:
    """Check that a backup is possible and that scheduled backups have succeeded.

    This briefly pauses both databases to obtain a consistent snapshot.
    """
    options = load_options(os.environ)
    urls = urls_by_alias(options)
    with consistent_snapshot(urls, {alias: tables_of(alias) for alias in urls}) as instant:
        summary = f"both databases can be read as of one instant, {instant.moment:%H:%M:%S}"
    schedules = BackupSchedule.objects.filter(region__name=context.region)
    if failed := schedules.exclude(last_error="").first():
        raise SmokeCheckFailed(f"the scheduled backup to {failed.place} failed: {failed.last_error}")
    active = schedules.filter(paused=False)
    if late := active.filter(due_at__lt=Now() - timedelta(seconds=LATE_SECONDS)).first():
        raise SmokeCheckFailed(f"no node makes the scheduled backup to {late.place}: see `anvil backup schedule`")
    if paused := schedules.filter(paused=True).first():
        raise NotConfigured(f"the schedule for {paused.place} is paused: see `anvil backup schedule --help`")
    if not active.exists():
        raise NotConfigured("no backup is scheduled: see `anvil backup schedule --help`")
    if not (newest := max(schedule.last_backup for schedule in active)):
        raise NotConfigured("the first scheduled backup has not finished yet")
    return f"{summary}; the last scheduled one is {newest}"


def observability(context: SmokeContext) -> str:
    _, _, request_id = _get(f"{context.url}/{context.bucket}")
    if not request_id:
        raise SmokeCheckFailed("a reply has no x-amz-request-id, by which the log is searched")
    status, text, _ = _get(f"{context.url}/metrics")
    if missing := [name for name in _LAG_METRICS if name not in text]:
        raise SmokeCheckFailed(f"/metrics answered {status} without {', '.join(missing)}")
    return f"request id {request_id}; {', '.join(_LAG_METRICS)}"


def _watch_events(context: SmokeContext, kind: str, token: str) -> Iterator[WatchEvent]:
    query = [("events", "s3:*"), ("prefix", "watched/")]
    try:
        for event in follow_events(context.caller, context.bucket, query, token):
            if event.kind == kind:
                yield event
    except WatchRefused as refusal:
        raise SmokeCheckFailed(str(refusal)) from refusal


def _may_read(store: S3Client, place: ObjectPath) -> bool:
    try:
        store.read(place, {})
    except NotFoundError:
        raise
    except S3ResponseError as refusal:
        if refusal.http_status == 403:
            return False
        raise
    return True


def _wait_until_may_read(store: S3Client, place: ObjectPath, *, allowed: bool) -> None:
    deadline = time.monotonic() + _PROPAGATION_SECONDS
    while _may_read(store, place) is not allowed:
        if time.monotonic() > deadline:
            found = "still refused" if allowed else "still allowed"
            raise SmokeCheckFailed(f"access is {found} {_PROPAGATION_SECONDS:g} s after the relationship changed")
        time.sleep(_PAUSE_SECONDS)


def _get(url: str) -> tuple[int, str, str]:
    """Send an unsigned GET request and return the status, body text and request ID."""
    reply: Any
    try:
        reply = urllib.request.urlopen(url, timeout=_TIMEOUT_SECONDS)  # noqa: S310 - checked by the command
    except urllib.error.HTTPError as error:
        reply = error
    with reply:
        return reply.status, reply.read().decode(errors="replace"), reply.headers.get("x-amz-request-id", "")
