"""Asks a store's node to accept an empty directory in place of the store's failed drive, and waits for its answer.

The request is a lease row that is never acquired. It expires quickly, because a later empty directory at the same path
may be the mount point of a drive that is merely not mounted.
"""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import asdict
from datetime import timedelta
from typing import Final

from django.db.models import QuerySet

from control.models import Store
from control.services.origin import AuditOrigin
from control.services.topology.lost_stores import LostStore, down_nodes, loss_of
from dataplane.errors import Conflict, Unavailable
from dataplane.metadata.models import LeaseRow
from dataplane.metadata.models.fields import ClockTimestamp
from dataplane.shards.store.store_health import FaultReason

WAIT_SECONDS: Final = 20.0
"""The time that a node has to act. It probes its drives every few seconds."""
_POLL_SECONDS: Final = 0.25


def require_replaceable(store: Store) -> LostStore:
    """Return the store's loss. Raises `Conflict` unless its node has found a directory without a store at its path."""
    lost = loss_of(store, down_nodes())
    if lost is None:
        raise Conflict(f"Drive {store.number} is not lost. Take it out, and put an empty one at {store.path} first.")
    if lost.reason != FaultReason.EMPTY:
        raise Conflict(
            f"{lost.text} To replace it, its node must run and find an empty directory at that path, owned by the "
            "node's account. Provide one, wait a few seconds, and choose Replace again."
        )
    return lost


def replace(store: Store, *, origin: AuditOrigin) -> None:
    """Replace the drive of a store in this node's region. Raises `Conflict` if refused, or `Unavailable`."""
    require_replaceable(store)
    expires = ClockTimestamp() + timedelta(seconds=WAIT_SECONDS)
    request = {"holder": origin.actor, "token": 0, "expires": expires, "cursor": {"origin": asdict(origin)}}
    LeaseRow.objects.update_or_create(name=_name(store.number), defaults=request)
    answers = _rows(store.number).filter(cursor__has_key="refusal").values_list("cursor", flat=True)
    deadline = time.monotonic() + WAIT_SECONDS
    try:
        reply = _wait_for(answers.first, deadline)
    finally:
        _rows(store.number).delete()
    if reply is None:
        raise Unavailable(
            f"The node has not confirmed the replacement. If drive {store.number} stays lost, run "
            f"`anvil admin stores replace --path {store.path}` there."
        )
    if reply["refusal"]:
        raise Conflict(f"Drive {store.number} was not replaced: {reply['refusal']}")
    _wait_for(Store.objects.filter(pk=store.pk, fault="").first, deadline)  # The next page should not call it lost.


def requester(number: int) -> AuditOrigin | None:
    """Return who is waiting for the store's drive to be replaced, if anybody is."""
    row = _rows(number).filter(expires__gt=ClockTimestamp(), cursor__has_key="origin").first()
    return None if row is None or row.cursor is None else AuditOrigin(**row.cursor["origin"])


def answer(number: int, refusal: str) -> None:
    """Tell the requester why the drive was not replaced, or "" if it was."""
    _rows(number).update(cursor={"refusal": refusal})


def _wait_for[T](find: Callable[[], T | None], deadline: float) -> T | None:
    while (found := find()) is None and time.monotonic() < deadline:
        time.sleep(_POLL_SECONDS)
    return found


def _rows(number: int) -> QuerySet[LeaseRow]:
    return LeaseRow.objects.filter(name=_name(number))


def _name(number: int) -> str:
    return f"replace/{number}"
