"""Lifecycle rules against a naive reading of what AWS's user guide says, a sentence a line."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

from hypothesis import given
from hypothesis import strategies as st

from dataplane.lifecycle.document import read_configuration, write_configuration
from dataplane.lifecycle.rules import (
    Expiration,
    ExpiryAction,
    LifecycleConfig,
    LifecycleRule,
    LifecycleVersion,
    NoncurrentExpiration,
    RuleFilter,
    Transition,
    candidates,
    due_action,
    is_purge_due,
    prefixes_of_versions,
    storage_class_due,
)

START = datetime(2026, 2, 26, tzinfo=UTC)
moments = st.integers(0, 8 * 24 * 60).map(lambda minutes: START + timedelta(minutes=minutes))
midnights = st.integers(0, 8).map(lambda days: START + timedelta(days=days))
few_days = st.integers(1, 4)
tags = st.dictionaries(st.sampled_from("ab"), st.sampled_from("12"), max_size=2)
sizes = st.integers(0, 4)
CLASSES = ("STANDARD_IA", "INTELLIGENT_TIERING", "ONEZONE_IA", "GLACIER_IR", "GLACIER")
classes = st.sampled_from(CLASSES)
filters = st.builds(
    RuleFilter,
    st.none() | st.sampled_from(("", "a", "a/", "b")),
    tags.map(lambda some: tuple(some.items())),
    st.none() | sizes,
    st.none() | sizes,
)
expirations = st.one_of(
    few_days.map(lambda days: Expiration(days=days)),
    midnights.map(lambda date: Expiration(date=date)),
    st.booleans().map(lambda flag: Expiration(expired_marker=flag)),
)
rules = st.builds(
    LifecycleRule,
    st.text(st.characters(exclude_categories=("Cs",)), min_size=1, max_size=3),
    st.booleans(),
    filters,
    st.just(False),
    st.none() | expirations,
    st.none() | st.builds(NoncurrentExpiration, few_days, st.integers(0, 2)),
    st.none() | few_days,
    st.lists(st.builds(Transition, classes, few_days) | st.builds(Transition, classes, date=midnights), max_size=2).map(
        tuple
    ),
    st.lists(st.builds(Transition, classes, few_days, st.none(), st.integers(0, 2)), max_size=2).map(tuple),
)


@st.composite
def subjects(draw: st.DrawFn) -> LifecycleVersion:
    marker = draw(st.booleans())
    past = draw(st.none() | moments)
    return LifecycleVersion(
        draw(st.sampled_from(("a", "a/x", "b", "c"))),
        0 if marker else draw(sizes),
        draw(moments),
        {} if marker else draw(tags),
        marker,
        past is None and draw(st.booleans()),
        past,
        0 if past is None else draw(st.integers(0, 3)),
    )


def midnight_after(moment: datetime, days: int) -> datetime:
    """Day by day, as one would count on a calendar."""
    wanted = moment + timedelta(days=days)
    midnight = START
    while midnight <= wanted:
        midnight += timedelta(days=1)
    return midnight


def applies(rule: LifecycleRule, subject: LifecycleVersion) -> bool:
    which = rule.filter
    if which.prefix is not None and subject.key[: len(which.prefix)] != which.prefix:
        return False
    if which.larger_than is not None and not subject.size > which.larger_than:
        return False
    if which.smaller_than is not None and not subject.size < which.smaller_than:
        return False
    return set(which.tags) <= set(subject.tags.items())


def naive(rule: LifecycleRule, subject: LifecycleVersion, now: datetime) -> ExpiryAction | None:
    if not rule.enabled or not applies(rule, subject):
        return None
    if subject.noncurrent_since is not None:
        past = rule.noncurrent_expiration
        if past is None or subject.newer_noncurrent < past.newer_versions:
            return None
        return ExpiryAction.REMOVE if now >= midnight_after(subject.noncurrent_since, past.days) else None
    expiration = rule.expiration
    if expiration is None or (subject.delete_marker and not subject.alone):
        return None
    if expiration.expired_marker is not None:
        return ExpiryAction.REMOVE if expiration.expired_marker and subject.delete_marker else None
    if expiration.date is not None:
        reached = now >= expiration.date
    else:
        assert expiration.days is not None
        reached = now >= midnight_after(subject.created, expiration.days)
    if not reached:
        return None
    return ExpiryAction.REMOVE if subject.delete_marker else ExpiryAction.EXPIRE


@given(some=st.lists(rules, max_size=4), subject=subjects(), now=moments | midnights)
def test_what_is_due_is_what_some_rule_says(
    some: list[LifecycleRule], subject: LifecycleVersion, now: datetime
) -> None:
    said = {naive(rule, subject, now) for rule in some} - {None}
    assert due_action(some, subject, now) == (said.pop() if said else None)
    assert not said


def naive_class(
    rule: LifecycleRule, subject: LifecycleVersion, now: datetime, archives_small_objects: bool
) -> list[str]:
    if not rule.enabled or subject.delete_marker or not applies(rule, subject):
        return []
    small = subject.size < 128 * 1024 and rule.filter.larger_than is None and rule.filter.smaller_than is None
    found = []
    for moved in rule.transitions if subject.noncurrent_since is None else rule.noncurrent_transitions:
        since = subject.noncurrent_since or subject.created
        moment = moved.date if moved.days is None else midnight_after(since, moved.days)
        if small and not (archives_small_objects and moved.storage_class == "GLACIER"):
            continue
        if moment is not None and now >= moment and subject.newer_noncurrent >= moved.newer_versions:
            found.append(moved.storage_class)
    return found


@given(
    some=st.lists(rules, max_size=4),
    subject=subjects(),
    now=moments,
    size=st.sampled_from((3, 131071, 131072)),
    archived=st.booleans(),
)
def test_the_coldest_class_of_all_that_rules_say(
    some: list[LifecycleRule], subject: LifecycleVersion, now: datetime, size: int, archived: bool
) -> None:
    subject = replace(subject, size=0 if subject.delete_marker else size)
    said = [storage_class for rule in some for storage_class in naive_class(rule, subject, now, archived)]
    coldest = next((storage_class for storage_class in reversed(CLASSES) if storage_class in said), None)
    assert storage_class_due(some, subject, now, archives_small_objects=archived) == coldest


@given(some=st.lists(rules, min_size=1, max_size=4), subject=subjects(), now=moments | midnights)
def test_every_due_version_is_a_candidate(some: list[LifecycleRule], subject: LifecycleVersion, now: datetime) -> None:
    is_current = subject.noncurrent_since is None
    if (
        due_action(some, subject, now)
        or storage_class_due(some, subject, now, archives_small_objects=True)
        or (is_current and is_purge_due(some, subject, now))
    ):
        [prefix] = filter(subject.key.startswith, prefixes_of_versions(some))
        wanted = candidates(some, prefix, now)
        if not is_current:
            assert subject.noncurrent_since <= wanted.noncurrent_until
        elif not (subject.delete_marker and wanted.current_markers):
            assert subject.created <= wanted.created_until


@given(some=st.lists(rules, min_size=1, max_size=4))
def test_any_rules_survive_being_stored(some: list[LifecycleRule]) -> None:
    configuration = LifecycleConfig(tuple(some))
    assert read_configuration(write_configuration(configuration)) == configuration
