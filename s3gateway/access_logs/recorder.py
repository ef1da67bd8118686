"""Records a worker's requests to buckets that have access logging enabled.

Completed requests are buffered for a fraction of a second and written in one statement. If a bucket logs in journal
mode, each change is written before its response is sent.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import lru_cache
from typing import TYPE_CHECKING, Final, Protocol

from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.log_lines import LogBatch, LogDestination, LogSource
from dataplane.errors import DomainError, StorageFull
from dataplane.ports import Directory
from dataplane.telemetry import metrics
from s3gateway.access_logs.lines import (
    LoggedRequest,
    Subrequest,
    SubrequestKind,
    change_lines,
    entry_change_lines,
    is_change,
    request_lines,
)
from s3gateway.error_map import to_s3_error
from s3gateway.shapes.rules.logging_rule import LoggingRule, has_valid_keys, read_rule

if TYPE_CHECKING:
    from s3gateway.access_logs.delivery import LogDelivery
    from s3gateway.accounting import RequestOutcome
    from s3gateway.authorization.context import RequestContext
    from s3gateway.http.response import Response
    from s3gateway.settings import GatewaySettings

logger = logging.getLogger("s3gateway.access_logs.recorder")

BATCH_SECONDS: Final = 0.2
MAX_BUFFERED_LINES: Final = 5_000
"""The maximum number of lines buffered per process, which take tens of megabytes. Excess lines are counted as lost."""


class AccessLogStore(Protocol):
    async def add(self, waiting: Sequence[LogBatch]) -> None: ...


async def rule_of(directory: Directory, bucket: BucketRecord) -> LoggingRule | None:
    """Return the bucket's logging rule, or None if it has no usable one. Directory errors propagate."""
    text = await directory.document(bucket, DocumentKind.LOGGING)
    try:
        rule = None if text is None else read_rule(text)
    except TypeError, ValueError:
        logger.error("Cannot read an access log configuration", extra={"bucket": bucket.name})
        return None
    if rule is not None and not has_valid_keys(rule.destination(bucket, datetime.now(UTC))):
        _report_invalid_prefix(bucket.name, rule.prefix)
        return None
    return rule


@lru_cache(maxsize=256)
def _report_invalid_prefix(bucket: str, prefix: str) -> None:
    """Log an unusable prefix once rather than for every request. PutBucketLogging now rejects such prefixes."""
    logger.error(
        "Bucket is not logged: the keys of its logs would be too long or reserved. Set a shorter TargetPrefix",
        extra={"bucket": bucket, "prefix_bytes": len(prefix.encode())},
    )


async def _wait_for_buffers() -> None:
    """Give all workers time to write their buffers."""
    await asyncio.sleep(2 * BATCH_SECONDS)


