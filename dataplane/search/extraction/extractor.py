"""Extracts each file's text in a separate process, so that a crash, a leak or an endless loop cannot harm the node."""

from __future__ import annotations

import asyncio
import codecs
import json
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from importlib.util import find_spec
from typing import Final, TypeAlias

from dataplane.runtime.sandbox.fork_server import Nursery
from dataplane.runtime.sandbox.task_protocol import Limits, ask
from dataplane.search.extraction.file_kinds import FileKind, Label, kind_of, picture
from dataplane.search.extraction.results import SPLIT_ADVICE, Extracted, NoText
from dataplane.search.model.texts import MAX_TEXT_BYTES, Reason

MAX_FILE_BYTES: Final = 64 << 20
MAX_NESTING: Final = 5
"""The maximum depth to which nested attachments are read."""
HAS_LIBRARIES: Final = all(find_spec(name) is not None for name in ("kreuzberg", "olefile", "PIL", "pypdfium2"))
"""Whether the extra `extract` is installed."""
_PICTURE_BYTES: Final = 1 << 20
_TRAILING_METADATA: Final = (b"II", b"MM", b"RIFF")
"""The signatures of TIFF and WebP, which may store their metadata after the pixels."""
_ANSWER_BYTES: Final = MAX_TEXT_BYTES + (16 << 10)
_DECODED_AT_ONCE: Final = 256 << 10
"""The number of bytes decoded per chunk. Decoding holds the GIL, so the event loop can run only between chunks."""
_TEXTUAL: Final = (FileKind.TEXT, FileKind.EMAIL)

ReadingLimits = Limits
ReadPrefix: TypeAlias = Callable[[int], AsyncGenerator[bytes | memoryview, None]]
"""Streams the given number of bytes from the beginning of a file."""


class FileTexts:
    """A text extractor that runs one child process per file.

    No process is started before the first file. The instance need not be closed before the node exits.
    """

    def __init__(self, limits: ReadingLimits | None = None) -> None:
        self._limits = limits or ReadingLimits()
        self._nursery = Nursery("dataplane.search.extraction.fork_server")

    async def close(self) -> None:
        await self._nursery.close()

    async def extract(self, head: bytes, label: Label, size: int, read: ReadPrefix) -> Extracted:
        """Return the text of the file that begins with `head`. Raise `NoText`, or whatever `read` raises."""
        kind = kind_of(head, label)
        require_reader(kind)
        needed = _bytes_needed(kind, head, size)
        task = {"label": label, "whole": needed == size}
        async with aclosing(read(needed)) as pieces:
            answer = await ask(self._nursery, task, needed, pieces, limits=self._limits, most=_ANSWER_BYTES)
        if not answer.endswith(b"\0"):
            raise NoText(Reason.TOO_LARGE, f"its reader crashed or needed more than {self._limits}; {SPLIT_ADVICE}")
        return await asyncio.to_thread(_decode_answer, answer)


def require_reader(kind: FileKind) -> None:
    """Raise `NoText` if the libraries for this kind of file are not installed."""
    if HAS_LIBRARIES or kind in _TEXTUAL:
        return
    if kind is FileKind.PICTURE:
        raise picture()
    advice = "run pip install 'anvil-store[extract]', restart the node and create the index again"
    raise NoText(Reason.NOT_CONFIGURED, f"reading it needs the packages of requirements/extract.txt; {advice}")


def _bytes_needed(kind: FileKind, head: bytes, size: int) -> int:
    if kind is FileKind.PICTURE:
        return size if head.startswith(_TRAILING_METADATA) and size <= MAX_FILE_BYTES else min(size, _PICTURE_BYTES)
    if size > MAX_FILE_BYTES and kind not in _TEXTUAL:
        raise NoText(Reason.TOO_LARGE, f"it is larger than {MAX_FILE_BYTES >> 20} MiB; {SPLIT_ADVICE}")
    return min(size, MAX_FILE_BYTES)


def encode_answer(extracted: Extracted) -> bytes:
    """Return a line of JSON, the text and a NUL. No text contains a NUL, so it shows that the answer is complete."""
    return b"%b\n%b\0" % (json.dumps([extracted.reason, extracted.detail]).encode(), extracted.text.encode())


def _decode_answer(answer: bytes) -> Extracted:
    end = answer.index(b"\n")
    reason, detail = json.loads(answer[:end])
    text = memoryview(answer)[end + 1 : -1]
    chunks = (bytes(text[start : start + _DECODED_AT_ONCE]) for start in range(0, len(text), _DECODED_AT_ONCE))
    return Extracted("".join(codecs.iterdecode(chunks, "utf-8")), Reason(reason) if reason else None, detail)
