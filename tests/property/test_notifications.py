"""Which events a configuration is told of, against a naive reading of AWS's user guide; and which pairs it refuses."""

from __future__ import annotations

import fnmatch
from datetime import UTC, datetime, timedelta

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dataplane.notifications.document import read_subscriptions, write_subscriptions
from dataplane.notifications.subscriptions import (
    SUPPORTED_EVENTS,
    NotificationDestination,
    Subscription,
    carry_over_start_times,
    find_overlap,
)

START = datetime(2026, 2, 26, tzinfo=UTC)
moments = st.integers(0, 3).map(lambda seconds: START + timedelta(seconds=seconds))
keys = st.text("ab/", max_size=4)
plain_events = st.sampled_from(sorted(event for event in SUPPORTED_EVENTS if event.startswith("s3:ObjectCreated")))
single_events = plain_events.filter(lambda event: not event.endswith("*"))
filters = st.none() | st.text("ab/", max_size=2)
subscriptions = st.builds(
    Subscription,
    id=st.text(st.characters(exclude_categories=("Cs",)), min_size=1, max_size=3),
    destination=st.sampled_from("xy").map(lambda name: NotificationDestination(f"arn:aws:sns:r:t:{name}")),
    events=st.lists(plain_events, min_size=1, max_size=2, unique=True).map(tuple),
    since=moments,
    prefix=filters,
    suffix=filters,
)


@given(subscriptions, single_events, keys, moments)
def test_it_wants_what_its_patterns_match(one: Subscription, event: str, key: str, moment: datetime) -> None:
    named = any(fnmatch.fnmatchcase(event, pattern) for pattern in one.events)
    filtered = fnmatch.fnmatchcase(key, f"{one.prefix or ''}*") and fnmatch.fnmatchcase(key, f"*{one.suffix or ''}")
    assert one.wants(event, key, moment) == (named and filtered and moment >= one.since)


def filtered_by(prefix: str | None = None, suffix: str | None = None) -> Subscription:
    return Subscription(
        "id", NotificationDestination("arn:aws:sns:r:t:x"), ("s3:ObjectCreated:*",), START, prefix, suffix
    )


@pytest.mark.parametrize(
    ("value", "text", "matches"),
    [
        ("year%3D2026", "year=2026", True),
        ("year=2026", "year=2026", True),
        ("my+photos", "my photos", True),
        ("c++", "c++", True),
        ("%C3%BC", "ü", True),
        ("100%", "100%", True),
        ("a%2Bb", "a b", False),
        ("%FF", "\ufffd", False),
    ],
)
def test_filters_may_be_url_encoded(value: str, text: str, matches: bool) -> None:
    assert filtered_by(prefix=value).wants("s3:ObjectCreated:Put", f"{text}/k", START) == matches
    assert filtered_by(suffix=value).wants("s3:ObjectCreated:Put", f"k/{text}", START) == matches
    assert (find_overlap([filtered_by(prefix=value), filtered_by(prefix=text)]) is not None) == matches
    assert (find_overlap([filtered_by(suffix=value), filtered_by(suffix=text)]) is not None) == matches


@given(subscriptions, subscriptions, single_events, keys, moments)
def test_two_that_are_allowed_never_want_the_same(
    one: Subscription, other: Subscription, event: str, key: str, moment: datetime
) -> None:
    if find_overlap([one, other]) is None:
        assert not (one.wants(event, key, moment) and other.wants(event, key, moment))


@given(subscriptions, subscriptions)
def test_two_that_are_refused_want_something_in_common(one: Subscription, other: Subscription) -> None:
    if find_overlap([one, other]) is not None:
        both = START + timedelta(days=1)
        prefix = max(one.prefix or "", other.prefix or "", key=len)
        suffix = max(one.suffix or "", other.suffix or "", key=len)
        events = [event for event in SUPPORTED_EVENTS if not event.endswith("*")]
        assert any(
            one.wants(event, prefix + suffix, both) and other.wants(event, prefix + suffix, both) for event in events
        )


@given(st.lists(subscriptions, max_size=3), st.lists(subscriptions, max_size=3), single_events, keys, moments)
def test_what_both_configurations_want_is_not_lost_between_them(
    former: list[Subscription], fresh: list[Subscription], event: str, key: str, moment: datetime
) -> None:
    timeless = [each for each in fresh if each.wants(event, key, START + timedelta(days=1))]
    told = {each.destination for each in carry_over_start_times(former, fresh) if each.wants(event, key, moment)}
    assert {each.destination for each in former if each.wants(event, key, moment)} & {
        each.destination for each in timeless
    } <= told


@given(st.lists(subscriptions, max_size=3))
def test_it_is_read_as_it_was_written(some: list[Subscription]) -> None:
    assert read_subscriptions(write_subscriptions(some)) == tuple(some)
