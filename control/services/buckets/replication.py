"""Starts the replication of a bucket's existing objects and reports its replication status."""

from __future__ import annotations

from typing import Any, Final

from django.db import transaction
from django.db.models import Count, Q, QuerySet

from control.deployment import get_deployment
from control.models import Bucket, BucketDocument, Remote
from control.services import audit
from control.services.origin import AuditOrigin
from dataplane.access.mandates import read_mandate
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import InvalidArgument
from dataplane.metadata.models import ObjectVersionRow, TaskRow
from dataplane.metadata.tasks.kinds import ReplicationStatus, TaskKind
from dataplane.metadata.tasks.task_admin import RegionalTasks, bucket_tasks
from dataplane.replication.backfill import bucket_task
from dataplane.replication.rules import ReplicationConfig, read_replication

_NOT_APPLIED: Final = "its replication rules were stored by version 0.1.0 and are not applied; put them again."


def start(bucket: Bucket, *, again: bool, origin: AuditOrigin) -> None:
    """Start a replication scan from the first key, even if one is in progress.

    Raises `InvalidArgument` if the bucket has no applicable rules.
    """
    _require_local_region(bucket)
    text = _document(bucket)
    if text is None:
        raise InvalidArgument("bucket", bucket.name, "it has no replication rules; put some first.")
    if read_replication(text) is None:
        raise InvalidArgument("bucket", bucket.name, _NOT_APPLIED)
    task = bucket_task(bucket.pk, verify=again)
    with transaction.atomic():
        audit.record(origin, "bucket.replicate", bucket.name, tenant=bucket.tenant.name, after={"again": again})
        RegionalTasks().add(task.kind, task.payload, task.key or "")


def progress(bucket: Bucket) -> dict[str, Any]:
    """Return a summary of the bucket's replication rules and of its queued and failed replication tasks."""
    _require_local_region(bucket)
    tasks = bucket_tasks(TaskKind.REPLICATE_OBJECT, bucket.pk)
    scan = TaskRow.objects.filter(kind=TaskKind.REPLICATE_BUCKET, key=str(bucket.pk), dead=False).first()
    waiting = tasks.filter(dead=False)
    text = _document(bucket)
    replication = None if text is None else read_replication(text)
    remotes = {rule.remote for rule in replication.rules if rule.enabled} if replication else ()
    paused = Remote.objects.filter(tenant_id=bucket.tenant_id, name__in=remotes, paused=True)
    return {
        "bucket": bucket.name,
        "rules": "none" if text is None else _describe(replication),
        "paused_remotes": list(paused.values_list("name", flat=True)),
        "existing_objects": "done or not started" if scan is None else "under way",
        "keys_enqueued": None if scan is None else scan.payload["keys"],
        "last_key": None if scan is None else scan.payload["after"],
        "keys_waiting": waiting.count(),
        "keys_retried": waiting.filter(last_error__isnull=False).count(),
        "keys_failed": tasks.filter(dead=True).count(),
    }


def status(bucket: Bucket) -> dict[str, Any]:
    """Return `progress` plus the counts of failed and incompletely replicated versions.

    This reads all of the bucket's rows.
    """
    found = progress(bucket)
    counts = problems(bucket).aggregate(
        failed=Count("id", filter=Q(replication=ReplicationStatus.FAILED)),
        incomplete=Count("id", filter=~Q(replication=ReplicationStatus.FAILED)),
    )
    return {**found, "versions_failed": counts["failed"], "versions_incomplete": counts["incomplete"]}


def problems(bucket: Bucket) -> QuerySet[ObjectVersionRow]:
    """Return the versions whose replication failed or omitted an attribute, in key order."""
    _require_local_region(bucket)
    # Current and noncurrent versions are in two partial indexes, which the planner uses only if both are named.
    versions = ObjectVersionRow.objects.filter(
        Q(bucket_id=bucket.pk, is_current=True) | Q(bucket_id=bucket.pk, is_current=False)
    )
    found = versions.filter(Q(replication=ReplicationStatus.FAILED) | Q(replication_state__has_key="omitted"))
    return found.only("key", "version_id", "replication", "replication_state").order_by("key", "-id")


def problem_row(version: ObjectVersionRow) -> dict[str, Any]:
    state = version.replication_state or {}
    reason = " ".join(state.get("omitted", ()))
    if version.replication == ReplicationStatus.FAILED:
        reason = state.get("failure") or "See `anvil admin tasks list --kind ReplicateObject`."
    return {
        "key": version.key,
        "version_id": version.version_id or "null",
        "status": version.replication,
        "reason": reason,
    }


def _document(bucket: Bucket) -> str | None:
    documents = BucketDocument.objects.filter(bucket=bucket, kind=DocumentKind.REPLICATION)
    return documents.values_list("text", flat=True).first()


def _describe(replication: ReplicationConfig | None) -> str:
    if replication is None:
        return "stored by version 0.1.0 and not applied; put them again"
    if replication.mandate is None:
        return "run as the bucket's tenant, because their author was not recorded; put them again"
    return f"run as {read_mandate(replication.mandate).actor}"


def _require_local_region(bucket: Bucket) -> None:
    get_deployment().regional.require(bucket.region.name)
