"""Configures logging to stderr: one event per line, as JSON or text, with the request id and without secrets.

Other packages log through the standard library with `extra=` fields, and only this module defines the format. Lines
pass through a bounded queue, so a slow reader never blocks the process. When the queue is full, lines are dropped and
counted.
"""

from __future__ import annotations

import logging
import os
import queue
import re
import sys
import threading
from collections.abc import Mapping, MutableMapping, Sequence
from contextvars import ContextVar
from datetime import datetime
from pathlib import Path
from typing import Any, TextIO

from anvil_site.observability.log_files import LogFile
from anvil_site.observability.repeated_lines import RepeatFilter
from dataplane.contracts.log_lines import FAILURE_LOGGER

if "rich" not in sys.modules:
    # If rich is installed, structlog imports it for tracebacks that a node never uses, which costs 5% of startup time.
    sys.modules["rich"] = None  # type: ignore[assignment]
    import structlog

    del sys.modules["rich"]
else:
    import structlog

ACCESS_LOGGER = "anvil.access"
QUEUE_LIMIT_LINES = 10_000
_FLUSH_SECONDS = 2.0
_OWN_LOGGERS = ("anvil", "anvil_durability", "anvil_http", "anvil_site", "control", "dataplane", "gossip", "s3gateway")

request_id: ContextVar[str] = ContextVar("request_id", default="")
"""The id of the current request, which the entry points set and every log line includes."""

_request_ids: list[ContextVar[str]] = [request_id]


def register_request_id_var(variable: ContextVar[str]) -> None:
    """Register another context variable from which to read the request id."""
    if variable not in _request_ids:
        _request_ids.append(variable)


_SECRET_NAME = re.compile(
    r"secret|passw|token|authorization|signature|credential$|cookie|private_key|encryption_key", re.IGNORECASE
)
# These match URL passwords, the credentials of presigned URLs, and Authorization header values.
_SECRET_PATTERNS = (
    (re.compile(r"(\w+://[^/\s:@]*):[^/\s@]+@"), r"\1:[redacted]@"),
    (re.compile(r"(?i)((?:\b|x-amz-)signature=|x-amz-(?:security-token|credential)=)[^&\s\"']+"), r"\1[redacted]"),
    (re.compile(r"(?i)\b(bearer|basic|token|aws4-hmac-sha256)\s+[^\s\"']{8,}"), r"\1 [redacted]"),
)
_REDACTED = "[redacted]"

EventDict = MutableMapping[str, Any]


class BoundedQueueHandler(logging.Handler):
    """A log handler that formats in the caller's thread and writes in a background thread.

    It drops and counts lines when its queue is full.
    """

    def __init__(self, stream: TextIO | LogFile, limit_lines: int = QUEUE_LIMIT_LINES) -> None:
        super().__init__()
        self._stream = stream
        self._lines: queue.Queue[str | None] = queue.Queue(limit_lines)
        self.dropped_lines = 0
        self._thread = threading.Thread(target=self._write_all, name="log-writer", daemon=True)
        self._thread.start()

    def emit(self, record: logging.LogRecord) -> None:
        try:
            self._lines.put_nowait(self.format(record))
        except queue.Full:
            self.dropped_lines += 1
        except Exception:  # A formatting error must not fail a request.
            self.handleError(record)

    def close(self) -> None:
        """Flush the queued lines, with a timeout, and close the handler."""
        try:
            self._lines.put(None, timeout=_FLUSH_SECONDS)
        except queue.Full:
            pass
        else:
            if self._thread.is_alive():  # `logging` also closes a handler whose thread could not start.
                self._thread.join(_FLUSH_SECONDS)
        super().close()

    def _write_all(self) -> None:
        while (line := self._lines.get()) is not None:
            try:
                self._stream.write(f"{line}\n")  # A single write keeps lines from different processes apart.
                self._stream.flush()
            except OSError, ValueError:
                # The reader is gone and the error cannot be reported, so keep draining the queue.
                continue


