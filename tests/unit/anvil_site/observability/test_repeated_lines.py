"""A lasting state is logged a few times, and different events are all logged."""

from __future__ import annotations

import logging
from collections.abc import Iterator
from logging.handlers import BufferingHandler
from uuid import uuid4

import pytest

from anvil_site.observability.repeated_lines import RepeatFilter


class Log:
    def __init__(self) -> None:
        self.now = 0.0
        self.handler = BufferingHandler(1 << 20)
        self.handler.addFilter(RepeatFilter(lambda: self.now))
        self.logger = logging.Logger("tested")  # noqa: LOG001
        self.logger.addHandler(self.handler)

    def read_fails(self, store: int, level: int = logging.WARNING) -> None:
        blob = uuid4().hex
        self.logger.log(level, "Shard read failed", extra={"blob": blob, "reason": f"store {store} lacks {blob}"})


@pytest.fixture
def log() -> Iterator[Log]:
    yield (made := Log())
    made.handler.close()


def test_a_day_with_a_missing_drive_takes_few_lines_and_all_are_counted(log: Log) -> None:
    for second in range(0, 86_400, 5):
        log.now = second
        log.read_fails(1)
    log.now += 61
    log.read_fails(1)
    lines = log.handler.buffer
    assert len(lines) < 35
    assert sum(1 + getattr(line, "repeats", 0) for line in lines) == 86_400 // 5 + 1


def test_another_drive_and_each_error_about_an_object_are_news(log: Log) -> None:
    for _ in range(50):
        log.read_fails(1)
    log.read_fails(2)
    assert len(log.handler.buffer) == 4
    for _ in range(50):
        log.read_fails(1, logging.ERROR)
    assert len(log.handler.buffer) == 54


def test_lines_that_all_differ_are_limited_too(log: Log) -> None:
    for store in range(10_000):
        log.read_fails(store)
    log.now = 60
    log.read_fails(-1)
    assert len(log.handler.buffer) == 101
    assert vars(log.handler.buffer[-1])["repeats"] == 9_900
