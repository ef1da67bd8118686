"""Reports what an import did with each object and setting, and determines its exit status."""

from __future__ import annotations

import enum
import threading
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final

from anvil.s3.errors import CommandFailed, FatalError
from anvil_cli.names import escape_unprintable
from anvil_cli.output import CommandOutput


class ImportOutcome(enum.Enum):
    """The result of importing an item. The value appears in the summary, and the lower-case name in JSON output."""

    COPIED = "copied"
    THERE = "were there"
    FAILED = "failed"
    UPDATED = "updated"
    """The tags, retention or legal hold of an earlier copy were updated."""
    DELETED = "deleted"
    CHANGED = "changed"
    """The item was imported completely and with no less protection, but in a different form."""
    KEPT = "kept"
    """The item was left alone because it changed at the target and not at the source."""
    TARGET_ONLY = "only at the target"
    LEFTOVER = "ignored as leftovers"
    """The files on a volume belong to nothing that its server would serve."""
    LEFT_OUT = "left out"
    CONFLICT = "in conflict"
    GONE = "deleted at the source"


FindingRecorder = Callable[[ImportOutcome, object, object], None]
"""Receives the outcome, the item and the detail of each finding."""

DELETED_AT_TARGET: Final = "it was deleted at the target"
"""The start of every conflict that is only a deliberate deletion. Journals of release 0.3.0 have the same words."""

_ALWAYS_SHOWN: Final = (ImportOutcome.COPIED, ImportOutcome.THERE, ImportOutcome.FAILED)
INCOMPLETE: Final = (ImportOutcome.LEFT_OUT, ImportOutcome.CONFLICT, ImportOutcome.GONE)


class ImportConflict(CommandFailed):
    """Making the target match the source would overwrite something that no import wrote."""


class ImportReport:
    """A thread-safe report on the import of one bucket, or of the identities."""

    def __init__(self, output: CommandOutput, bucket: str, record: FindingRecorder | None = None) -> None:
        self._record = record
        self.output = output
        self._bucket = bucket
        self._counts: Counter[ImportOutcome] = Counter()
        self._lock = threading.Lock()

    def count(self, outcome: ImportOutcome) -> None:
        with self._lock:
            self._counts[outcome] += 1

    def has(self, outcome: ImportOutcome) -> bool:
        return self._counts[outcome] > 0

    def add(self, outcome: ImportOutcome, name: object, detail: object) -> None:
        """Count a finding and print it. `detail` may contain text from the source."""
        self.count(outcome)
        if self._record:
            self._record(outcome, name, detail)
        if outcome is ImportOutcome.FAILED:
            self.output.failure(str(name), escape_unprintable(str(detail)))
        elif not self._record or outcome in INCOMPLETE:  # The others can wait for the final report.
            self.output.left_out(escape_unprintable(f"{name}: {outcome.value}: {detail}"), outcome in INCOMPLETE)

    @contextmanager
    def attempt(self, name: object) -> Iterator[None]:
        """Report a failure of the block and continue, unless it would affect every other request too."""
        try:
            yield
        except FatalError:
            raise
        except CommandFailed as error:
            self.add_error(name, error)

    def add_error(self, name: object, error: CommandFailed) -> None:
        self.add(ImportOutcome.CONFLICT if isinstance(error, ImportConflict) else ImportOutcome.FAILED, name, error)

    def summarize(self, label: str = "bucket", *, is_comparison: bool = False) -> None:
        """Print the counts. `label` is the JSON field that holds the name."""
        counts, always = self._counts, _ALWAYS_SHOWN[1:] if is_comparison else _ALWAYS_SHOWN
        text = ", ".join(f"{counts[each]:,} {each.value}" for each in ImportOutcome if counts[each] or each in always)
        fields = {each.name.lower(): counts[each] for each in ImportOutcome}
        self.output.result(f"{escape_unprintable(self._bucket)}: {text}", **{label: self._bucket}, **fields)
