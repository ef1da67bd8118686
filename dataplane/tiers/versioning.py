"""Finds out whether a tier's bucket keeps deleted objects, even if the key may not read its versioning status.

A version ID alone proves nothing, because Garage gives one to every object. Neither does a delete marker, because
under suspended versioning it replaces the object. The data stays only if a marker is added and there is a version ID.
"""

from __future__ import annotations

import time
from collections.abc import Mapping
from typing import Final

TEST_INTERVAL_SECONDS: Final = 3600.0
_NULL_VERSION: Final = "null"


def versioning_problem(tier_name: str) -> str:
    """Return the message for the operator of a tier that works, but whose bucket is versioned."""
    return (
        f"The bucket of the tier {tier_name} has versioning enabled, so deleted data stays in it. Suspend its "
        f"versioning, delete its noncurrent versions, and run `anvil admin tiers resume {tier_name}`."
    )


class VersioningEvidence:
    """What the responses of one bucket have shown so far."""

    def __init__(self) -> None:
        self.is_status_refused = False
        self._is_status_enabled = False
        self._has_kept_object = False
        self._test_had_version_id = False
        self._next_test_at = 0.0

    @property
    def keeps_deleted_objects(self) -> bool:
        return self._is_status_enabled or self._has_kept_object

    @property
    def needs_test(self) -> bool:
        """Whether it is time to write and delete a test object, because the status is unknown or was contradicted."""
        is_uncertain = self.is_status_refused or (self._has_kept_object and not self._is_status_enabled)
        return is_uncertain and time.monotonic() >= self._next_test_at

    def record_status(self, document: bytes | None) -> None:
        """Record the body of the response to GetBucketVersioning, or None for a refusal."""
        self.is_status_refused = document is None
        self._is_status_enabled = document is not None and b"<Status>Enabled</Status>" in document

    def record_upload(self, headers: Mapping[str, str]) -> None:
        if bool(_version_id(headers)) != self._test_had_version_id:
            self._next_test_at = 0.0

    def record_deletion(self, headers: Mapping[str, str]) -> None:
        self._has_kept_object |= _is_marker(headers) and bool(_version_id(headers))

    def record_test(self, written: Mapping[str, str], deleted: Mapping[str, str]) -> list[str]:
        """Record the response headers for a test object. Return the IDs of the versions that it has left behind."""
        object_id, marker_id = _version_id(written), _version_id(deleted)
        self._test_had_version_id = bool(object_id)
        self._has_kept_object = _is_marker(deleted) and bool(object_id or marker_id)
        self._next_test_at = time.monotonic() + TEST_INTERVAL_SECONDS
        return list(filter(None, (object_id, marker_id or _NULL_VERSION))) if _is_marker(deleted) else []


def _version_id(headers: Mapping[str, str]) -> str:
    found = headers.get("x-amz-version-id", "")
    return "" if found == _NULL_VERSION else found


def _is_marker(headers: Mapping[str, str]) -> bool:
    return headers.get("x-amz-delete-marker", "").lower() == "true"
