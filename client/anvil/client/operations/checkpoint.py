"""Records the progress of a multipart upload in a file, so that another process can resume it."""

from __future__ import annotations

import json
import os
from collections.abc import Iterable
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any


@dataclass(frozen=True, slots=True)
class CheckpointPart:
    """A part that was uploaded successfully."""

    number: int
    size: int
    sha256: str
    etag: str


@dataclass(frozen=True, slots=True)
class CheckpointHeader:
    """A multipart upload in progress. `what` is a digest of the object's name, headers and size."""

    what: str
    bucket: str
    key: str
    upload_id: str


class Checkpoint:
    """A checkpoint file, with a `CheckpointHeader` record on its first line and a `CheckpointPart` on each further
    line.

    Truncated lines are ignored. Without a path, nothing is stored. All methods block.
    """

    def __init__(self, path: str | os.PathLike[str] | None) -> None:
        self._path = None if path is None else Path(path)

    @property
    def kept(self) -> bool:
        return self._path is not None

    def read(self) -> tuple[CheckpointHeader, dict[int, CheckpointPart]] | None:
        """Return the saved upload and its parts by number, or None. Raises `ValueError` for any other kind of file."""
        text = self._path.read_text(errors="replace") if self._path is not None and self._path.exists() else ""
        if not text:
            return None
        rows = [row for line in text.splitlines() if (row := _parse_line(line)) is not None]
        try:
            return CheckpointHeader(**rows[0]), {row["number"]: CheckpointPart(**row) for row in rows[1:]}
        except IndexError, KeyError, TypeError:
            raise ValueError(f"{self._path} is no checkpoint of an upload: name another file, or delete it") from None

    def begin(self, begun: CheckpointHeader, parts: Iterable[CheckpointPart] = ()) -> None:
        """Atomically replace the checkpoint with this upload and its parts."""
        if self._path is not None:
            temporary = self._path.with_name(f".{self._path.name}.part")
            rows: list[CheckpointHeader | CheckpointPart] = [begun, *parts]
            temporary.write_text("".join(json.dumps(asdict(row)) + "\n" for row in rows))
            temporary.replace(self._path)

    def add(self, part: CheckpointPart) -> None:
        if self._path is not None:
            with self._path.open("a") as file:
                file.write(json.dumps(asdict(part)) + "\n")

    def remove(self) -> None:
        if self._path is not None:
            self._path.unlink(missing_ok=True)


def _parse_line(line: str) -> dict[str, Any] | None:
    try:
        row = json.loads(line)
    except ValueError:
        return None
    return row if isinstance(row, dict) else None
