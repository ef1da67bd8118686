"""Renames replica metadata that would make the destination act with permissions that the original writer lacks."""

from __future__ import annotations

from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import LINK_METADATA, ObjectVersion
from dataplane.errors import BrokenLink
from dataplane.objects.delegation import IsReplicated
from s3gateway.http.headers import EXTRACT_METADATA
from s3gateway.operations.links import is_link, target_name

INERT_PREFIX: Final = "anvil-inert-"


async def inert_metadata(
    bucket: BucketRecord, source: ObjectVersion, is_replicated: IsReplicated, *, remote: bool
) -> tuple[dict[str, str], list[str]]:
    """Return the replica's metadata and a note for each renamed entry.

    A link remains a link only if its target is also replicated, because the writer has no rights to other keys in the
    destination. Otherwise the target's name is omitted, because readers of the replica need no right to the target.
    """
    commands = [EXTRACT_METADATA] if remote and EXTRACT_METADATA in source.user_metadata else []
    if is_link(source) and not await _has_replicated_target(bucket, source, is_replicated):
        commands.append(LINK_METADATA)
    metadata = {
        INERT_PREFIX + name if name in commands else name: value for name, value in source.user_metadata.items()
    }
    if LINK_METADATA in commands:
        metadata[INERT_PREFIX + LINK_METADATA] = "omitted"
    notes = [
        f"The metadata {name!r} was stored as {INERT_PREFIX + name!r}, so that it has no effect." for name in commands
    ]
    return metadata, notes


async def _has_replicated_target(bucket: BucketRecord, link: ObjectVersion, is_replicated: IsReplicated) -> bool:
    try:
        return await is_replicated(*target_name(bucket.name, link.key, link.user_metadata))
    except BrokenLink:
        return False
