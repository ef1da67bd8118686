"""Authorizes imports and replicas from other clusters, which keep their original version IDs and dates.

Replicas are marked so that they are not replicated back.
"""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Final

from dataplane.access.actions import BUCKET_WRITE, OBJECT_DELETE, OBJECT_DELETE_VERSION, OBJECT_IMPORT, OBJECT_WRITE
from dataplane.contracts.buckets import Versioning
from dataplane.contracts.checksums import Checksum, ChecksumType
from dataplane.contracts.guards import WriteGuards
from dataplane.contracts.objects import WriteConditions
from dataplane.metadata.records.import_header import parse_import_header
from dataplane.metadata.records.version_ids import id_timestamp
from dataplane.replication.rules import IMPORT_OF, REPLICA_CHECKSUM, REPLICA_OF
from s3gateway.authorization.condition_values import ExtraValues
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.body.checksums import CHECKSUM_HEADER_PREFIX, parse_object_checksum
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.operations.call import Call

REPLICA: Final = REPLICA_OF.encode()
IMPORT: Final = IMPORT_OF.encode()
_SKEW: Final = timedelta(minutes=15)
"""How far in the future a version's date may be, the same tolerance as for signatures.

A future version would stay current despite later local writes.
"""


async def replica_of(call: Call, conditions: WriteConditions) -> WriteConditions:
    """Authorize a replica or import write, and return write conditions that carry its original version.

    Return `conditions` unchanged if the request has neither a replica header nor an import header. Raises AccessDenied.
    """
    if (version_id := call.request.header(REPLICA)) is not None:
        _validate_version_id(REPLICA_OF, version_id, conditions)
        await _authorize_replica(call)
        marker = ResourceAccess(OBJECT_DELETE, ("s3:ReplicateDelete",), call.bucket, call.key)
        if call.request.method == "DELETE" and call.authorization.denies(marker):
            raise S3Error("AccessDenied")
        return WriteGuards(replica_of=version_id)
    if (value := call.request.header(IMPORT)) is not None:
        await call.authorization.require(ResourceAccess(OBJECT_IMPORT, ("s3:ReplicateObject",), call.bucket, call.key))
        return await _import_guards(call, value, conditions)
    return conditions


async def has_foreign_tags(call: Call) -> bool:
    """Return whether an import or a replication sends the tags, which then stay as their source has them."""
    if IMPORT not in call.request.headers and REPLICA not in call.request.headers:
        return False
    return await call.authorization.allows(
        ResourceAccess(OBJECT_IMPORT, ("s3:ReplicateObject",), call.bucket, call.key)
    )


async def _authorize_replica(call: Call) -> None:
    """Raise AccessDenied unless the caller may write replicas, which requires more than write permission.

    A replica has the date that its writer chooses. An old date lets lifecycle rules expire the key's other versions at
    once, so the writer needs the right to import, or must be allowed to delete those versions anyway.
    """
    authorization, bucket, key = call.authorization, call.bucket, call.key
    await authorization.require(ResourceAccess(OBJECT_WRITE, ("s3:ReplicateObject",), bucket, key))
    may_import = await authorization.allows(ResourceAccess(OBJECT_IMPORT, ("s3:ReplicateObject",), bucket, key))
    if not may_import and not await authorization.allows(
        ResourceAccess(OBJECT_DELETE_VERSION, ("s3:DeleteObjectVersion",), bucket, key)
    ):
        raise S3Error("AccessDenied", f"Writing a replica needs the grant {OBJECT_IMPORT} besides {OBJECT_WRITE}.")


def replica_checksum(call: Call) -> Checksum | None:
    """Return the full-object checksum declared when a replica's upload is completed. The engine verifies it."""
    value = call.request.header(REPLICA_CHECKSUM.encode())
    if value is None or REPLICA not in call.request.headers:
        return None
    algorithm, _, digest = value.partition(":")
    return parse_object_checksum(f"{CHECKSUM_HEADER_PREFIX}{algorithm}", digest, ChecksumType.FULL_OBJECT)


async def _import_guards(call: Call, value: str, conditions: WriteConditions) -> WriteGuards:
    try:
        imported = parse_import_header(value)
    except ValueError as error:
        raise invalid_argument(IMPORT_OF, value, str(error)) from None
    if conditions or call.version_id is not None:
        raise invalid_argument(IMPORT_OF, value, "It allows no conditions and no versionId beside it.")
    _reject_future_date(imported.created)
    if imported.skips_default_retention:
        # A caller with this permission could remove the default retention, write, and restore it.
        await call.authorization.require(
            ResourceAccess(BUCKET_WRITE, ("s3:PutBucketObjectLockConfiguration",), call.bucket)
        )
    if imported.replaces and (await call.objects.bucket_state(call.bucket)).versioning is Versioning.ENABLED:
        # No ordinary write destroys a version in such a bucket.
        deletion = ResourceAccess(
            OBJECT_DELETE_VERSION, ("s3:DeleteObjectVersion",), call.bucket, call.key, ExtraValues("null")
        )
        await call.authorization.require(deletion)
    return WriteGuards(imported=imported)


def _validate_version_id(header: str, version_id: str, conditions: WriteConditions) -> None:
    created = id_timestamp(version_id)
    if created is None or conditions:
        raise invalid_argument(
            header, version_id, "It must be the id of a version, and allows no conditions beside it."
        )
    _reject_future_date(created)


def _reject_future_date(created: datetime) -> None:
    if created > datetime.now(UTC) + _SKEW:
        raise S3Error("RequestTimeTooSkewed")