class AccessLogRecorder:
    """A worker's access log buffer.

    Use it from a single event loop, and close it before closing its row store and directory.
    """

    def __init__(
        self,
        rows: AccessLogStore,
        directory: Directory,
        delivery: LogDelivery,
        settings: GatewaySettings,
        *,
        roll_seconds: int,
        is_database_full: Callable[[], Awaitable[bool]] | None = None,
    ) -> None:
        """Create the recorder. `roll_seconds` is how long lines accumulate if the bucket's rule does not set a time."""
        self._rows = rows
        self._is_database_full = is_database_full
        self._directory = directory
        self.delivery = delivery
        self._settings = settings
        self.roll_seconds = roll_seconds
        self._waiting: list[LoggedRequest] = []
        self._buffered_lines = 0
        self._writer_task: asyncio.Task[None] | None = None

    def note(self, context: RequestContext, outcome: RequestOutcome, received_bytes: int) -> None:
        """Buffer a completed request.

        This returns early unless the bucket has a logging rule or the request is a copy.
        """
        bucket = context.bucket
        if bucket is None:  # The request was rejected before the bucket lookup, usually because of its signature.
            bucket = self._directory.cached_bucket(context.bucket_name) if context.bucket_name else None
        if bucket is None or (DocumentKind.LOGGING not in bucket.documents and context.copied is None):
            return
        total = time.monotonic() - outcome.started_at
        first_byte = outcome.first_byte_at - outcome.started_at if outcome.first_byte_at else None
        logged = replace(
            self._build_record(bucket, context, received_bytes),
            moment=datetime.now(UTC) - timedelta(seconds=total),
            status=outcome.code,
            error_code=outcome.error_code,
            reply_headers=outcome.reply_headers,
            sent=outcome.sent_bytes,
            total_milliseconds=round(total * 1000),
            first_byte_milliseconds=None if first_byte is None else round(first_byte * 1000),
        )
        if DocumentKind.LOGGING in bucket.documents and bucket.region == self._settings.region:
            self._take(logged)
        if context.copied is not None and outcome.code == "200":
            self._take(replace(logged, bucket=context.copied.bucket, copied=context.copied))

    async def note_subrequests(
        self, context: RequestContext, bucket: BucketRecord, subrequests: Sequence[Subrequest]
    ) -> None:
        """Log the subrequests of a request that is still running. Raises S3Error as `write_change` does.

        A subrequest reads or writes an object that the URL does not name. One request can have more subrequests than
        the buffer holds, so it waits for the buffer to be written.
        """
        if not subrequests:
            return
        logged = replace(self._build_record(bucket, context, 0), subrequests=tuple(subrequests))
        if self._buffered_lines + logged.line_count > MAX_BUFFERED_LINES // 2:
            await self._write()
        self._take(logged)
        entries = [each for each in subrequests if each.kind is SubrequestKind.ARCHIVE_ENTRY]
        if entries:
            context.logged_entries = True
            await self._write_entries(logged, entries)

    async def _write_entries(self, logged: LoggedRequest, entries: Sequence[Subrequest]) -> None:
        """Log the archive entries that were stored as objects, if the bucket's access log is in journal mode."""
        try:
            rule = await rule_of(self._directory, logged.bucket)
            if rule is None or not rule.journal:
                return
            stored = [each for each in entries if not each.error_code and rule.key_filter.matches(each.key)]
            if stored:
                await self._rows.add([self._lines(rule, logged, entry_change_lines(logged, stored))])
        except DomainError as error:
            raise to_s3_error(error) from error

    def _take(self, logged: LoggedRequest) -> None:
        if self._buffered_lines + logged.line_count > MAX_BUFFERED_LINES:
            metrics.ACCESS_LOG_LINES.labels("lost").inc(logged.line_count)
            return
        self._waiting.append(logged)
        self._buffered_lines += logged.line_count
        if self._writer_task is None:
            self._writer_task = asyncio.create_task(self._write_loop(), name="access-logs")

    async def write_change(self, context: RequestContext, response: Response, received_bytes: int) -> None:
        """Record a change before its response is sent, if the bucket logs in journal mode.

        Raises `S3Error` if the record cannot be written. As with any 503, the client does not know the outcome and
        retries.
        """
        bucket = context.bucket
        if bucket is None or DocumentKind.LOGGING not in bucket.documents or not is_change(context.operation):
            return
        try:
            rule = await rule_of(self._directory, bucket)
            if rule is None or not rule.journal or response.status >= 300 or context.logged_entries:
                return
            logged = replace(self._build_record(bucket, context, received_bytes), reply_headers=response.headers)
            changed = [*([(context.key, None)] if context.key else ()), *context.deleted]
            matching = [each for each in changed if rule.key_filter.matches(each[0])]
            if matching:
                await self._rows.add([self._lines(rule, logged, change_lines(logged, matching))])
        except DomainError as error:
            raise to_s3_error(error) from error

    def _build_record(self, bucket: BucketRecord, context: RequestContext, received_bytes: int) -> LoggedRequest:
        """Build a log record from the details that are known before the response."""
        return LoggedRequest(
            bucket=bucket,
            moment=datetime.now(UTC),
            request=context.request,
            request_id=context.request_id,
            host_id=self._settings.host_id,
            operation=context.operation,
            key=context.key,
            principal=context.principal,
            received=received_bytes,
            is_website=context.for_browser,
            by_acl=context.by_acl,
            name=context.logged_as,
            deleted=context.deleted,
        )

    async def flush(self, bucket: BucketRecord, rule: LoggingRule, *, even_empty: bool) -> str | None:
        """Deliver the bucket's pending log lines. Return the log object's key, or None if none was created.

        Raises `LogTargetError` or any error from storing the object.
        """
        await self._write()
        await _wait_for_buffers()
        destination = rule.destination(bucket, datetime.now(UTC))
        source = LogSource(bucket.name, bucket.tenant_name)
        return await self.delivery.deliver(destination, even_for=source if even_empty else None)

    async def forget(self, target_bucket: str) -> None:
        """Discard the lines for a deleted bucket, so that a new bucket with its name does not receive them.

        Workers may still buffer some. To keep other deletions quick, only a bucket with saved lines waits for those.
        """
        if await self.delivery.forget(target_bucket):
            await _wait_for_buffers()
            if await self._directory.bucket(target_bucket) is None:  # Otherwise, some lines belong to the new bucket.
                await self.delivery.forget(target_bucket)

    async def close(self) -> None:
        """Stop the background task and write the buffered lines."""
        if self._writer_task is not None:
            self._writer_task.cancel()
            with suppress(asyncio.CancelledError):
                await self._writer_task
        await self._write()

    async def _write_loop(self) -> None:
        try:
            while self._waiting:
                await asyncio.sleep(BATCH_SECONDS)
                await self._write()
        finally:
            self._writer_task = None

    async def _write(self) -> None:
        """Write the buffered lines. On failure they are counted as lost, and requests are not affected."""
        logged, self._waiting = self._waiting, []
        lines, self._buffered_lines = self._buffered_lines, 0
        if not logged:
            return
        try:
            if self._is_database_full is not None and await self._is_database_full():
                raise StorageFull(1)
            batches = await self._format_batches(logged)
            if batches:
                await self._rows.add(batches)
            metrics.ACCESS_LOG_LINES.labels("written").inc(lines)
        except asyncio.CancelledError:  # A request that is cancelled must not take the lines of others with it.
            for each in logged:
                self._take(each)
            raise
        except DomainError as error:
            metrics.ACCESS_LOG_LINES.labels("lost").inc(lines)
            logger.warning("Access log lines lost", extra={"lines": lines, "reason": str(error)})

    async def _format_batches(self, logged: Sequence[LoggedRequest]) -> list[LogBatch]:
        """Format the requests as one batch of lines per bucket and destination."""
        texts: dict[tuple[str, LogDestination], list[str]] = {}
        firsts: dict[tuple[str, LogDestination], tuple[LoggingRule, LoggedRequest]] = {}
        for each in logged:
            rule = await rule_of(self._directory, each.bucket)
            if rule is None or rule.journal:
                continue
            batch_key = each.bucket.name, rule.destination(each.bucket, each.moment)
            firsts.setdefault(batch_key, (rule, each))
            texts.setdefault(batch_key, []).append(request_lines(each, self._settings.trusted_proxies))
        return [self._lines(*firsts[batch_key], "".join(lines)) for batch_key, lines in texts.items()]

    def _lines(self, rule: LoggingRule, logged: LoggedRequest, text: str) -> LogBatch:
        bucket = logged.bucket
        roll_seconds = self.roll_seconds if rule.roll_seconds is None else rule.roll_seconds
        source = LogSource(bucket.name, bucket.tenant_name)
        return LogBatch(rule.destination(bucket, logged.moment), source, roll_seconds, text)
