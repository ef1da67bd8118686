"""The options and the state that all steps of one bucket's import share."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from anvil_cli.s3.client import Place, Store
from anvil_cli.s3_import.journal import Journal
from anvil_cli.s3_import.report import Report
from anvil_cli.transfers.workers import Workers


@dataclass(frozen=True, slots=True)
class Options:
    journal_folder: Path
    delete: bool = False
    delete_all: bool = False
    replace_older: bool = False
    restore_missing: bool = False
    skip: frozenset[str] = frozenset()
    """The names of the bucket settings that are not imported."""


@dataclass(frozen=True, slots=True)
class Context:
    source: Store
    target: Store
    place: Place
    """The bucket and prefix to import."""
    options: Options
    workers: Workers
    journal: Journal
    report: Report
    source_product: str
    """The source's Server header, in lower case."""

    @property
    def path(self) -> str:
        return f"/{self.place.bucket}"

    @property
    def probe(self) -> Place:
        """A key for requests that only probe the target. Nothing is stored under it."""
        return Place(self.place.bucket, f"{self.place.key}anvil-import-probe")

    def setting_name(self, name: str) -> str:
        return f"{self.place.bucket}?{name}"
