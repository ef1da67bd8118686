"""Finds out whether a tier's bucket keeps deleted objects, even if the key may not read its versioning status.

It does if it is versioned and Anvil cannot delete the versions. A version ID alone proves no versioning, because Garage
gives one to every object. Neither does a delete marker, because under suspended versioning it replaces the object.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Final

TEST_INTERVAL_SECONDS: Final = 3600.0
_NULL_VERSION: Final = "null"


def versioning_problem(tier_name: str) -> str:
    """Return the message for the operator of a tier that works, but whose bucket keeps deleted objects."""
    return (
        f"The bucket of the tier {tier_name} has versioning enabled, and deleted data stays in it. Let the tier's key "
        f"list and delete versions, delete the noncurrent ones, and run `anvil admin tiers resume {tier_name}`."
    )


class VersioningEvidence:
    """What the responses of one bucket have shown so far."""

    def __init__(self) -> None:
        self.is_status_refused = False
        self.keeps_deleted_objects = False
        self._is_status_enabled = False
        self._test_had_version_id = False
        self._next_test_at = 0.0

    @property
    def needs_test(self) -> bool:
        """Whether it is time to write and delete a test object, because the bucket may be versioned."""
        is_uncertain = self.is_status_refused or self._is_status_enabled or self.keeps_deleted_objects
        return is_uncertain and time.monotonic() >= self._next_test_at

    def record_status(self, document: bytes | None) -> None:
        """Record the body of the response to GetBucketVersioning, or None for a refusal."""
        self.is_status_refused = document is None
        is_enabled = document is not None and b"<Status>Enabled</Status>" in document
        if is_enabled != self._is_status_enabled:
            self._is_status_enabled, self._next_test_at = is_enabled, 0.0

    def record_upload(self, headers: Mapping[str, str]) -> None:
        if bool(_version_id(headers)) != self._test_had_version_id:
            self._next_test_at = 0.0

    def may_have_versions(self, deleted: Mapping[str, str]) -> bool:
        """Return whether a deletion with these response headers may have left a version or a marker behind."""
        return self._is_status_enabled or _is_marker(deleted)

    def record_deletion(self, deleted: Mapping[str, str], *, is_purged: bool) -> None:
        self.keeps_deleted_objects |= not is_purged and (self._is_status_enabled or bool(_version_id(deleted)))

    def record_test(self, written: Mapping[str, str], deleted: Mapping[str, str], *, is_purged: bool) -> list[str]:
        """Record the response headers for a test object. Return the IDs of the versions that it has left behind."""
        object_id, marker_id = _version_id(written), _version_id(deleted)
        self._test_had_version_id = bool(object_id)
        self.keeps_deleted_objects = not is_purged and (self._is_status_enabled or bool(object_id or marker_id))
        self._next_test_at = time.monotonic() + TEST_INTERVAL_SECONDS
        is_left = _is_marker(deleted) and not is_purged
        return list(filter(None, (object_id, marker_id or _NULL_VERSION))) if is_left else []


def _version_id(headers: Mapping[str, str]) -> str:
    found = headers.get("x-amz-version-id", "")
    return "" if found == _NULL_VERSION else found


def _is_marker(headers: Mapping[str, str]) -> bool:
    return headers.get("x-amz-delete-marker", "").lower() == "true"
