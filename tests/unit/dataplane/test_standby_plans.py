"""The merge of a returning region loses no version and no lock, and brings no grant back."""

from __future__ import annotations

from typing import Any

import pytest

from dataplane.metadata.standby.items import VERSION_CONTENT, VERSION_METADATA
from dataplane.standby.plans import Step, merge, stricter_settings

PAST, SOON, LATER = (f"{year}-01-01T00:00:00+00:00" for year in (2001, 2990, 2999))


def version(**columns: Any) -> dict[str, Any]:
    return dict.fromkeys((*VERSION_CONTENT, *VERSION_METADATA)) | {"created": PAST} | columns


def retained(mode: str, until: str) -> dict[str, str]:
    return {"lock_mode": mode, "retain_until": until}


def merged(theirs: Any, ours: Any, *, is_changed: bool = False, is_outdated: bool = False) -> dict[str, Any] | None:
    step, changes, _ = merge(theirs, ours, is_null=False, is_changed=is_changed, is_outdated=is_outdated)
    return ours if step is Step.KEEP else (ours if step is Step.UPDATE else theirs) | (changes or {})


@pytest.mark.parametrize("lock", [{"legal_hold": True}, retained("COMPLIANCE", SOON)])
def test_a_locked_version_outlives_a_deletion_that_did_not_know_of_the_lock(lock: dict[str, Any]) -> None:
    assert merged(version(**lock, acl="public"), None, is_changed=True) == version(**lock)


def test_an_expired_lock_does_not_undo_a_deletion() -> None:
    assert merged(version(**retained("COMPLIANCE", PAST)), None, is_changed=True) is None


def test_a_version_from_an_old_backup_comes_without_its_acl() -> None:
    assert merged(version(acl="public"), None) == version(acl="public")
    assert merged(version(acl="public"), None, is_outdated=True) == version()


@pytest.mark.parametrize(
    ("theirs", "ours", "expected"),
    [
        (retained("GOVERNANCE", LATER), retained("COMPLIANCE", SOON), retained("COMPLIANCE", LATER)),
        (retained("GOVERNANCE", LATER), retained("COMPLIANCE", PAST), retained("GOVERNANCE", LATER)),
        ({}, retained("GOVERNANCE", SOON), retained("GOVERNANCE", SOON)),
    ],
)
def test_retentions_are_combined(theirs: dict[str, str], ours: dict[str, str], expected: dict[str, str]) -> None:
    assert merged(version(**theirs), version(**ours)) == version(**expected)


def test_the_longer_default_retention_wins() -> None:
    locked = {"versioning": 1, "object_lock": True, "default_lock_mode": "GOVERNANCE"}
    month = locked | {"default_lock_days": 30, "default_lock_years": None}
    year = locked | {"default_lock_days": None, "default_lock_years": 1}
    assert stricter_settings(month, year) == stricter_settings(year, month) == year
