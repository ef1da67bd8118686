"""What is due and when, by the examples of AWS's user guide, and by the cases that would cost data."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest

from dataplane.lifecycle.document import UnreadableRulesError, read_configuration, write_configuration
from dataplane.lifecycle.rules import (
    NEVER,
    Calendar,
    Expiration,
    ExpiryAction,
    LifecycleConfig,
    LifecycleRule,
    LifecycleVersion,
    NoncurrentExpiration,
    RuleFilter,
    due_action,
    expiry,
    prefixes_of_uploads,
    prefixes_of_versions,
    upload_expiry,
)

MADE = datetime(2014, 1, 15, 10, 30, tzinfo=UTC)
DUE = datetime(2014, 1, 19, tzinfo=UTC)
SECOND = timedelta(seconds=1)
ALL = RuleFilter()
AFTER_3_DAYS = LifecycleRule("r", True, ALL, expiration=Expiration(days=3))
SHORT = Calendar(10.0)


def past(since: datetime, newer: int = 0, **fields: object) -> LifecycleVersion:
    return LifecycleVersion("k", 1, MADE, noncurrent_since=since, newer_noncurrent=newer, **fields)  # type: ignore[arg-type]


def test_days_end_at_the_next_midnight() -> None:
    """Made on 15 January at 10:30 with three days: gone on the 19th at 00:00 UTC."""
    subject = LifecycleVersion("k", 1, MADE)
    assert due_action([AFTER_3_DAYS], subject, DUE - SECOND) is None
    assert due_action([AFTER_3_DAYS], subject, DUE) is ExpiryAction.EXPIRE
    elsewhere = MADE.astimezone(datetime.fromisoformat("2014-01-15T00:00+09:00").tzinfo)
    assert Calendar().after(elsewhere, 3) == DUE


def test_short_days_have_no_midnight() -> None:
    subject = LifecycleVersion("k", 1, MADE)
    assert due_action([AFTER_3_DAYS], subject, MADE + 29 * SECOND, SHORT) is None
    assert due_action([AFTER_3_DAYS], subject, MADE + 30 * SECOND, SHORT) is ExpiryAction.EXPIRE


def test_as_many_days_as_a_client_can_say() -> None:
    assert Calendar().after(MADE, 2**31 - 1) == NEVER
    assert SHORT.after(MADE, 2**31 - 1) < NEVER


def test_a_date_concerns_older_objects_too() -> None:
    rule = LifecycleRule("r", True, ALL, expiration=Expiration(date=DUE))
    assert due_action([rule], LifecycleVersion("k", 1, MADE), DUE - SECOND) is None
    assert due_action([rule], LifecycleVersion("k", 1, DUE + SECOND), DUE + 2 * SECOND) is ExpiryAction.EXPIRE


def test_a_rule_that_is_off_does_nothing() -> None:
    off = LifecycleRule("r", False, ALL, False, Expiration(days=1), NoncurrentExpiration(1), 1)
    late = MADE + timedelta(days=99)
    assert due_action([off], LifecycleVersion("k", 1, MADE), late) is None
    assert due_action([off], past(MADE), late) is None
    assert upload_expiry([off], "k", MADE) is None
    assert expiry([off], "k", 1, {}, MADE) is None
    assert prefixes_of_versions([off]) == prefixes_of_uploads([off]) == ()


def test_past_versions_count_from_their_successor_and_the_newest_stay() -> None:
    rule = LifecycleRule("r", True, ALL, noncurrent_expiration=NoncurrentExpiration(3, 2))
    assert due_action([rule], past(MADE, 2), DUE) is ExpiryAction.REMOVE
    assert due_action([rule], past(MADE, 1), DUE) is None
    assert due_action([rule], past(MADE + timedelta(days=1), 2), DUE) is None
    assert due_action([rule], LifecycleVersion("k", 1, MADE), DUE) is None
    assert due_action([AFTER_3_DAYS], past(MADE), DUE) is None


def test_delete_markers_go_when_they_hide_nothing() -> None:
    at_once = LifecycleRule("r", True, ALL, expiration=Expiration(expired_marker=True))
    kept = LifecycleRule("r", True, ALL, expiration=Expiration(expired_marker=False))
    hiding, alone = (
        LifecycleVersion("k", 0, MADE, delete_marker=True),
        LifecycleVersion("k", 0, MADE, delete_marker=True, alone=True),
    )
    assert due_action([at_once], alone, MADE) is ExpiryAction.REMOVE
    assert due_action([at_once, AFTER_3_DAYS], hiding, DUE) is None
    assert due_action([kept], alone, DUE) is None
    assert due_action([AFTER_3_DAYS], alone, DUE - SECOND) is None
    assert due_action([AFTER_3_DAYS], alone, DUE) is ExpiryAction.REMOVE
    assert due_action([at_once], LifecycleVersion("k", 1, MADE, alone=True), DUE) is None


def test_every_condition_of_a_filter_must_hold() -> None:
    which = RuleFilter("logs/", (("a", "1"), ("b", "")), 10, 20)
    tags = {"a": "1", "b": "", "c": "3"}
    assert which.matches("logs/x", 11, tags)
    assert which.matches("logs/x", 19, tags)
    assert not which.matches("log", 15, tags)
    assert not which.matches("logs/x", 10, tags)
    assert not which.matches("logs/x", 20, tags)
    assert not which.matches("logs/x", 15, {"a": "1"})
    assert not which.matches("logs/x", 15, {"a": "2", "b": ""})


def test_the_first_expiry_is_announced() -> None:
    later, first, same = (
        LifecycleRule(name, True, ALL, expiration=Expiration(days=days))
        for name, days in (("l", 4), ("f", 3), ("s", 3))
    )
    marker = LifecycleRule("m", True, ALL, expiration=Expiration(expired_marker=True))
    assert expiry([marker, later, first, same], "k", 1, {}, MADE) == (DUE, "f")
    assert expiry([marker], "k", 1, {}, MADE) is None


def test_only_what_rules_reach_is_looked_through() -> None:
    rules = [
        LifecycleRule(str(number), True, RuleFilter(prefix), expiration=Expiration(days=1))
        for number, prefix in enumerate(("b/", "a/b/", "a/", "a"))
    ]
    rules.append(LifecycleRule("u", True, RuleFilter("uploads/"), abort_upload_days=1))
    assert prefixes_of_versions(rules) == ("a", "b/")
    assert prefixes_of_uploads(rules) == ("uploads/",)
    assert upload_expiry(rules, "uploads/x", MADE) == (datetime(2014, 1, 17, tzinfo=UTC), "u")
    assert upload_expiry(rules, "a/x", MADE) is None


def test_rules_come_back_as_they_were_stored() -> None:
    configuration = LifecycleConfig(
        (
            LifecycleRule("ä", True, RuleFilter("p/", (("k", ""), ("l", "ü")), 0, 5), False, Expiration(date=DUE)),
            LifecycleRule("b", False, RuleFilter(""), True, Expiration(days=1), NoncurrentExpiration(2), 3),
            LifecycleRule("c", True, ALL, False, Expiration(expired_marker=False), NoncurrentExpiration(2, 7)),
        ),
        "varies_by_storage_class",
    )
    text = write_configuration(configuration)
    assert read_configuration(text) == configuration
    assert write_configuration(read_configuration(text)) == text


@pytest.mark.parametrize("text", ["", "{}", '{"rules": [{"id": "r", "unless": "full moon"}]}', '{"rules": [], "x": 1}'])
def test_rules_of_a_newer_version_are_not_read_by_half(text: str) -> None:
    with pytest.raises(UnreadableRulesError):
        read_configuration(text)
