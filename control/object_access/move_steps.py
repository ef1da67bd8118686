"""Plans and applies the copy or move of a selection in steps of a few seconds, which the browser drives."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from dataclasses import dataclass, field
from http import HTTPStatus
from itertools import islice
from typing import Final

from anvil.s3.errors import S3ResponseError
from anvil.s3.protocol import objects_query
from anvil.s3.table_folders import TableFolders
from control.object_access import details
from control.object_access.client import DELIMITER, GatewayError
from control.object_access.file_names import name_problem
from control.object_access.listings import Cursor, Entry, Scanner
from control.object_access.object_moves import ObjectMover, PartialCopy, SourceKept
from control.object_access.selections import Selection
from control.object_access.undo_steps import STEP_SECONDS
from control.store_access import StoreTimeout

KEYS_PER_STEP: Final = 200
"""The most objects that one step changes. The browser sends as many of the plan's conflicts with it."""
_THREADS: Final = 8
_LARGE_BYTES: Final = 64 << 20
"""The size above which an object is copied alone, so that a step stays short."""


@dataclass(slots=True)
class MoveStep:
    counts: Counter[str] = field(default_factory=Counter)
    conflicts: list[tuple[str, str, str]] = field(default_factory=list)
    """In a plan, the key, the new key and the ETag of the object that is there already."""
    failures: list[str] = field(default_factory=list)
    done: list[str] = field(default_factory=list)
    only_copied: list[str] = field(default_factory=list)
    """The keys of a move that were copied and then kept."""
    unfinished: PartialCopy | None = None
    next: str | None = None
    """The key after which the next step continues, or None at the end."""


