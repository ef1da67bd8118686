"""The state of one run: its transactions in both databases, and the changes and mistakes that it has found."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from django.db import transaction

from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_site.apply.gateway import SettingsGateway
from anvil_site.apply.source import Entry, Mistake
from control.services.origin import AuditOrigin
from control.sizes import format_exact_size
from dataplane.errors import DomainError, MetadataUnavailable
from s3gateway.http.errors import S3Error


class Change(NamedTuple):
    action: str
    """One of `create`, `update` and `remove`."""
    path: str
    detail: str = ""


@contextmanager
def both_databases() -> Iterator[None]:
    """Open a transaction or savepoint in each database. The regional one commits first, as when a bucket is created."""
    with transaction.atomic(GLOBAL_ALIAS), transaction.atomic(REGIONAL_ALIAS):
        yield


def roll_back() -> None:
    """Undo the innermost `both_databases` when it ends."""
    for alias in (GLOBAL_ALIAS, REGIONAL_ALIAS):
        transaction.set_rollback(True, alias)


def shown(name: str, value: Any) -> Any:
    """Return a field's value as the file has it."""
    return format_exact_size(value) if "bytes" in name and value is not None else value


def one_line(value: object) -> str:
    """Return a document as the detail of a change."""
    return " ".join(value.split()) if isinstance(value, str) else json.dumps(value, ensure_ascii=False)


@dataclass(slots=True)
class Run:
    origin: AuditOrigin
    gateway: SettingsGateway
    directory: Path
    """The directory to which the paths of secrets are relative."""
    changes: list[Change] = field(default_factory=list)
    mistakes: list[Mistake] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)

    @contextmanager
    def step(self, entry: Entry) -> Iterator[None]:
        """Record the block's failure as a mistake in the entry, undo the block, and continue."""
        try:
            with both_databases():
                yield
        except Mistake as mistake:
            self.mistakes.append(mistake)
        except MetadataUnavailable:
            raise
        except DomainError as error:
            self.mistakes.append(entry.mistake(str(error)))
        except S3Error as error:
            self.mistakes.append(entry.mistake(error.message))

    def note(self, action: str, entry: Entry, detail: str = "") -> None:
        self.changes.append(Change(action, entry.path, detail))

    def warn(self, entry: Entry, message: str) -> None:
        """Point out something valid that may not do what its author expects."""
        self.warnings.append(f"Line {entry.line}, {entry.path}: {message}")

    def differs(self, entry: Entry, before: object, after: object) -> bool:
        """Return whether a field changes, and record that."""
        if before != after:
            name = entry.path.rpartition(".")[2]
            texts = ("none" if each in (None, "") else str(shown(name, each)) for each in (before, after))
            self.note(
                "update", entry, " -> ".join(text.lower() if text in ("True", "False") else text for text in texts)
            )
        return before != after

    def limits(self, fields: dict[str, Entry], row: object, names: tuple[str, ...]) -> dict[str, int | None]:
        """Return the limits that change. Null removes one."""
        changed = {}
        for name, entry in ((name, fields[name]) for name in names if name in fields):
            value = None if entry.is_null else entry.size() if "bytes" in name else entry.integer()
            if self.differs(entry, getattr(row, name), value):
                changed[name] = value
        return changed
