"""Implements links: empty objects whose `anvil-link` metadata names another object of the bucket to read instead.

The target has the format of x-amz-copy-source, without the bucket. A link to a link is not followed, which prevents
cycles. Operations that do not read content, such as deletion, tagging, renaming and expiration, affect only the link.
`copy_source.read_link_target` looks up the target.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from dataplane.contracts.objects import LINK_METADATA, ObjectVersion
from dataplane.errors import BrokenLink
from s3gateway.http.errors import S3Error
from s3gateway.routing.addressing import parse_copy_source


def is_link(version: ObjectVersion) -> bool:
    return not version.size and LINK_METADATA in version.user_metadata


def target_name(bucket: str, link_key: str, metadata: Mapping[str, str]) -> tuple[str, str | None]:
    """Return the key and the version id that a link's metadata names. Raises `BrokenLink`."""
    text = metadata[LINK_METADATA]
    try:
        _, key, version_id = parse_copy_source(f"{bucket}/{text}")
    except S3Error:
        raise BrokenLink(link_key, text, "is no key") from None
    return key, version_id


def linked_version(link: ObjectVersion, target: ObjectVersion) -> ObjectVersion:
    """Return the target with the link's version ID and `anvil-link` metadata.

    The client can then repeat the read and distinguish the link from a plain object.
    """
    return replace(
        target,
        version_id=link.version_id,
        is_current=link.is_current,
        user_metadata={**target.user_metadata, LINK_METADATA: link.user_metadata[LINK_METADATA]},
    )
