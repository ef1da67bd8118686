"""Waits for the changes that another region has for this one, and gives their buckets turns at pulling them."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from dataplane.errors import DomainError
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.standby import pair_rows
from dataplane.metadata.standby.pair_rows import PairChanged
from dataplane.standby.client import CallFailed
from dataplane.standby.provider import OTHER_ROLE, WAIT_SECONDS
from dataplane.standby.puller import BucketPuller, PullerDependencies
from dataplane.standby.transfers import BucketTransfers
from dataplane.tasks.periodic import log_failure
from dataplane.tasks.waiting import cancel_and_wait

logger = logging.getLogger("dataplane.standby.partner")

_CONCURRENT_BUCKETS: Final = 4
_ANSWER_SECONDS: Final = WAIT_SECONDS + 8.0
_BUSY_SECONDS: Final = 0.1
"""The pause before asking again. The other region names a bucket for as long as its round is running."""
_OTHER_ROLE_SECONDS: Final = 0.5
_FAILED_SECONDS: Final = 3.0
_CHECKS_PER_SECOND: Final = 5
_CHECK_SECONDS: Final = 10.0
"""Standbys without changes get an empty round in turn, which shows whether a side has been restored."""


class PartnerRegion:
    def __init__(self, ports: PullerDependencies, own_names: Sequence[str]) -> None:
        self._ports = ports
        self._own_names = own_names
        self._name = ports.client.region
        self._turns = asyncio.Semaphore(_CONCURRENT_BUCKETS)
        self._running: dict[int, asyncio.Task[None]] = {}
        self._transfers: dict[int, BucketTransfers] = {}
        self._resting: dict[int, float] = {}
        """The time until which each bucket waits after a failure."""
        self._is_answering = False

    async def run(self) -> None:
        """Run until cancelled, and then close the client."""
        checks = asyncio.create_task(self._check_idle_buckets())
        try:
            await self._await_changes()
        finally:
            self._is_answering = False
            await cancel_and_wait(checks, *self._running.values())
            for transfers in list(self._transfers.values()):
                await transfers.close()
            await self._ports.contents.close()
            await self._ports.client.close()

    async def _await_changes(self) -> None:
        recorded_at, is_failing = 0.0, False
        while True:
            now = time.monotonic()
            self._resting = {bucket_id: until for bucket_id, until in self._resting.items() if until > now}
            try:
                async with asyncio.timeout(_ANSWER_SECONDS):
                    answer = await self._ports.client.call("wait", names=self._own_names, skipped=self._long_resting())
                self._is_answering, is_failing = True, False
                for bucket_id in answer["due"]:
                    self._start(bucket_id)
                if time.monotonic() - recorded_at >= 1:
                    recorded_at = time.monotonic()
                    await pair_rows.record_contact(self._ports.pool, self._name, answer["delays"])
            except Exception as error:
                await self._lose_contact(error, is_known=is_failing)
                is_failing = True
            await asyncio.sleep(_OTHER_ROLE_SECONDS if is_failing else _BUSY_SECONDS)

    def _long_resting(self) -> list[int]:
        soon = time.monotonic() + _OTHER_ROLE_SECONDS
        return [bucket_id for bucket_id, until in self._resting.items() if until > soon]

    async def _lose_contact(self, error: Exception, *, is_known: bool) -> None:
        self._is_answering = False
        if isinstance(error, TimeoutError):  # The other calls would wait for much longer.
            self._ports.client.leave()
            await cancel_and_wait(*self._running.values())
        if is_known or (isinstance(error, CallFailed) and error.cause == OTHER_ROLE):
            return
        if isinstance(error, CallFailed | TimeoutError):
            reason = str(error) or f"no answer within {_ANSWER_SECONDS:g} s"
            logger.warning(
                "The other region of a standby does not answer", extra={"region": self._name, "reason": reason}
            )
        else:
            log_failure(logger, "Cannot follow the other region of a standby", error, region=self._name)

    async def _check_idle_buckets(self) -> None:
        pool, after, restart_at = self._ports.pool, 0, 0.0
        while True:
            await asyncio.sleep(1)
            if not self._is_answering:
                continue
            with suppress(DomainError):  # The other loop reports an outage.
                due = list(await pair_rows.unsettled(pool, self._name))
                if after or time.monotonic() >= restart_at:
                    restart_at = restart_at if after else time.monotonic() + _CHECK_SECONDS
                    page = await pair_rows.following(pool, self._name, after, _CHECKS_PER_SECOND)
                    due, after = [*due, *page], page[-1] if len(page) == _CHECKS_PER_SECOND else 0
                for bucket_id in due:
                    self._start(bucket_id)

    def _start(self, bucket_id: int) -> None:
        if (
            self._is_answering
            and bucket_id not in self._running
            and self._resting.get(bucket_id, 0) <= time.monotonic()
        ):
            self._running[bucket_id] = asyncio.create_task(self._pull(bucket_id))
            self._running[bucket_id].add_done_callback(partial(self._end_turn, bucket_id))

    def _end_turn(self, bucket_id: int, _task: asyncio.Task[None]) -> None:
        del self._running[bucket_id]
        if (transfers := self._transfers.get(bucket_id)) is not None and transfers.is_idle:
            del self._transfers[bucket_id]
        elif transfers is not None and transfers.ended:
            self._start(bucket_id)

    async def _pull(self, bucket_id: int) -> None:
        if bucket_id not in self._transfers:
            self._transfers[bucket_id] = BucketTransfers(self._ports.contents, partial(self._start, bucket_id))
        transfers, rest_seconds = self._transfers[bucket_id], _OTHER_ROLE_SECONDS
        try:
            async with self._turns:
                if await BucketPuller(self._ports, bucket_id, transfers).run():
                    return
        except PairChanged:
            pass
        except Exception as error:
            if not (isinstance(error, CallFailed) and error.cause == OTHER_ROLE):
                rest_seconds = _FAILED_SECONDS
                await self._report(bucket_id, error)
        self._resting[bucket_id] = time.monotonic() + rest_seconds

    async def _report(self, bucket_id: int, error: Exception) -> None:
        is_expected = isinstance(error, CallFailed | DomainError)
        problem = str(error) if is_expected else f"{type(error).__name__}. See the log."

        async def record(connection: Connection) -> bool:
            pair = await pair_rows.read_pair(connection, bucket_id)
            return pair is not None and await pair_rows.record(connection, pair, problem=problem) != pair

        with suppress(DomainError, PairChanged):
            if not await self._ports.pool.transaction(record, what="a standby"):
                return
        extra = {"bucket": bucket_id, "region": self._name, "reason": problem}
        logger.warning("A standby cannot follow", exc_info=None if is_expected else error, extra=extra)