def configure(
    level: str,
    *,
    process: str,
    access_log: bool = False,
    form: str = "auto",
    stream: TextIO | None = None,
    folder: Path | None = None,
) -> None:
    """Configure the root logger, replacing any earlier configuration.

    `process` is the process name included in every line. `access_log` enables a line for each request. `form` is a
    value of LOG_FORMAT. If `folder` is given, all lines except the access log are also written there for the console.
    """
    stream = stream or sys.stderr
    handler = BoundedQueueHandler(stream)
    as_text = form == "text" or (form == "auto" and stream.isatty())
    handler.setFormatter(_formatter(process, _TEXT if as_text else _JSON))
    root, failures = logging.getLogger(), logging.getLogger(FAILURE_LOGGER)
    for logger in (root, failures):
        for old in logger.handlers[:]:
            logger.removeHandler(old)
            old.close()
    failures.propagate = False  # These lines only go to the database, whatever the log level.
    failures.setLevel(logging.INFO)
    handler.addFilter(RepeatFilter())
    root.addHandler(handler)
    if folder is not None:
        copy = BoundedQueueHandler(LogFile(folder / f"{process}.jsonl"))
        copy.setFormatter(_formatter(process, _JSON))
        copy.addFilter(lambda record: record.name != ACCESS_LOGGER)
        copy.addFilter(RepeatFilter())
        root.addHandler(copy)
        spool = BoundedQueueHandler(LogFile(folder / f"{process}-failures.jsonl"))
        spool.setFormatter(copy.formatter)
        failures.addHandler(spool)
    set_level(level, access_log=access_log)
    logging.captureWarnings(capture=True)
    # Silence verbose libraries. Anvil logs the relevant events itself.
    for name in ("uvicorn.error", "asyncio", "psycopg.pool"):
        logging.getLogger(name).setLevel(logging.WARNING)
    for name in ("uvicorn.access", "django.request", "quic", "zeroconf"):
        logging.getLogger(name).setLevel(logging.ERROR)


def set_level(level: str, *, access_log: bool = False) -> None:
    """Set the minimum severity. Libraries never log at debug level, where they dump headers and template variables."""
    is_debug = level.lower() == "debug"
    logging.getLogger().setLevel(logging.INFO if is_debug else level.upper())
    for name in _OWN_LOGGERS:
        logging.getLogger(name).setLevel(logging.DEBUG if is_debug else logging.NOTSET)
    # The gateway checks this logger's level before it builds a line, so a disabled access log costs nothing.
    logging.getLogger(ACCESS_LOGGER).setLevel(logging.INFO if access_log else logging.WARNING)


def redact(_: Any, __: str, event: EventDict) -> EventDict:
    """Remove secrets from the fields and message of an event. This is a structlog processor."""
    return {name: _redact_value(name, value) for name, value in event.items()}


def _redact_value(name: str, value: Any) -> Any:
    if isinstance(value, str):
        if _SECRET_NAME.search(name):
            return _REDACTED
        return redact_secrets(value)
    if isinstance(value, Mapping):
        return {key: _redact_value(str(key), entry) for key, entry in value.items()}
    if isinstance(value, bytes | bytearray | memoryview):
        return f"[{len(value)} bytes]"
    if isinstance(value, list | tuple):
        return [_redact_value(name, entry) for entry in value]
    return value


def redact_secrets(text: str) -> str:
    """Return `text` with the secrets in URLs and authorization headers redacted."""
    for pattern, replacement in _SECRET_PATTERNS:
        text = pattern.sub(replacement, text)
    return text


_JSON = (
    structlog.processors.EventRenamer("message"),
    structlog.processors.JSONRenderer(ensure_ascii=False, default=str),
)


_CONTROL = re.compile(r"[^\n\t -~\u00a0-\U0010ffff]")


def _prepare_text_event(_: Any, __: str, event: EventDict) -> EventDict:
    """Prepare an event for text output: show only the time and process name, and escape control characters."""
    event["timestamp"] = datetime.fromisoformat(event["timestamp"]).astimezone().strftime("%H:%M:%S")
    event["logger"] = event.pop("process")
    del event["pid"]
    event["event"] = event["event"].replace("\n", "\\n")
    return {
        name: _CONTROL.sub(lambda found: repr(found[0])[1:-1], value) if isinstance(value, str) else value
        for name, value in event.items()
    }


_TEXT = (_prepare_text_event, structlog.dev.ConsoleRenderer(colors=False, pad_event_to=0, pad_level=False))


def _formatter(process: str, rendering: Sequence[structlog.typing.Processor]) -> logging.Formatter:
    def add_origin(_: Any, __: str, event: EventDict) -> EventDict:
        event["process"] = process
        event["pid"] = os.getpid()
        if "request_id" not in event:
            current = next((found for variable in _request_ids if (found := variable.get())), "")
            if current:
                event["request_id"] = current
        return event

    return structlog.stdlib.ProcessorFormatter(
        foreign_pre_chain=[
            structlog.stdlib.add_log_level,
            structlog.stdlib.add_logger_name,
            structlog.stdlib.ExtraAdder(),
            structlog.processors.TimeStamper(fmt="iso", utc=True),
        ],
        processors=[
            structlog.stdlib.ProcessorFormatter.remove_processors_meta,
            add_origin,
            structlog.processors.format_exc_info,
            redact,
            *rendering,
        ],
    )
