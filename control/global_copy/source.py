"""Selects whether the running code may be given the copy in place of the global database."""

from __future__ import annotations

import enum
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

from django.db import OperationalError

from dataplane.errors import RegionCutOff


class CutOff(OperationalError):
    """The copy cannot stand in for the global database. This is an outage to Django, and `refusal` to a client."""

    def __init__(self, *, has_expired: bool = False) -> None:
        self.refusal = self.__cause__ = RegionCutOff(has_expired=has_expired)
        super().__init__(str(self.refusal))


class Source(enum.Enum):
    ANY = enum.auto()
    ORIGINAL = enum.auto()
    """The global database, or `CutOff` while the region is cut off."""
    TRIAL = enum.auto()
    """The global database, also while the region counts as cut off."""


current_source: Final[ContextVar[Source]] = ContextVar("current_source", default=Source.ANY)


@contextmanager
def using(source: Source) -> Iterator[None]:
    """Apply `source` to the connections that Django opens within the block."""
    token = current_source.set(source)
    try:
        yield
    finally:
        current_source.reset(token)
