"""Replays the corpus within its limits of time and memory, and runs a short search from it.

`make fuzz` searches for longer, guided by coverage.
"""

from __future__ import annotations

import time

import pytest

from tests.fuzz import corpus
from tests.fuzz.mutation import Mutator
from tests.fuzz.registry import TARGETS
from tests.fuzz.source import Source, cuts
from tests.fuzz.target import MAX_INPUT_BYTES, Target, TooLarge, TooSlow, check_memory, check_time

SEARCH_SECONDS = 0.5


def test_every_corpus_file_has_a_target() -> None:
    assert {path.stem for path in corpus.DIRECTORY.iterdir()} <= TARGETS.keys()


@pytest.mark.parametrize("target", TARGETS.values(), ids=list(TARGETS))
def test_the_corpus_breaks_no_parser(target: Target) -> None:
    for data in [*target.seeds(), *corpus.load(target.name)]:
        check_time(target, data)
        check_memory(target, data)


@pytest.mark.parametrize("target", TARGETS.values(), ids=list(TARGETS))
def test_mutations_of_the_corpus_break_no_parser(target: Target, seed: str) -> None:
    mutator = Mutator(seed, target.words, [*target.seeds(), *corpus.load(target.name)], MAX_INPUT_BYTES)
    stop_at = time.monotonic() + SEARCH_SECONDS
    while time.monotonic() < stop_at:
        data = mutator.next()
        try:
            check_time(target, data)
        except Exception as error:
            raise AssertionError(
                f"{target.name} fails for {data!r}; add it to {corpus.path_of(target.name)}"
            ) from error


def _busy(data: bytes) -> None:
    stop_at = time.process_time() + len(data) / 100
    while time.process_time() < stop_at:
        sum(range(1000))


def test_inputs_that_exceed_the_limits_are_reported() -> None:
    slow = Target("slow", _busy, list, seconds=0.05)
    check_time(slow, b"")
    with pytest.raises(TooSlow):
        check_time(slow, bytes(20))
    large = Target("large", lambda data: [bytes(1 << 20) for _ in data], list)
    check_memory(large, b"1")
    with pytest.raises(TooLarge):
        check_memory(large, bytes(40))


def test_the_same_seed_makes_the_same_inputs() -> None:
    one, same, other = (Mutator(seed, [b"word"], [b"hello", b"12"], 64) for seed in (1, 1, 2))
    inputs = [one.next() for _ in range(50)]
    assert [same.next() for _ in range(50)] == inputs
    assert [other.next() for _ in range(50)] != inputs
    assert max(map(len, inputs)) <= 64


def test_fuzz_input_is_split_as_documented() -> None:
    source = Source(b"\x01\x00\x05line\nrest")
    assert (source.flag(), source.integer(2), source.line(), source.left) == (True, 5, b"line", 4)
    assert (source.take(2), source.rest(), source.byte(), source.left) == (b"re", b"st", 0, 0)
    assert cuts(b"abcdef", b"\x02\x01\x00\x09") == [b"ab", b"c", b"def"]
    assert cuts(b"", b"\x01") == [b""]
