"""The `sync` command, which copies differences and, with `--delete`, removes what is confirmed absent at the source."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from itertools import dropwhile
from pathlib import Path
from typing import Final

from anvil.s3.errors import CommandFailed
from anvil_cli.commands.batch_delete import batches, remove_file, remove_objects
from anvil_cli.commands.content_compare import followed, link_target, same_content
from anvil_cli.commands.copier import Copier, Task, below
from anvil_cli.names import parents, shown
from anvil_cli.patterns import Chosen
from anvil_cli.s3.locations import Local, Location, Remote
from anvil_cli.spool import Spool
from anvil_cli.transfers.local_files import Gap, is_absent, remove_empty_folders
from anvil_cli.tree_diff import Entry, Pair, is_newer, is_same_second, pairs

_CONFIRMED_AT_ONCE: Final = 50
"""The size of a batch of deletions. It is small because each name is checked shortly before its batch is sent."""


class Sync:
    def __init__(
        self, copier: Copier, source: Location, target: Location, chosen: Chosen, *, delete: bool, by_content: bool
    ) -> None:
        copier.check(source, target)
        if isinstance(source, Local) and not Path(source.path).is_dir():
            raise CommandFailed(f"{shown(source.path)} is no folder")
        copier.check_folders(source, target, deletes=delete)
        self._copier, self._session = copier, copier.session
        self._source, self._target, self._chosen = source, target, chosen
        self._delete, self._by_content = delete, by_content
        self._place = copier.placing(target, deletes=delete)
        self._is_incomplete = False

    def run(self) -> None:
        """Copy new and changed entries, then delete surplus ones if all copies succeeded.

        A file that replaces a folder, or the reverse, is copied after the deletions.
        """
        with Spool() as sources, Spool() as targets, Spool() as surplus, Spool() as blocked:
            sources.extend(self._session.entries(self._source, self._chosen, self._gap_in_source))
            if self._delete and not any(map(self._shows_that_source_exists, sources)):
                names = shown(str(self._source)), shown(str(self._target))
                raise CommandFailed(f"{names[0]} has nothing to copy: --delete would empty {names[1]}")
            if isinstance(self._target, Remote) or Path(self._target.path).exists():
                targets.extend(self._session.entries(self._target, self._chosen, self._gap_in_target))
            if self._delete:
                surplus.extend(pair.target for pair in self._pairs(sources, targets) if pair.target and not pair.source)
            self._session.run(self._updates(self._pairs(sources, targets), surplus, blocked))
            if not surplus.is_empty and (self._is_incomplete or self._copier.has_failed):
                self._session.output.notice("nothing was deleted, because of the errors above: fix or --exclude them")
            else:
                self._session.run(partial(self._remove, batch) for batch in batches(surplus, _CONFIRMED_AT_ONCE))
                self._remove_folders(sources, surplus, blocked)
            self._session.run(map(self._copy, blocked))

    def _shows_that_source_exists(self, entry: Entry) -> bool:
        """Return whether this entry proves that the source is not empty.

        A folder with only excluded files, such as `.DS_Store`, may be an unmounted drive.
        """
        return not self._chosen.selects_by_default or self._chosen(entry.name)

    def _pairs(self, sources: Spool, targets: Spool) -> Iterator[Pair]:
        return (pair for pair in pairs(sources, targets) if self._chosen(pair.name))

    def _gap_in_source(self, text: str, gap: Gap) -> None:
        self._is_incomplete |= gap is Gap.UNREADABLE
        self._session.report_gap(text, gap)

    def _gap_in_target(self, text: str, gap: Gap) -> None:
        if self._delete and gap is Gap.UNREADABLE:
            self._session.report_gap(text, gap)

    def _updates(self, found: Iterator[Pair], surplus: Spool, blocked: Spool) -> Iterator[Task]:
        for pair in found:
            source, target = pair.source, pair.target
            if source is None or (source.is_folder_marker and (target or self._is_local_folder(source.name))):
                continue
            if target is None:
                if self._delete and self._is_blocked(source.name, surplus):
                    blocked.extend((source,))
                else:
                    yield self._copy(source)
            elif self._needs_a_closer_look(source, target) or (target.may_be_link and not surplus.is_empty):
                yield partial(self._copy_if_different, source, target, deletes=not surplus.is_empty)
            elif is_newer(source, target):
                yield self._copy(source)

    def _is_local_folder(self, name: str) -> bool:
        return isinstance(self._target, Local) and os.path.isdir(str(below(self._target, name)))  # noqa: PTH112

    def _is_blocked(self, name: str, surplus: Spool) -> bool:
        """Return whether a folder has the name of this file, or a file has the name of one of its folders."""
        return surplus.has_below(name) or any(map(surplus.__contains__, parents(name))) or self._is_local_folder(name)

    def _copy(self, entry: Entry) -> Task:
        place, to_disk = partial(self._place, entry.name), isinstance(self._target, Local)
        return self._copier.task(below(self._source, entry.name), entry, place, to_disk=to_disk)

    def _needs_a_closer_look(self, source: Entry, target: Entry) -> bool:
        sides = ((self._source, source), (self._target, target))
        may_be_link = any(isinstance(folder, Remote) and entry.may_be_link for folder, entry in sides)
        return may_be_link or (source.size == target.size and self._compares_content(source, target))

    def _compares_content(self, source: Entry, target: Entry) -> bool:
        """Return whether the entries must be compared by content instead of by time.

        Times within the same second do not show which is newer, unless a download has set the time of the file.
        """
        if self._by_content or not is_same_second(source, target):
            return self._by_content
        if isinstance(self._source, Remote) and isinstance(self._target, Remote):
            return True
        has_whole_seconds = isinstance(self._target, Local) and target.modified.is_integer()
        return not has_whole_seconds and abs(source.modified - target.modified) > 0.0005

    def _copy_if_different(self, source: Entry, target: Entry, *, deletes: bool) -> None:
        with self._copier.reporting(below(self._source, source.name)):
            if not self._is_current(source, target) or (deletes and target.may_be_link and self._will_break(target)):
                self._copy(source)()

    def _is_current(self, source: Entry, target: Entry) -> bool:
        linked = followed(self._session, (self._source, source)), followed(self._session, (self._target, target))
        if not any(linked) and not self._compares_content(source, target):
            return not is_newer(source, target)
        return same_content(self._session, (self._source, linked[0] or source), (self._target, linked[1] or target))

    def _will_break(self, link: Entry) -> bool:
        """Return whether this is a link in the target to something that `--delete` may remove."""
        if isinstance(self._target, Local):
            path, root = Path(self._target.path, link.name), Path(self._target.path).resolve()
            end = path.resolve()
            if (path.parent / path.readlink()).is_symlink():  # Any link in a chain may be removed.
                return True
            return end.is_relative_to(root) and self._is_absent(str(end.relative_to(root)))
        key, prefix = link_target(self._session, (self._target, link)), self._target.folder().place.key
        return bool(key) and key.startswith(prefix) and self._is_absent(key.removeprefix(prefix))

    def _remove(self, entries: Sequence[Entry]) -> None:
        absent, dry_run = [], self._copier.dry_run
        for entry in entries:
            with self._copier.reporting(below(self._source, entry.name)):
                if self._is_absent(entry.name):
                    absent.append(replace(entry, etag="") if entry.is_folder_marker else entry)
        if isinstance(self._target, Remote):
            prefix = self._target.folder().place.key
            etags = {prefix + entry.name: entry.etag for entry in absent}
            remove_objects(self._session, self._target, etags, dry_run=dry_run, lists_again=True)
            return
        for entry in absent:
            remove_file(self._session.output, str(below(self._target, entry.name)), entry, dry_run=dry_run)

    def _is_absent(self, name: str) -> bool:
        """Check directly whether the source lacks this name.

        Listings omit skipped, hidden and newly created entries.
        """
        if isinstance(self._source, Local):
            return is_absent(self._source.path, name)
        place = self._source.at(self._source.folder().place.key + name).place
        try:
            place.key.encode()
        except UnicodeEncodeError:  # No key can have this file's name.
            return True
        return self._session.store(self._source).find(place) is None

    def _remove_folders(self, sources: Spool, surplus: Spool, blocked: Spool) -> None:
        """Remove local folders that the deletions have emptied, and empty ones that are in the way of a file."""
        if self._copier.dry_run:
            return
        if isinstance(self._target, Remote):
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

    def _remove_implicit_folders(self, target: Remote, surplus: Spool, blocked: Spool) -> None:
        """Delete emptied remote folders whose names are needed for objects.

        SeaweedFS retains an emptied folder for a while, omits it from listings, and rejects an object with its name.
        """
        if blocked.is_empty:
            return
        store = self._session.store(target)
        for entry in surplus:
            folders = list(dropwhile(lambda folder: folder not in blocked, parents(entry.name)))
            with self._copier.reporting(below(target, entry.name)):
                for folder in reversed(folders):
                    place = target.at(f"{target.folder().place.key}{folder}/").place
                    if next(store.entries(place, page_size=1), None) is None and store.find(place):
                        store.delete(place)
