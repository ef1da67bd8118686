"""Conditions of writes against what is there."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from dataplane.contracts.objects import NO_CONDITIONS, NO_READ_CONDITIONS, ReadConditions, WriteConditions
from dataplane.contracts.preconditions import require_for_rename, require_for_write
from dataplane.errors import DomainError, NoSuchKey, PreconditionFailed

CREATED = datetime(2026, 11, 20, 8, 30, 15, 123456, tzinfo=UTC)
WHOLE_SECOND = CREATED.replace(microsecond=0)


@pytest.mark.parametrize(
    ("conditions", "absent", "present"),
    [
        (NO_CONDITIONS, None, None),
        (WriteConditions(if_none_match=True), None, PreconditionFailed),
        (WriteConditions(if_none_match_etag="etag"), None, PreconditionFailed),
        (WriteConditions(if_none_match_etag="other"), None, None),
        (WriteConditions(if_match="etag"), NoSuchKey, None),
        (WriteConditions(if_match="*"), NoSuchKey, None),
        (WriteConditions(if_match="other"), NoSuchKey, PreconditionFailed),
        (WriteConditions(if_match_last_modified=WHOLE_SECOND), None, None),
        (WriteConditions(if_match_last_modified=WHOLE_SECOND + timedelta(seconds=1)), None, PreconditionFailed),
        (WriteConditions(if_match_size=7), None, None),
        (WriteConditions(if_match_size=8), None, PreconditionFailed),
    ],
)
def test_write_conditions_are_checked_for_absent_and_existing_objects(
    conditions: WriteConditions, absent: type[DomainError] | None, present: type[DomainError] | None
) -> None:
    for exists, expected in ((False, absent), (True, present)):
        fact = {"etag": "etag", "created": CREATED, "size": 7} if exists else {"etag": "", "created": None, "size": 0}
        if expected is None:
            require_for_write(conditions, "k", exists=exists, **fact)  # type: ignore[arg-type]
        else:
            with pytest.raises(expected):
                require_for_write(conditions, "k", exists=exists, **fact)  # type: ignore[arg-type]


LATER = WHOLE_SECOND + timedelta(seconds=1)


@pytest.mark.parametrize(
    ("conditions", "absent", "present"),
    [
        (NO_READ_CONDITIONS, True, True),
        (ReadConditions(if_match=("other", "etag")), False, True),
        (ReadConditions(if_match=("*",)), False, True),
        (ReadConditions(if_match=("other",)), False, False),
        (ReadConditions(if_none_match=("*",)), True, False),
        (ReadConditions(if_none_match=("other",)), True, True),
        (ReadConditions(if_modified_since=WHOLE_SECOND), False, False),
        (ReadConditions(if_modified_since=WHOLE_SECOND - timedelta(seconds=1)), False, True),
        (ReadConditions(if_unmodified_since=WHOLE_SECOND), True, True),
        (ReadConditions(if_unmodified_since=WHOLE_SECOND - timedelta(seconds=1)), True, False),
        # An ETag says more than a date.
        (ReadConditions(if_match=("etag",), if_unmodified_since=WHOLE_SECOND - timedelta(days=1)), False, True),
        (ReadConditions(if_none_match=("other",), if_modified_since=LATER), True, True),
    ],
)
def test_rename_conditions_are_checked_against_the_destination(
    conditions: ReadConditions, absent: bool, present: bool
) -> None:
    for expected, there in (
        (absent, {"exists": False}),
        (present, {"exists": True, "etag": "etag", "created": CREATED}),
    ):
        try:
            require_for_rename(conditions, **there)  # type: ignore[arg-type]
        except PreconditionFailed:
            assert not expected, there
        else:
            assert expected, there
