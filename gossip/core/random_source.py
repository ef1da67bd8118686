"""The random generator interface of the protocol core. `random.Random` implements it, and tests pass a seeded one."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Protocol, TypeVar

T = TypeVar("T")


class RandomSource(Protocol):
    def random(self) -> float: ...

    def getrandbits(self, k: int, /) -> int: ...

    def shuffle(self, x: Any) -> None: ...

    def sample(self, population: Sequence[T], k: int) -> list[T]: ...
