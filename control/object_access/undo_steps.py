"""Plans and applies an undelete or a rewind in steps of a few seconds, which the browser drives."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import dataclass, field
from datetime import datetime
from itertools import islice
from os.path import commonprefix
from typing import Final

from anvil.s3.errors import S3ResponseError
from anvil.s3.past_time import PastTime, UnknownPastError
from anvil.s3.protocol import Version, versions_query
from anvil.s3.table_folders import TableFolders
from anvil.s3.undo import CHANGED_SINCE_PLAN, PLANNERS, Change, apply_change, endangered_table, histories, is_needed
from control.object_access.client import BucketClient
from control.object_access.selections import Selection

STEP_SECONDS: Final = 3.0
_KEYS_PER_BATCH: Final = 100
_THREADS: Final = 16
_SHOWN_CHANGES: Final = 20


@dataclass(slots=True)
class UndoStep:
    counts: Counter[str] = field(default_factory=Counter)
    lines: list[str] = field(default_factory=list)
    """The first planned changes, or the first failures."""
    newest: float = 0
    """The latest modification time that the plan covers, as a Unix timestamp."""
    next: str | None = None
    """The key after which the next step continues, or None at the end."""

    def add_line(self, text: str) -> None:
        if len(self.lines) < _SHOWN_CHANGES:
            self.lines.append(text)


@dataclass(frozen=True, slots=True)
class SelectionUndo:
    objects: BucketClient
    selection: Selection
    mode: str
    """A key of `PLANNERS`."""
    moment: datetime
    require_versioning: Callable[[], None]

    def plan(self, after: str) -> UndoStep:
        step = UndoStep()
        for change in (change for batch in self._batches(step, after) for change in batch):
            if is_needed(self.objects, change):
                step.counts.update({change.action: 1, "size": change.size, "links": int(change.may_be_link)})
                step.newest = max(step.newest, change.current.modified.timestamp())
                step.add_line(f"{change.action.capitalize()} {change.current.key}")
        return step

    def apply(self, after: str, newest: float, *, links: bool) -> UndoStep:
        """Apply either the changes that may be links or all others. Keys written after `newest` are kept."""
        step = UndoStep()
        with ThreadPoolExecutor(_THREADS, "undo") as pool:
            for batch in self._batches(step, after):
                # The context holds the user's TLS state, which policies can test.
                running = {
                    change.current.key: pool.submit(copy_context().run, self._apply_one, change, newest)
                    for change in batch
                    if change.may_be_link == links
                }
                for key, future in running.items():
                    try:
                        step.counts["done"] += future.result()
                    except S3ResponseError as error:
                        step.counts["failed"] += 1
                        step.add_line(f"{key}: {error.message}")
        return step

    def _apply_one(self, change: Change, newest: float) -> bool:
        if not is_needed(self.objects, change):
            return False
        if change.current.modified.timestamp() > newest:
            raise S3ResponseError(412, "PreconditionFailed", CHANGED_SINCE_PLAN)
        apply_change(self.objects, change)
        return True

    def _batches(self, step: UndoStep, after: str) -> Iterator[list[Change]]:
        """Yield batches of changes until the step's time is up, and set its cursor."""
        deadline, keys = time.monotonic() + STEP_SECONDS, self._changes(step, after)
        tables = TableFolders(self.objects)
        while batch := list(islice(keys, _KEYS_PER_BATCH)):
            self.require_versioning()
            changes = [change for _, change in batch if change]
            harmless = [change for change in changes if endangered_table(tables, change) is None]
            if len(harmless) < len(changes):
                step.counts["table_files"] += len(changes) - len(harmless)
            yield harmless
            if time.monotonic() >= deadline and len(batch) == _KEYS_PER_BATCH:
                step.next = batch[-1][0]
                return

    def _changes(self, step: UndoStep, after: str) -> Iterator[tuple[str, Change | None]]:
        """Yield each key with its change, and count what lifecycle rules have made unknown."""
        # A member may be allowed to list a selected folder, but not the one that contains it.
        prefix = commonprefix([item.key for item in self.selection.items])  # noqa: RUF071 - keys are not paths
        past = PastTime(self.objects, prefix, self.moment)
        folders = (item.key for item in self.selection.items if item.is_folder)
        if self.mode == "rewind" and any(map(past.incompleteness, folders)):
            step.counts["incomplete"] = 1
        for current, older in histories(self._versions(after)):
            try:
                yield current.key, PLANNERS[self.mode](current, older, past)
            except UnknownPastError:
                step.counts["unknown"] += 1
                yield current.key, None

    def _versions(self, after: str) -> Iterator[Version]:
        for item in self.selection.items:
            has_more, position = item.key > after or (item.is_folder and after.startswith(item.key)), (after, "")
            while has_more:
                query = versions_query(item.key, limit=0 if item.is_folder else 50, after=position)
                page = self.objects.list_versions(query)
                yield from (each for each in page.versions if item.is_folder or each.key == item.key)
                position = page.next_key, page.next_version
                has_more = page.is_truncated and (item.is_folder or page.next_key == item.key)
