"""Names the files of earlier exports whose objects are gone. They may be the only copies, so they are never deleted."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from typing import Final

from anvil_cli.names import escape_unprintable, fold_name
from anvil_cli.output import CommandOutput, counted
from anvil_cli.spool import ListingSpool
from anvil_cli.tree_diff import TreeEntry
from anvil_durability.export.file_names import METADATA_SUFFIX, RENAMED, VERSIONS, metadata_name
from anvil_durability.export.folder import ExportFolder
from anvil_durability.export.source import ExportRequest

_BUCKET_NAME: Final = re.compile(r"[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]")


class LeftoverFiles:
    """Compares the selected part of the folder with the names that this run has used."""

    def __init__(self, folder: ExportFolder, request: ExportRequest, output: CommandOutput, used: ListingSpool) -> None:
        self._folder = folder
        self._request = request
        self._output = output
        self._used = used

    def mark_used(self, names: Iterable[str]) -> None:
        self._used.extend(TreeEntry(self._normalize(name), 0, 0) for name in names)

    def report(self, skipped_buckets: Iterable[str]) -> None:
        """Print the leftover files, including those of deleted buckets."""
        buckets = self._request.buckets or filter(_BUCKET_NAME.fullmatch, os.listdir(self._folder.root))
        count = 0
        for bucket in sorted(set(buckets).difference(skipped_buckets)):
            for name in self._find(bucket):
                self._output.result(f"{escape_unprintable(name)} is left over", name=name, status="leftover")
                count += 1
        if count:
            self._output.notice(
                f"the folder has {counted(count, 'leftover file')}, whose objects are gone or now have other files; "
                "nothing was deleted"
            )

    def _find(self, bucket: str) -> Iterator[str]:
        prefix = self._request.prefix
        yield from (
            name
            for name in self._unused(bucket, prefix)
            if name.removesuffix(METADATA_SUFFIX).startswith(f"{bucket}/{prefix}")
        )
        if self._request.with_versions:
            top = f"{VERSIONS}/{bucket}"
            yield from (
                name for name in self._unused(top, prefix) if name.rpartition("/")[0].startswith(f"{top}/{prefix}")
            )
        yield from filter(self._is_selected, self._unused(f"{RENAMED}/{bucket}", ""))

    def _is_selected(self, renamed: str) -> bool:
        """Return whether the request covers a renamed file, whose key only its metadata file knows."""
        for name in (metadata_name(renamed), renamed):
            if fields := self._folder.read_metadata(f"{self._folder.root}/{name}"):
                is_wanted = self._request.with_versions or (fields["is_latest"] and not fields["is_delete_marker"])
                return is_wanted and str(fields["key"]).startswith(self._request.prefix)
        return not self._request.prefix

    def _unused(self, top: str, prefix: str) -> Iterator[str]:
        """Yield the unused files below `top`, without entering folders that cannot match the prefix."""
        if (path := self._folder.root / top).is_symlink() or not path.is_dir():
            return
        start = f"{top}/{prefix}"
        listings = [self._list(f"{top}/")]  # A key can have too many slashes for recursion.
        while listings:
            if (name := next(listings[-1], None)) is None:
                listings.pop()
            elif name.endswith("/"):
                if name.startswith(start) or start.startswith(name):
                    listings.append(self._list(name))
            elif not any(self._normalize(each) in self._used for each in (name.removesuffix(METADATA_SUFFIX), name)):
                yield name

    def _list(self, folder: str) -> Iterator[str]:
        try:
            with os.scandir(self._folder.root / folder) as entries:
                for entry in entries:
                    if entry.is_dir(follow_symlinks=False):
                        yield f"{folder}{entry.name}/"
                    elif entry.is_file(follow_symlinks=False):
                        yield folder + entry.name
        except OSError as error:
            self._output.notice(f"{folder} cannot be checked for leftover files: {error.strerror}")

    def _normalize(self, name: str) -> str:
        return fold_name(name) if self._folder.ignores_case else name
