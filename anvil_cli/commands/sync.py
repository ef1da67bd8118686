"""The `sync` command, which copies differences and, with `--delete`, removes what is confirmed absent at the source."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import dropwhile
from pathlib import Path
from typing import Final

from anvil.s3.errors import CommandFailed
from anvil_cli.commands.batch_delete import batches, remove_file, remove_objects
from anvil_cli.commands.content_compare import NotComparable, link_target
from anvil_cli.commands.copier import Copier, TransferTask, join_location
from anvil_cli.commands.folder_comparison import ComparisonMode, FolderComparison
from anvil_cli.names import escape_unprintable, parents
from anvil_cli.patterns import NameFilter
from anvil_cli.s3.locations import LocalLocation, Location, RemoteLocation
from anvil_cli.spool import ListingSpool
from anvil_cli.transfers.local_files import SkipReason, is_absent, remove_empty_folders
from anvil_cli.tree_diff import EntryPair, TreeEntry, is_newer, pair_entries

_DELETE_BATCH_SIZE: Final = 50
"""The size of a batch of deletions. It is small because each name is checked shortly before its batch is sent."""


class FolderSync:
    def __init__(
        self,
        copier: Copier,
        source: Location,
        target: Location,
        name_filter: NameFilter,
        *,
        delete: bool,
        mode: ComparisonMode,
    ) -> None:
        copier.check(source, target)
        if isinstance(source, LocalLocation) and not Path(source.path).is_dir():
            raise CommandFailed(f"{escape_unprintable(source.path)} is no folder")
        copier.check_folders(source, target, deletes=delete)
        self._copier, self._session = copier, copier.session
        self._source, self._target, self._name_filter = source, target, name_filter
        self._delete = delete
        self._comparison = FolderComparison(self._session, source, target, mode)
        self._copies_newer = mode is ComparisonMode.CONTENT and all(
            isinstance(side, RemoteLocation) for side in (source, target)
        )
        copier.on_copied = self._comparison.record_copy
        self._resolve_target = copier.target_resolver(target, deletes=delete)
        self._is_incomplete = False

    def run(self) -> None:
        """Copy new and changed entries, then delete surplus ones if all copies succeeded.

        A file that replaces a folder, or the reverse, is copied after the deletions.
        """
        with (
            self._comparison,
            ListingSpool() as sources,
            ListingSpool() as targets,
            ListingSpool() as surplus,
            ListingSpool() as blocked,
        ):
            sources.extend(self._session.entries(self._source, self._name_filter, self._on_source_skipped))
            if self._delete and not any(map(self._proves_source_exists, sources)):
                names = escape_unprintable(str(self._source)), escape_unprintable(str(self._target))
                raise CommandFailed(f"{names[0]} has nothing to copy: --delete would empty {names[1]}")
            if isinstance(self._target, RemoteLocation) or Path(self._target.path).exists():
                targets.extend(self._session.entries(self._target, self._name_filter, self._on_target_skipped))
            if self._delete:
                surplus.extend(pair.target for pair in self._pairs(sources, targets) if pair.target and not pair.source)
            self._session.run(self._updates(self._pairs(sources, targets), surplus, blocked))
            if not surplus.is_empty and (self._is_incomplete or self._copier.has_failed):
                self._session.output.notice("nothing was deleted, because of the errors above: fix or --exclude them")
            else:
                self._session.run(partial(self._remove, batch) for batch in batches(surplus, _DELETE_BATCH_SIZE))
                self._remove_folders(sources, surplus, blocked)
            self._session.run(map(self._copy, blocked))
            self._comparison.forget_others(sources)

    def _proves_source_exists(self, entry: TreeEntry) -> bool:
        """Return whether this entry proves that the source is not empty.

        A folder with only excluded files, such as `.DS_Store`, may be an unmounted drive.
        """
        return not self._name_filter.selects_by_default or self._name_filter(entry.name)

    def _pairs(self, sources: ListingSpool, targets: ListingSpool) -> Iterator[EntryPair]:
        return (pair for pair in pair_entries(sources, targets) if self._name_filter(pair.name))

    def _on_source_skipped(self, text: str, gap: SkipReason) -> None:
        self._is_incomplete |= gap is SkipReason.UNREADABLE
        self._session.report_skipped(text, gap)

    def _on_target_skipped(self, text: str, gap: SkipReason) -> None:
        if self._delete and gap is SkipReason.UNREADABLE:
            self._session.report_skipped(text, gap)

    def _updates(
        self, found: Iterator[EntryPair], surplus: ListingSpool, blocked: ListingSpool
    ) -> Iterator[TransferTask]:
        for pair in found:
            source, target = pair.source, pair.target
            if source is None or (source.is_folder_marker and (target or self._is_local_folder(source.name))):
                continue
            if target is None:
                if self._delete and self._is_blocked(source.name, surplus):
                    blocked.extend((source,))
                else:
                    yield self._copy(source)
                continue
            difference = self._comparison.listed_difference(source, target)
            if difference or self._may_have_new_metadata(source, target):
                yield self._copy(source)
            elif difference is None or (target.may_be_link and not surplus.is_empty):
                yield partial(self._copy_if_different, source, target, deletes=not surplus.is_empty)

    def _may_have_new_metadata(self, source: TreeEntry, target: TreeEntry) -> bool:
        """Return whether an object was written again after its copy. Its ETag does not show a change of metadata."""
        is_rewritten = self._copies_newer and source.size == target.size and is_newer(source, target)
        return is_rewritten and not self._comparison.was_copied(source, target)

    def _is_local_folder(self, name: str) -> bool:
        return isinstance(self._target, LocalLocation) and os.path.isdir(str(join_location(self._target, name)))  # noqa: PTH112

    def _is_blocked(self, name: str, surplus: ListingSpool) -> bool:
        """Return whether a folder has the name of this file, or a file has the name of one of its folders."""
        return surplus.has_below(name) or any(map(surplus.__contains__, parents(name))) or self._is_local_folder(name)

    def _copy(self, entry: TreeEntry) -> TransferTask:
        place, to_disk = partial(self._resolve_target, entry.name), isinstance(self._target, LocalLocation)
        return self._copier.task(join_location(self._source, entry.name), entry, place, to_disk=to_disk)

    def _copy_if_different(self, source: TreeEntry, target: TreeEntry, *, deletes: bool) -> None:
        with self._copier.reporting(join_location(self._source, source.name)):
            if not self._is_current(source, target) or (deletes and target.may_be_link and self._will_break(target)):
                self._copy(source)()

    def _is_current(self, source: TreeEntry, target: TreeEntry) -> bool:
        try:
            return not self._comparison.difference(source, target)
        except NotComparable:
            return False

    def _will_break(self, link: TreeEntry) -> bool:
        """Return whether this is a link in the target to something that `--delete` may remove."""
        if isinstance(self._target, LocalLocation):
            path, root = Path(self._target.path, link.name), Path(self._target.path).resolve()
            end = path.resolve()
            if (path.parent / path.readlink()).is_symlink():  # Any link in a chain may be removed.
                return True
            return end.is_relative_to(root) and self._is_absent(str(end.relative_to(root)))
        key, prefix = link_target(self._session, (self._target, link)), self._target.folder().place.key
        return bool(key) and key.startswith(prefix) and self._is_absent(key.removeprefix(prefix))

    def _remove(self, entries: Sequence[TreeEntry]) -> None:
        absent, dry_run = [], self._copier.dry_run
        for entry in entries:
            with self._copier.reporting(join_location(self._source, entry.name)):
                if self._is_absent(entry.name):
                    absent.append(entry._replace(etag="") if entry.is_folder_marker else entry)
        if isinstance(self._target, RemoteLocation):
            prefix = self._target.folder().place.key
            etags = {prefix + entry.name: entry.etag for entry in absent}
            remove_objects(self._session, self._target, etags, dry_run=dry_run, recheck=True)
            return
        for entry in absent:
            remove_file(self._session.output, str(join_location(self._target, entry.name)), entry, dry_run=dry_run)

    def _is_absent(self, name: str) -> bool:
        """Check directly whether the source lacks this name.

        Listings omit skipped, hidden and newly created entries.
        """
        if isinstance(self._source, LocalLocation):
            return is_absent(self._source.path, name)
        place = self._source.at(self._source.folder().place.key + name).place
        try:
            place.key.encode()
        except UnicodeEncodeError:  # No key can have this file's name.
            return True
        return self._session.store(self._source).find(place) is None

    def _remove_folders(self, sources: ListingSpool, surplus: ListingSpool, blocked: ListingSpool) -> None:
        """Remove local folders that the deletions have emptied, and empty ones that are in the way of a file."""
        if self._copier.dry_run:
            return
        if isinstance(self._target, RemoteLocation):
            self._remove_implicit_folders(self._target, surplus, blocked)
            return
        for entry in surplus:
            with suppress(OSError):  # The folder is not empty.
                for folder in reversed(parents(entry.name)):
                    if not sources.has_below(folder):
                        Path(self._target.path, folder).rmdir()
        for entry in blocked:
            if not sources.has_below(entry.name):
                remove_empty_folders(self._target.path, entry.name)

    def _remove_implicit_folders(self, target: RemoteLocation, surplus: ListingSpool, blocked: ListingSpool) -> None:
        """Delete emptied remote folders whose names are needed for objects.

        SeaweedFS retains an emptied folder for a while, omits it from listings, and rejects an object with its name.
        """
        if blocked.is_empty:
            return
        store = self._session.store(target)
        for entry in surplus:
            folders = list(dropwhile(lambda folder: folder not in blocked, parents(entry.name)))
            with self._copier.reporting(join_location(target, entry.name)):
                for folder in reversed(folders):
                    place = target.at(f"{target.folder().place.key}{folder}/").place
                    if next(store.entries(place, page_size=1), None) is None and store.find(place):
                        store.delete(place)
