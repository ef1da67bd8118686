"""Identifies on whose behalf the current task runs, so that every queue on its way can be fair."""

from __future__ import annotations

from collections.abc import Hashable
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Final

type Flow = tuple[Hashable, Hashable, Hashable]
"""A tenant, one of its apps, and a kind of request. Requests of one flow are served in order."""

SHARED_FLOW: Final[Flow] = (None, None, None)
"""The flow of batches, background jobs and requests whose caller is unknown."""


@dataclass(eq=False, slots=True)
class Requester:
    """The scheduling state of one request, which its subtasks share."""

    flow: Flow = SHARED_FLOW
    is_costly: bool = False
    connections: int = 0
    """The number of database connections that a costly request holds."""


NO_REQUESTER: Final = Requester()
current_requester: ContextVar[Requester] = ContextVar("current_requester", default=NO_REQUESTER)
