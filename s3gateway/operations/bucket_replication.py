"""A bucket's replication configuration, and the replication status of a version. `dataplane/jobs/` makes the copies.

The rules record who put them and the ids of their destinations. That principal's rights are checked here, to refuse
rules that cannot work, and again for every copy.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from dataplane.access.actions import OBJECT_READ, OBJECT_WRITE
from dataplane.access.mandates import write_mandate
from dataplane.contracts.buckets import BucketRecord, DocumentKind, Versioning
from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.listings.key_ranges import KeyRange, difference
from dataplane.metadata.tasks.kinds import ReplicationStatus
from dataplane.replication.attempt import ReplicationError
from dataplane.replication.rules import (
    ReplicationConfig,
    adds_existing,
    carry_over_start_times,
    read_replication,
    write_replication,
)
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import S3Error, not_implemented
from s3gateway.http.headers import Header
from s3gateway.http.minio_clients import is_minio_client
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.bucket_lifecycle import new_rule_id
from s3gateway.operations.call import Call
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.rules.replication import parse_replication

_MAX_BYTES: Final = 128 * 1024
_STATUS: Final = b"x-amz-replication-status"


async def put_bucket_replication(call: SettingsCall) -> Response:
    """Replace all replication rules. The source, and destinations that are not behind a remote, must be versioned."""
    document = await call.xml_body(_MAX_BYTES)
    now = datetime.now(UTC) if call.services.webhooks is None else await call.services.webhooks.now()
    requested = parse_replication(document, now, new_rule_id)
    await _require_versioning(call, call.bucket)
    ids = await _remote_ids(call, requested)
    for rule in requested.rules:
        prefix = rule.filter.prefix or ""
        await _require_permission(call, OBJECT_READ, ("s3:GetObjectVersionForReplication",), call.bucket, prefix)
    text = await call.directory.read_document(call.bucket, DocumentKind.REPLICATION)
    previous = None if text is None else read_replication(text)
    for name in {rule.bucket for rule in requested.rules if not rule.remote}:
        ids[name] = (await _destination(call, name, requested, previous)).id
    rules = tuple(replace(rule, destination_id=ids[rule.destination]) for rule in requested.rules)
    requested = carry_over_start_times(
        previous, ReplicationConfig(rules, requested.document, write_mandate(call.mandate))
    )
    await call.store_document(DocumentKind.REPLICATION, write_replication(requested).encode())
    if call.services.webhooks is not None:  # The scan also retries what failed under the former rules.
        await call.services.webhooks.replicate_existing(call.bucket, verify=adds_existing(previous, requested))
    return Response(200)


async def _destination(
    call: SettingsCall, name: str, requested: ReplicationConfig, previous: ReplicationConfig | None
) -> BucketRecord:
    target = await call.directory.bucket(name)
    if target is None or target.id == call.bucket.id:
        raise S3Error("InvalidRequest", f"Destination bucket must exist, and be another one: '{name}'.")
    if target.tenant_id != call.tenant_id:
        raise S3Error(
            "AccessDenied",
            f"The destination '{name}' belongs to another tenant. To replicate to it, ask an administrator to register "
            "an access key of that tenant as a remote ('anvil admin remotes create').",
        )
    prefixes = [(rule.filter.prefix or "", rule.markers) for rule in requested.rules if rule.destination == name]
    if target.region == call.bucket.region:
        await require_destination(call, target, prefixes)
        return target
    if (sender := call.services.replica_sender) is None:
        raise not_implemented("Replication to another region")
    try:
        await sender.check(target, call.mandate, prefixes)
    except ReplicationError as error:
        # Rules must stay changeable while the region of a destination is down. Every copy is checked anyway.
        if previous is None or (name, target.id) not in {
            (each.destination, each.destination_id) for each in previous.rules
        }:
            raise S3Error("ServiceUnavailable", f"The destination '{name}' cannot be checked. {error}") from None
    return target


async def require_destination(call: SettingsCall, target: BucketRecord, prefixes: Sequence[tuple[str, bool]]) -> None:
    """Raise unless a bucket of this region takes the caller's replicas, and markers if set, below each prefix."""
    await call.authorization.load_rules(target)
    for prefix, markers in prefixes:
        written = ("s3:ReplicateObject", *(["s3:ReplicateDelete"] if markers else ()))
        await _require_permission(call, OBJECT_WRITE, written, target, prefix)
    await _require_versioning(call, target)


