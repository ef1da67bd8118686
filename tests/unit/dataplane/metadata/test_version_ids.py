"""Ids sort by their time, tell it, and are not to be guessed."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import hypothesis.strategies as st
import pytest
from hypothesis import given

from dataplane.metadata.records.version_ids import ID_LENGTH, id_timestamp, new_id

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MOMENTS = st.integers(0, 2**55 - 1).map(lambda microseconds: EPOCH + timedelta(microseconds=microseconds))


@given(MOMENTS, MOMENTS)
def test_ids_sort_by_timestamp(first: datetime, second: datetime) -> None:
    if first != second:
        assert (new_id(first) < new_id(second)) == (first < second)


@given(MOMENTS)
def test_an_id_encodes_its_timestamp(moment: datetime) -> None:
    identifier = new_id(moment)
    assert id_timestamp(identifier) == moment
    assert len(identifier) == ID_LENGTH
    assert set(identifier) <= set("0123456789abcdefghijklmnopqrstuv")


def test_ids_with_the_same_timestamp_are_unique() -> None:
    moment = datetime(2026, 11, 20, tzinfo=UTC)
    assert len({new_id(moment) for _ in range(1000)}) == 1000


@pytest.mark.parametrize("text", ["", "null", "x" * 32, "A" * 32, "0" * 31, "é" * 32])
def test_an_invalid_id_has_no_timestamp(text: str) -> None:
    assert id_timestamp(text) is None
