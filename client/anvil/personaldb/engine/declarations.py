"""`Declarations`: what a user states about a schema change that the files alone leave ambiguous."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Literal

from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.format.layout import Layout


@dataclass(frozen=True, slots=True)
class Declarations:
    renames: Sequence[str] = ()
    """Each is `OLD=NEW` for a table, or `TABLE.OLD=NEW` for a column."""
    drops: Sequence[str] = ()
    """Each is `TABLE` or `TABLE.COLUMN`: it was dropped, not renamed."""
    fills: Sequence[str] = ()
    """Each is `TABLE.COLUMN=SQL`: the value for rows that have none in this NOT NULL column."""
    schema: Literal["mine", "theirs"] | None = None
    """Whose schema is the newer one, if both have changed."""

    def fill_for(self, table: str, column: str) -> str | None:
        """Return the SQL expression that is declared for a column."""
        start = f"{table}.{column}="
        return next((text.removeprefix(start) for text in self.fills if text.startswith(start)), None)

    def check_names(self, layouts: Sequence[Layout]) -> None:
        """Raise `SyncError` for a declaration with a name that none of these schemas has."""
        names = {name for layout in layouts for name in _names(layout)}
        tables = {name for layout in layouts for name in layout}
        columns = {column for layout in layouts for table in layout.values() for column in table.columns}

        def is_known(text: str, place: int) -> bool:
            old, new = text[:place], text[place + 1 :]
            is_column = any(old.startswith(f"{table}.") and old[len(table) + 1 :] in columns for table in tables)
            return (old in tables and new in tables) or (is_column and new in columns)

        unknown = [
            *(("--rename", text) for text in self.renames if not any(is_known(text, at) for at in _equal_signs(text))),
            *(("--drop", text) for text in self.drops if text not in names),
            *(("--fill", text) for text in self.fills if not any(text[:at] in names for at in _equal_signs(text))),
        ]
        if unknown:
            raise SyncError(
                f"{flag(*unknown[0])} does not name tables or columns of this file or its group: correct it, or leave "
                "it out. Nothing was sent"
            )


def flag(name: str, value: str) -> str:
    """Return a command-line flag that can be pasted into a shell."""
    return f"{name}{'=' if value.startswith('-') else ' '}{shlex.quote(value)}"


def _names(layout: Layout) -> Iterator[str]:
    for name, table in layout.items():
        yield name
        yield from (f"{name}.{column}" for column in table.columns)


def _equal_signs(text: str) -> list[int]:
    """Names may contain the separators, so every position is tried."""
    return [place for place, character in enumerate(text) if character == "="]
