"""Reports what an import did with each object and setting, and determines its exit status."""

from __future__ import annotations

import enum
import threading
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from anvil.s3.errors import CommandFailed, Hopeless
from anvil_cli.names import shown
from anvil_cli.output import Output


class Outcome(enum.Enum):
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
    LEFT_OUT = "left out"
    CONFLICT = "in conflict"
    GONE = "deleted at the source"


_ALWAYS_SHOWN: Final = (Outcome.COPIED, Outcome.THERE, Outcome.FAILED)
_INCOMPLETE: Final = (Outcome.LEFT_OUT, Outcome.CONFLICT, Outcome.GONE)


class ConflictError(CommandFailed):
    """Making the target match the source would overwrite something that no import wrote."""


class Report:
    """A thread-safe report on the import of one bucket."""

    def __init__(self, output: Output, bucket: str) -> None:
        self.output = output
        self._bucket = bucket
        self._counts: Counter[Outcome] = Counter()
        self._lock = threading.Lock()

    def count(self, outcome: Outcome) -> None:
        with self._lock:
            self._counts[outcome] += 1

    def add(self, outcome: Outcome, name: object, detail: object) -> None:
        """Count a finding and print it. `detail` may contain text from the source."""
        self.count(outcome)
        if outcome is Outcome.FAILED:
            self.output.failure(str(name), shown(str(detail)))
        else:
            self.output.left_out(shown(f"{name}: {outcome.value}: {detail}"), outcome in _INCOMPLETE)

    @contextmanager
    def attempt(self, name: object) -> Iterator[None]:
        """Report a failure of the block and continue, unless it would affect every other request too."""
        try:
            yield
        except Hopeless:
            raise
        except CommandFailed as error:
            self.add_error(name, error)

    def add_error(self, name: object, error: CommandFailed) -> None:
        self.add(Outcome.CONFLICT if isinstance(error, ConflictError) else Outcome.FAILED, name, error)

    def summarize(self) -> None:
        counts = self._counts
        text = ", ".join(f"{counts[each]:,} {each.value}" for each in Outcome if counts[each] or each in _ALWAYS_SHOWN)
        fields = {each.name.lower(): counts[each] for each in Outcome}
        self.output.result(f"{shown(self._bucket)}: {text}", bucket=self._bucket, **fields)
