"""Runs a change and rolls it back, so that the service's own rules decide whether a confirmation is offered."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack

from django.db import InterfaceError, OperationalError, connections, transaction


def rehearse[Result](change: Callable[[], Result]) -> Result | None:
    """Return the result of `change`, or raise its error. It must have no effect outside Django's databases.

    Return None without running it if a database is unreachable, because revoking access must not depend on both.
    """
    with ExitStack() as stack:
        try:
            for alias in connections:
                stack.enter_context(transaction.atomic(using=alias))
                stack.callback(transaction.set_rollback, True, using=alias)
        except OperationalError, InterfaceError:
            return None
        return change()
