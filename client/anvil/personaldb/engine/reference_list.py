"""Lists the references between tables, such as foreign keys, that merges of a SQLite file follow. Works offline."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Any

from anvil.personaldb.engine.base_copy import BaseCopy, base_copy_path
from anvil.personaldb.engine.merging.implicit_references import unexplained_columns
from anvil.personaldb.engine.merging.row_references import ReferenceBasis, find_references, referring_columns


def list_references(path: Path) -> list[dict[str, Any]]:
    """Return a JSON-serializable entry for each column that refers to another row, or is declared not to.

    An entry has the `table`, the `column`, the referenced table (`parent`) and how that is known (`basis`). Columns
    that only look like references are included with the basis `unknown`.
    """
    with closing(BaseCopy(base_copy_path(path))) as base:
        found = find_references(base.database, base.schema)
        rows = [
            (one.child, source, one.parent, str(basis)) for one, basis in found.items() for source, _ in one.columns
        ]
        rows += [
            (name, column, "", ReferenceBasis.DECLARED) for name, column, parent in base.schema.references if not parent
        ]
        rows += [
            (*name, "", "unknown") for name in unexplained_columns(base.tables, base.schema, referring_columns(found))
        ]
    return [
        {"table": name, "column": column, "parent": parent or None, "basis": basis}
        for name, column, parent, basis in sorted(rows)
    ]