async def get_bucket_replication(call: SettingsCall) -> Response:
    """Return the bucket's replication configuration as it was submitted."""
    text = await call.directory.read_document(call.bucket, DocumentKind.REPLICATION)
    if text is None:
        raise S3Error("ReplicationConfigurationNotFoundError", fields={"BucketName": call.bucket.name})
    replication = read_replication(text)
    return xml_response((text if replication is None else replication.document).encode())


async def delete_bucket_replication(call: SettingsCall) -> Response:
    """Delete the replication configuration. Pending versions are no longer copied."""
    await call.store_document(DocumentKind.REPLICATION, None)
    return Response(200 if is_minio_client(call.request) else 204)  # minio-go treats 204 as an error.


async def replication_headers(call: Call, version: ObjectVersion) -> list[Header]:
    """Return x-amz-replication-status. Without a stored result, it depends on whether a rule covers the version."""
    status = version.replication
    if status in ("", ReplicationStatus.PENDING):
        text = await call.directory.document(call.bucket, DocumentKind.REPLICATION)
        replication = None if text is None else read_replication(text)
        if replication is None or not replication.concerns(version.key):
            return []
        if not status and replication.rules_for(version.key, version.written, version.tags):
            status = ReplicationStatus.PENDING if version.seal is None else ReplicationStatus.FAILED
    return [(_STATUS, status.encode())] if status else []


async def require_no_replication(call: SettingsCall) -> None:
    """Raise InvalidBucketState if the bucket has replication rules.

    Call this before suspending versioning, because the destination could not distinguish versions without an ID.
    """
    text = await call.directory.read_document(call.bucket, DocumentKind.REPLICATION)
    if text is not None and read_replication(text) is not None:
        raise S3Error(
            "InvalidBucketState",
            "A replication configuration is present on this bucket, so you cannot change the versioning state. To "
            "change the versioning state, first delete the replication configuration.",
        )


async def _require_versioning(call: SettingsCall, bucket: BucketRecord) -> None:
    if (await call.objects.bucket_state(bucket)).versioning is not Versioning.ENABLED:
        raise S3Error(
            "InvalidRequest",
            "Versioning must be 'Enabled' on the bucket to apply a replication configuration, and on its destinations: "
            f"it is not on '{bucket.name}'.",
        )


async def _remote_ids(call: SettingsCall, requested: ReplicationConfig) -> dict[str, int]:
    """Map each remote destination to the ID of its remote endpoint."""
    rules = [rule for rule in requested.rules if rule.remote]
    webhooks = call.services.webhooks
    known = await webhooks.remotes(call.bucket) if rules and webhooks is not None else {}
    if missing := {rule.remote for rule in rules}.difference(known):
        raise S3Error(
            "InvalidRequest",
            f"The tenant '{call.bucket.tenant_name}' has no remote '{min(missing)}': an administrator names remote "
            "endpoints with 'anvil admin remotes create'.",
        )
    return {rule.destination: known[rule.remote] for rule in rules}


async def _require_permission(
    call: SettingsCall, action: str, policy_actions: tuple[str, ...], bucket: BucketRecord, prefix: str
) -> None:
    scope = await call.authorization.scope(ResourceAccess(action, policy_actions, bucket), prefix)
    if difference((KeyRange.below(prefix),), scope.sure):
        raise S3Error(
            "AccessDenied",
            f"To replicate below '{prefix}' takes {' and '.join(policy_actions)} on all such keys of '{bucket.name}'.",
        )