class SelectionMove:
    """Puts the selection into `folder` of the target bucket. A single item can get a new `name`.

    The constructor raises `GatewayError` for a destination that cannot work.
    """

    def __init__(self, mover: ObjectMover, selection: Selection, folder: str, name: str = "") -> None:
        self._mover, self._selection = mover, selection
        self._tables = TableFolders(mover.source.objects)
        first, base = selection.items[0], selection.base
        if folder != base and (folder := folder.strip(DELIMITER)):
            _require_usable(folder)
            folder += DELIMITER
        self._old, self.destination = base, folder
        if len(selection.items) == 1 and first.key:
            self._old, ending = first.key, DELIMITER if first.key.endswith(DELIMITER) else ""
            name = name.removesuffix(ending)
            _require_usable(name)
            self.destination = folder + name + ending
        for item in selection.items if mover.is_one_bucket else ():
            if self.new_key(item.key) == item.key:
                raise GatewayError(HTTPStatus.BAD_REQUEST, "", "Choose another name or folder.")
            if item.is_folder and self.new_key(item.key).startswith(item.key):
                raise GatewayError(HTTPStatus.BAD_REQUEST, "", f"The folder {item.key} cannot be put into itself.")

    def new_key(self, key: str) -> str:
        return self.destination + key[len(self._old) :]

    def plan(self, after: str) -> MoveStep:
        """Count the objects, and name those that exist at the destination."""
        step, deadline, is_free = MoveStep(), time.monotonic() + STEP_SECONDS, self._is_destination_empty()
        for entry in self._entries(after):
            step.counts.update(objects=1, size=entry.size)
            new_key, is_folder = self.new_key(entry.key), entry.key.endswith(DELIMITER) and not entry.size
            if not (is_free or is_folder) and (etag := details.current_etag(self._mover.target.objects, new_key)):
                step.conflicts.append((entry.key, new_key, etag))
            if time.monotonic() >= deadline:
                step.next = entry.key
                break
        return step

    def apply(self, after: str, conflicts: Mapping[str, str], begun: PartialCopy | None) -> MoveStep:
        """Copy or move the next objects.

        `conflicts` has the user's answers by source key: the ETag of the object to replace, or "" to skip the source.
        """
        step, deadline = MoveStep(), time.monotonic() + STEP_SECONDS
        entries = list(islice(self._entries(after), KEYS_PER_STEP))
        if begun is not None and not any(each.key == begun.key for each in entries[:1]):
            self.abandon(begun)  # The source is gone, or a new object precedes it and the copy starts again.
            begun = None
        with ThreadPoolExecutor(_THREADS, "move") as pool:
            for batch in _batches(entries):
                # The context holds the user's TLS state, which policies can test.
                running = [
                    pool.submit(copy_context().run, self._apply_one, entry, conflicts, begun, deadline)
                    for entry in batch
                ]
                for entry, future in zip(batch, running, strict=True):
                    _add_outcome(step, entry, future.result())
                begun, after = None, after if step.unfinished else batch[-1].key
                if step.unfinished or time.monotonic() >= deadline:
                    step.next = after
                    return step
        step.next = after if len(entries) == KEYS_PER_STEP else None
        return step

    def abandon(self, begun: PartialCopy) -> None:
        self._mover.abandon(self.new_key(begun.key), begun.upload_id)

    def _apply_one(
        self, entry: Entry, conflicts: Mapping[str, str], begun: PartialCopy | None, deadline: float
    ) -> str | PartialCopy | Exception:
        mover, new_key = self._mover, self.new_key(entry.key)
        if conflicts.get(entry.key) == "":
            return "skipped"
        try:
            if mover.is_one_bucket and self._selection.contains(new_key):
                return GatewayError(HTTPStatus.CONFLICT, "", f"Its new name, {new_key}, is part of the selection.")
            if mover.moves and (table := self._tables.folder_of(entry.key)) is not None:
                return GatewayError(HTTPStatus.CONFLICT, "", f"The Iceberg table in {table or '/'} needs it here.")
            replaces = conflicts.get(entry.key, "")
            unfinished = mover.transfer(
                entry.key,
                new_key,
                size=entry.size,
                replaces=replaces,
                begun=begun if begun and begun.key == entry.key else None,
                deadline=deadline,
            )
        except (GatewayError, S3ResponseError, StoreTimeout) as error:
            return error
        return unfinished or "done"

    def _entries(self, after: str) -> Iterator[Entry]:
        """Yield the selected objects with their current sizes. A selected object that is gone has the size 0."""
        objects, single = self._mover.source.objects, {item.key for item in self._selection.items if not item.is_folder}
        for entry in self._selection.scan(Scanner(objects), Cursor(after)):
            listed = details.listed_object(objects, entry.key) if entry.key in single else None
            yield entry if listed is None else entry._replace(size=listed.size)

    def _is_destination_empty(self) -> bool:
        try:
            return not self._mover.target.objects.list_objects(objects_query(self.destination, limit=1)).objects
        except GatewayError as error:
            if error.status != HTTPStatus.FORBIDDEN:
                raise
            return False


def _require_usable(path: str) -> None:
    if problem := name_problem(path):
        raise GatewayError(HTTPStatus.BAD_REQUEST, "", f"“{path}” cannot be used. {problem}")


def _batches(entries: list[Entry]) -> Iterator[list[Entry]]:
    batch: list[Entry] = []
    for entry in entries:
        if batch and (len(batch) == _THREADS or max(entry.size, batch[-1].size) > _LARGE_BYTES):
            yield batch
            batch = []
        batch.append(entry)
    if batch:
        yield batch


def _add_outcome(step: MoveStep, entry: Entry, outcome: str | PartialCopy | Exception) -> None:
    if isinstance(outcome, PartialCopy):
        step.unfinished = outcome
        return
    step.counts.update({outcome if isinstance(outcome, str) else "failed": 1, "size": entry.size})
    if isinstance(outcome, Exception):
        step.failures.append(f"{entry.key}: {outcome.message if isinstance(outcome, S3ResponseError) else outcome}")
    if isinstance(outcome, SourceKept):
        step.only_copied.append(entry.key)
    elif outcome == "done":
        step.done.append(entry.key)
