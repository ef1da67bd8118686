"""Defines the output of the file format readers, and collects it into one text of bounded size.

A reader yields pieces of text, and an `ExtractionGap` for anything that it leaves out. It raises `ExtractionError` if
it cannot continue.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

from dataplane.search.model.texts import MAX_TEXT_BYTES, MissingTextReason

_MAX_LISTED_GAPS: Final = 3
_DETAIL_CHARACTERS: Final = 1_000
SPLIT_ADVICE: Final = "split the file to search all of it"


class ExtractionGap(NamedTuple):
    reason: MissingTextReason
    detail: str


class ExtractionResult(NamedTuple):
    text: str
    reason: MissingTextReason | None = None
    detail: str = ""


type TextPieces = Iterator[str | ExtractionGap]


class ExtractionError(Exception):
    """The file, or the rest of it, cannot be read. The message is shown to its owner."""

    def __init__(self, reason: MissingTextReason, detail: str) -> None:
        super().__init__(detail)
        self.gap = ExtractionGap(reason, detail)


def encrypted_error() -> ExtractionError:
    return ExtractionError(
        MissingTextReason.ENCRYPTED, "it is encrypted; upload a copy without a password to search it"
    )


def damaged_error() -> ExtractionError:
    return ExtractionError(
        MissingTextReason.DAMAGED, "it is damaged or truncated; check that it opens, and upload it again"
    )


def errors_as_gaps(pieces: Iterable[str | ExtractionGap]) -> TextPieces:
    """Turn the failure of a reader into a final gap, so that the text before it is kept."""
    try:
        yield from pieces
    except ExtractionError as error:
        yield error.gap
    except MemoryError:
        yield ExtractionGap(MissingTextReason.TOO_LARGE, f"reading it reached the memory limit; {SPLIT_ADVICE}")
    except Exception:  # Parsers and decompressors raise many types, and no file may stop the indexer.
        yield damaged_error().gap


def collect(
    pieces: Iterable[str | ExtractionGap], is_out_of_time: Callable[[], bool] = lambda: False
) -> ExtractionResult:
    """Join the pieces into at most `MAX_TEXT_BYTES` of text, and describe what is missing."""
    encoded = bytearray()
    gaps: list[ExtractionGap] = []
    for piece in errors_as_gaps(pieces):
        if isinstance(piece, ExtractionGap):
            gaps.append(piece)
        else:
            encoded += _storable(piece[: MAX_TEXT_BYTES + 1])
        if len(encoded) > MAX_TEXT_BYTES:
            limit = f"only the first {MAX_TEXT_BYTES >> 20} MiB of its text are indexed"
        elif is_out_of_time():
            limit = "reading it reached the CPU time limit"
        else:
            continue
        gaps.insert(0, ExtractionGap(MissingTextReason.TOO_LARGE, f"{limit}; {SPLIT_ADVICE}"))
        break
    del encoded[MAX_TEXT_BYTES:]
    text = encoded.decode(errors="ignore").strip()  # The limit may have cut a character.
    if not gaps:
        return ExtractionResult(text) if text else ExtractionResult("", MissingTextReason.EMPTY, "it contains no text")
    reason = gaps[0].reason
    return ExtractionResult(
        text, MissingTextReason.INCOMPLETE if text and reason.is_failure else reason, _describe(gaps)
    )


def _describe(gaps: list[ExtractionGap]) -> str:
    details = [*dict.fromkeys(gap.detail for gap in gaps)]
    if len(details) > _MAX_LISTED_GAPS:
        details[_MAX_LISTED_GAPS:] = [f"and {len(details) - _MAX_LISTED_GAPS:,} more"]
    return _storable("; ".join(details)[:_DETAIL_CHARACTERS]).decode()


def _storable(text: str) -> bytes:
    """Encode a text without NUL and unpaired surrogates, which PostgreSQL rejects."""
    return text.replace("\0", " ").encode(errors="replace")
