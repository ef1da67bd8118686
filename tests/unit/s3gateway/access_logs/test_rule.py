"""Where logs go to: keys that somebody can read and delete."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from dataplane.contracts.buckets import BucketRecord
from s3gateway.settings import MAX_KEY_BYTES
from s3gateway.shapes.rules.logging_rule import KeyFormat, LoggingRule, has_valid_keys, object_key

MOMENT = datetime(2026, 2, 6, 0, 0, 38, tzinfo=UTC)
SOURCE = BucketRecord(1, "photos", 1, "acme", "eu", MOMENT)


@pytest.mark.parametrize("key_format", KeyFormat)
def test_the_longest_prefix(key_format: KeyFormat) -> None:
    bare = LoggingRule("logs", "", key_format).destination(SOURCE, MOMENT)
    left = MAX_KEY_BYTES - len(object_key(bare, MOMENT, "0" * 16))
    for prefix, fits in (("x" * left, True), ("x" * (left + 1), False), ("ü" * (left // 2 + 1), False)):
        destination = LoggingRule("logs", prefix, key_format).destination(SOURCE, MOMENT)
        assert has_valid_keys(destination) is fits
        assert (len(object_key(destination, MOMENT, "0" * 16).encode()) <= MAX_KEY_BYTES) is fits


def test_the_reserved_prefix() -> None:
    assert not has_valid_keys(LoggingRule("logs", "_anvil/").destination(SOURCE, MOMENT))
    assert has_valid_keys(LoggingRule("logs", "_anvil-logs/").destination(SOURCE, MOMENT))
