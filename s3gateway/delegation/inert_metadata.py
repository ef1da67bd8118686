"""Keeps replica metadata from making the destination act with permissions that the original writer lacks."""

from __future__ import annotations

from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import BrokenLink
from dataplane.objects.delegation import IsReplicated
from dataplane.replication.attempt import ReplicationError
from s3gateway.http.headers import EXTRACT_METADATA
from s3gateway.operations.links import is_link, target_name

INERT_PREFIX: Final = "anvil-inert-"


async def inert_metadata(
    bucket: BucketRecord, source: ObjectVersion, is_replicated: IsReplicated, *, remote: bool
) -> tuple[dict[str, str], list[str]]:
    """Return the replica's metadata and a note for each renamed entry.

    Raises `ReplicationError` for a link whose target is not replicated too, because its writer has no rights to other
    keys in the destination. The target may be written later, so the attempt is repeated.
    """
    if is_link(source) and not await has_replicated_target(bucket, source, is_replicated):
        raise ReplicationError(
            "The version is a link whose target does not exist or is not replicated to the same bucket. Replicate the "
            "target too, or delete this version."
        )
    if not remote or EXTRACT_METADATA not in source.user_metadata:
        return dict(source.user_metadata), []
    inert = INERT_PREFIX + EXTRACT_METADATA
    metadata = {inert if name == EXTRACT_METADATA else name: value for name, value in source.user_metadata.items()}
    return metadata, [f"The metadata {EXTRACT_METADATA!r} was stored as {inert!r}, so that it has no effect."]


async def has_replicated_target(bucket: BucketRecord, link: ObjectVersion, is_replicated: IsReplicated) -> bool:
    try:
        return await is_replicated(*target_name(bucket.name, link.key, link.user_metadata))
    except BrokenLink:
        return False
