"""What the readers of file formats produce, and how it is collected into one bounded text.

A reader yields pieces of text, and a `Gap` for anything that it leaves out. It raises `NoText` if it cannot go on.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple, TypeAlias

from dataplane.search.model.texts import MAX_TEXT_BYTES, Reason

_NAMED_GAPS: Final = 3
_DETAIL_CHARACTERS: Final = 1_000
SPLIT_ADVICE: Final = "split the file to search all of it"


class Gap(NamedTuple):
    reason: Reason
    detail: str


class Extracted(NamedTuple):
    text: str
    reason: Reason | None = None
    detail: str = ""


Pieces: TypeAlias = Iterator[str | Gap]


class NoText(Exception):
    """The file, or the rest of it, cannot be read. The message is shown to its owner."""

    def __init__(self, reason: Reason, detail: str) -> None:
        super().__init__(detail)
        self.gap = Gap(reason, detail)


def encrypted() -> NoText:
    return NoText(Reason.ENCRYPTED, "it is encrypted; upload a copy without a password to search it")


def damaged() -> NoText:
    return NoText(Reason.DAMAGED, "it is damaged or truncated; check that it opens, and upload it again")


def guarded(pieces: Iterable[str | Gap]) -> Pieces:
    """Turn the failure of a reader into a final gap, so that the text before it is kept."""
    try:
        yield from pieces
    except NoText as error:
        yield error.gap
    except MemoryError:
        yield Gap(Reason.TOO_LARGE, f"reading it reached the memory limit; {SPLIT_ADVICE}")
    except Exception:  # Parsers and decompressors raise many types, and no file may stop the indexer.
        yield damaged().gap


def collect(pieces: Iterable[str | Gap], is_out_of_time: Callable[[], bool] = lambda: False) -> Extracted:
    """Join the pieces into at most `MAX_TEXT_BYTES` of text, and describe what is missing."""
    encoded = bytearray()
    gaps: list[Gap] = []
    for piece in guarded(pieces):
        if isinstance(piece, Gap):
            gaps.append(piece)
        else:
            encoded += _storable(piece[: MAX_TEXT_BYTES + 1])
        if len(encoded) > MAX_TEXT_BYTES:
            limit = f"only the first {MAX_TEXT_BYTES >> 20} MiB of its text are indexed"
        elif is_out_of_time():
            limit = "reading it reached the CPU time limit"
        else:
            continue
        gaps.insert(0, Gap(Reason.TOO_LARGE, f"{limit}; {SPLIT_ADVICE}"))
        break
    del encoded[MAX_TEXT_BYTES:]
    text = encoded.decode(errors="ignore").strip()  # The limit may have cut a character.
    if not gaps:
        return Extracted(text) if text else Extracted("", Reason.EMPTY, "it contains no text")
    reason = gaps[0].reason
    return Extracted(text, Reason.INCOMPLETE if text and reason.is_failure else reason, _describe(gaps))


def _describe(gaps: list[Gap]) -> str:
    details = [*dict.fromkeys(gap.detail for gap in gaps)]
    if len(details) > _NAMED_GAPS:
        details[_NAMED_GAPS:] = [f"and {len(details) - _NAMED_GAPS:,} more"]
    return _storable("; ".join(details)[:_DETAIL_CHARACTERS]).decode()


def _storable(text: str) -> bytes:
    """Encode a text without NUL and unpaired surrogates, which PostgreSQL rejects."""
    return text.replace("\0", " ").encode(errors="replace")
