"""`FileTexts`: takes texts out of files, each in a process of its own. Must not know: formats, where files are."""

from __future__ import annotations

from collections.abc import AsyncIterator
from importlib.util import find_spec
from typing import Final

from dataplane.forks.answers import Limits, ask
from dataplane.forks.nursery import Nursery
from dataplane.indexes.file_kinds import FileKind
from dataplane.indexes.texts import MAX_TEXT_BYTES, NoText

_NEEDED: Final = ("kreuzberg", "PIL")
ReadingLimits = Limits
"""Of each file."""


class FileTexts:
    """One per process. Nothing is started before the first file."""

    def __init__(self, limits: ReadingLimits | None = None) -> None:
        self._limits = limits or ReadingLimits()
        self._nursery = Nursery("dataplane.extraction.nursery")

    async def close(self) -> None:
        await self._nursery.close()

    async def text(self, kind: FileKind, size: int, pieces: AsyncIterator[bytes | memoryview]) -> str:
        """`pieces` have `size` bytes. Raises `NoText`, and whatever `pieces` raise."""
        answer = await ask(self._nursery, {"kind": kind}, size, pieces, limits=self._limits, most=MAX_TEXT_BYTES + 1)
        if answer[:1] == b"T":
            return answer[1:].decode(errors="replace")
        raise NoText(answer[1:].decode(errors="replace") or f"to read it takes more than {self._limits}")


def file_texts() -> FileTexts | None:
    """None where the extra `extract` is not installed. It need not be closed before its process ends."""
    return FileTexts() if all(find_spec(name) is not None for name in _NEEDED) else None
