"""Extracts each file's text in a separate process, so that a crash, a leak or an endless loop cannot harm the node."""

from __future__ import annotations

import asyncio
import codecs
import json
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from importlib.util import find_spec
from typing import Final

from dataplane.runtime.extras import install_advice
from dataplane.runtime.sandbox.fork_server import ForkServer
from dataplane.runtime.sandbox.task_protocol import TaskLimits, run_task
from dataplane.search.extraction.file_kinds import FileKind, FileLabel, detect_kind, picture_error
from dataplane.search.extraction.results import SPLIT_ADVICE, ExtractionError, ExtractionResult
from dataplane.search.model.texts import MAX_TEXT_BYTES, MissingTextReason

MAX_FILE_BYTES: Final = 64 << 20
MAX_NESTING: Final = 5
"""The maximum depth to which nested attachments are read."""
HAS_LIBRARIES: Final = all(find_spec(name) is not None for name in ("kreuzberg", "olefile", "PIL", "pypdfium2"))
"""Whether the extra `extract` is installed."""
_PICTURE_BYTES: Final = 1 << 20
_TRAILING_METADATA: Final = (b"II", b"MM", b"RIFF")
"""The signatures of TIFF and WebP, which may store their metadata after the pixels."""
_MAX_RESPONSE_BYTES: Final = MAX_TEXT_BYTES + (16 << 10)
_DECODE_CHUNK_BYTES: Final = 256 << 10
"""The number of bytes decoded per chunk. Decoding holds the GIL, so the event loop can run only between chunks."""
_TEXTUAL: Final = (FileKind.TEXT, FileKind.EMAIL)

ExtractionLimits = TaskLimits
type ReadPrefix = Callable[[int], AsyncGenerator[bytes | memoryview]]
"""Streams the given number of bytes from the beginning of a file."""


class TextExtractor:
    """A text extractor that runs one child process per file.

    No process is started before the first file. The instance need not be closed before the node exits.
    """

    def __init__(self, limits: ExtractionLimits | None = None) -> None:
        self._limits = limits or ExtractionLimits()
        self._fork_server = ForkServer("dataplane.search.extraction.fork_server")

    async def close(self) -> None:
        await self._fork_server.close()

    async def extract(self, head: bytes, label: FileLabel, size: int, read: ReadPrefix) -> ExtractionResult:
        """Return the text of the file that begins with `head`. Raise `ExtractionError`, or whatever `read` raises."""
        kind = detect_kind(head, label)
        require_reader(kind)
        needed = _bytes_needed(kind, head, size)
        task = {"label": label, "whole": needed == size}
        async with aclosing(read(needed)) as pieces:
            response = await run_task(
                self._fork_server, task, needed, pieces, limits=self._limits, most=_MAX_RESPONSE_BYTES
            )
        if not response.endswith(b"\0"):
            raise ExtractionError(
                MissingTextReason.TOO_LARGE, f"its reader crashed or needed more than {self._limits}; {SPLIT_ADVICE}"
            )
        return await asyncio.to_thread(_decode_response, response)


def require_reader(kind: FileKind) -> None:
    """Raise `ExtractionError` if the libraries for this kind of file are not installed."""
    if HAS_LIBRARIES or kind in _TEXTUAL:
        return
    if kind is FileKind.PICTURE:
        raise picture_error()
    advice = f"{install_advice('extract')}, restart the node and create the index again"
    raise ExtractionError(
        MissingTextReason.NOT_CONFIGURED, f"reading it needs the packages of requirements/extract.txt; {advice}"
    )


def _bytes_needed(kind: FileKind, head: bytes, size: int) -> int:
    if kind is FileKind.PICTURE:
        return size if head.startswith(_TRAILING_METADATA) and size <= MAX_FILE_BYTES else min(size, _PICTURE_BYTES)
    if size > MAX_FILE_BYTES and kind not in _TEXTUAL:
        raise ExtractionError(
            MissingTextReason.TOO_LARGE, f"it is larger than {MAX_FILE_BYTES >> 20} MiB; {SPLIT_ADVICE}"
        )
    return min(size, MAX_FILE_BYTES)


def encode_response(extracted: ExtractionResult) -> bytes:
    """Encode an extraction process's result as a JSON line that explains any missing text, the text, and a NUL.

    No text contains a NUL, so the final NUL shows that the response is complete.
    """
    return b"%b\n%b\0" % (json.dumps([extracted.reason, extracted.detail]).encode(), extracted.text.encode())


def _decode_response(response: bytes) -> ExtractionResult:
    end = response.index(b"\n")
    reason, detail = json.loads(response[:end])
    text = memoryview(response)[end + 1 : -1]
    chunks = (bytes(text[start : start + _DECODE_CHUNK_BYTES]) for start in range(0, len(text), _DECODE_CHUNK_BYTES))
    return ExtractionResult(
        "".join(codecs.iterdecode(chunks, "utf-8")), MissingTextReason(reason) if reason else None, detail
    )
