"""Writes buffered access log lines to objects in the target bucket, when they are due or on request.

Delivery is at least once. If a process dies between storing an object and deleting its lines, they are delivered again.
"""

from __future__ import annotations

import logging
import os
from collections.abc import Awaitable, Callable, Iterable
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.log_lines import LogDestination, LogSource
from dataplane.contracts.standby import BucketSwitching
from dataplane.errors import BadInput, VaultUnavailable
from dataplane.ports import Directory
from dataplane.telemetry import metrics
from s3gateway.access_logs.permission import SERVICE, may_receive_logs
from s3gateway.authorization.policies import load_bucket_rules
from s3gateway.shapes.rules.logging_rule import UNIQUE_CHARACTERS, has_valid_keys, object_key

if TYPE_CHECKING:
    from dataplane.metadata.journal.access_log_rows import AccessLogRows

logger = logging.getLogger("s3gateway.access_logs.delivery")

BATCH_SIZE: Final = 5_000
"""The maximum number of rows in one log object, which limits it to tens of megabytes.

Remaining rows go into another object immediately.
"""
MAX_WAIT_SECONDS: Final = 7 * 86_400.0
"""How long lines stay in the database while their target cannot store them."""

PutLog = Callable[[BucketRecord, str, bytes], Awaitable[None]]
"""A function that stores a log object in the same way as PutObject."""


class LogTargetError(Exception):
    """The target bucket does not exist or does not accept logs from any of the sources."""


class LogDelivery:
    def __init__(self, rows: AccessLogRows, directory: Directory, put: PutLog, *, region: str) -> None:
        self._rows = rows
        self._directory = directory
        self._put = put
        self._region = region

    async def is_due(self) -> bool:
        return bool(await self._rows.due(limit=1))

    async def deliver_due(self) -> None:
        """Deliver the lines of all destinations whose roll time has passed."""
        while destinations := await self._rows.due(limit=BATCH_SIZE):
            for destination in destinations:
                try:
                    await self.deliver(destination)
                except LogTargetError as error:
                    logger.warning("Access logs dropped", extra={"reason": str(error)})
                except (BadInput, BucketSwitching, VaultUnavailable) as error:  # Such as an unusable default key.
                    expired = await self._rows.expire(destination.target_bucket, MAX_WAIT_SECONDS)
                    message = "Access logs dropped" if expired else "Access logs wait for their target bucket"
                    logger.warning(message, extra={"bucket": destination.target_bucket, "reason": str(error)})

    async def deliver(self, destination: LogDestination, *, even_for: LogSource | None = None) -> str | None:
        """Deliver a destination's pending lines. Return the key of the last object created, or None if there was none.

        If `even_for` is given, the target must accept logs from that particular source, and an empty object is created
        when no lines are pending. Raises `LogTargetError` or any error from storing the object.
        """
        key = None
        if even_for is not None and not (await self._resolve_target(destination, {even_for}))[1]:
            raise _target_error(destination, {even_for})
        while batch := await self._rows.take(destination, limit=BATCH_SIZE):
            sources = {each.source for each in batch}
            if (named := await self._directory.bucket(destination.target_bucket)) and named.region != self._region:
                raise BucketSwitching  # It may come after its source.
            target, accepted = await self._resolve_target(destination, sources)
            text = "".join(each.text for each in batch if each.source in accepted)
            if accepted and target is not None:
                key = await self._store(target, destination, text)
            else:
                metrics.ACCESS_LOG_OBJECTS.labels("gone" if target is None else "refused").inc()
            await self._rows.delete([each.id for each in batch])
            if not accepted:
                raise _target_error(destination, sources)
        if key is None and even_for is not None:
            target, accepted = await self._resolve_target(destination, {even_for})
            if target is None or not accepted:
                raise _target_error(destination, {even_for})
            key = await self._store(target, destination, "")
        return key

    async def forget(self, target_bucket: str) -> bool:
        """Discard the saved lines for a target bucket, and return whether there were any."""
        return await self._rows.forget(target_bucket) > 0

    async def _resolve_target(
        self, destination: LogDestination, sources: Iterable[LogSource]
    ) -> tuple[BucketRecord | None, set[LogSource]]:
        """Return the target bucket and the sources from which it accepts logs.

        The bucket is None if it does not exist in this region, or if the logs would have invalid keys and so could not
        be deleted.
        """
        target = await self._directory.bucket(destination.target_bucket)
        if target is None or target.region != self._region or not has_valid_keys(destination):
            return None, set()
        rules, owner = await load_bucket_rules(self._directory, target), target.tenant_name
        allowed = [source for source in sources if may_receive_logs(rules, owner, destination, source)]
        return target, {
            source for source in allowed if source.owner == owner or await self._is_chosen_target(source, target)
        }

    async def _is_chosen_target(self, source: LogSource, target: BucketRecord) -> bool:
        """Return whether the source's owner chose this bucket of another tenant, not an earlier one with its name."""
        bucket = await self._directory.bucket(source.bucket)
        if bucket is None or bucket.tenant_name != source.owner:
            return False
        return await self._directory.read_document(bucket, DocumentKind.LOGGING_TARGET, str(target.id)) is not None

    async def _store(self, target: BucketRecord, destination: LogDestination, text: str) -> str:
        now = datetime.now(UTC)
        key = object_key(destination, now, _unique_suffix(now))
        await self._put(target, key, text.encode())
        metrics.ACCESS_LOG_OBJECTS.labels("delivered").inc()
        return key


def _unique_suffix(now: datetime) -> str:
    """Return a unique key suffix. It starts with the microsecond, so logs from the same second sort in order."""
    return f"{now.microsecond:05X}{os.urandom(6).hex().upper()}"[:UNIQUE_CHARACTERS]


def _target_error(destination: LogDestination, sources: Iterable[LogSource]) -> LogTargetError:
    names = ", ".join(sorted(source.bucket for source in sources))
    return LogTargetError(
        f"Logging bucket '{destination.target_bucket}' does not exist here, or neither its ACL nor its policy allows "
        f"{SERVICE} to put logs of {names} below '{destination.prefix}', or another tenant has created it since the "
        "logging configuration was put."
    )
