"""Tests the delays between the client's retries."""

from __future__ import annotations

import random

import pytest

from anvil.s3.errors import S3ResponseError
from anvil.s3.retries import retry_delay


@pytest.mark.parametrize(
    ("error", "expected"),
    [(ConnectionResetError(), [0.05, 0.1, 0.2, 20, 20]), (S3ResponseError(503, "SlowDown", ""), [1, 2, 4, 20, 20])],
)
def test_delays_double_up_to_the_maximum_without_overflow(
    error: Exception, expected: list[float], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(random, "random", lambda: 1.0)
    assert [retry_delay(error, attempt, 10**7) for attempt in (1, 2, 3, 10, 10**6)] == expected
