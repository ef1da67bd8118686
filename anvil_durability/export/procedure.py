"""Exports the selected buckets, and reports every version that gets another name or cannot be written."""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import AsyncExitStack, aclosing
from dataclasses import dataclass, replace
from typing import Any, Final

from anvil_cli.names import escape_unprintable
from anvil_cli.output import CommandOutput, counted
from anvil_cli.spool import ListingSpool
from anvil_durability.backup.rows.snapshot import open_connection
from anvil_durability.backup.targets.base import DamagedFile
from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.databases.long_transactions import disable_timeouts
from anvil_durability.export import file_names
from anvil_durability.export.database_contents import DatabaseContents
from anvil_durability.export.folder import ExportFolder, FileState, file_time
from anvil_durability.export.leftovers import LeftoverFiles
from anvil_durability.export.objects import SourceObjects, describe_version, open_objects, version_to_read
from anvil_durability.export.source import ExportFailed, ExportRequest, ExportSource
from control.directory.lookups import load_bucket
from control.models import Bucket
from control.services.buckets import unclaimed_buckets
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.pages import ListedVersion
from dataplane.crypto.content_keys import ContentKeys
from dataplane.crypto.keys import KeyRing
from dataplane.crypto.vault import VaultTransit
from dataplane.errors import CustomerKeyNeeded, DomainError, MetadataUnavailable, ObjectDamaged
from dataplane.metadata.database.tables import OBJECT_VERSION, UPLOAD
from dataplane.transport.base import ShardFailure

_CONCURRENT_VERSIONS: Final = 16
_COMMIT_SECONDS: Final = 5.0
"""The time after which finished files get their names, which bounds the work that an interruption repeats."""
_OUTCOMES: Final = {"written": "written", "there": "were there", "renamed": "renamed", "failed": "failed"}
_SELECTED: Final = "bucket_id = ANY (%(ids)s) AND starts_with(key, %(prefix)s)"
_TOTALS: Final = f"""
    SELECT coalesce(sum(size) FILTER (WHERE is_current OR %(versions)s), 0)::bigint,
        count(*) FILTER (WHERE NOT (is_current OR %(versions)s)), (SELECT count(*) FROM {UPLOAD} WHERE {_SELECTED})
    FROM {OBJECT_VERSION} WHERE {_SELECTED}
    """  # noqa: S608


class _NameTakenError(Exception):
    def __init__(self, path: str, difference: str = "size or time") -> None:
        super().__init__(f"{path} exists with another {difference}, and stays; move it away, or use an empty folder")


@dataclass(frozen=True, slots=True)
class Exporter:
    source: ExportSource
    folder: ExportFolder
    request: ExportRequest
    output: CommandOutput

    def run(self, ring: KeyRing, vault: VaultTransit | None) -> None:
        """Raises `ExportFailed`, `BackupFailed`, `MetadataUnavailable` or OSError if the export cannot continue."""
        (buckets, elsewhere), request = self._buckets(), self.request
        for bucket in elsewhere:
            advice = "export it from there, and select this region's buckets with --bucket"
            self.output.failure(bucket.name, f"the bucket is in the region {bucket.region}; {advice}")
        for unclaimed in () if request.buckets else unclaimed_buckets.find(self.source.region):
            advice = "run `anvil admin buckets reclaim` on a node with this data, and export it from there"
            self.output.failure(unclaimed.label, f"the global database lacks this bucket; {advice}")
        with open_connection(self.source.urls[REGIONAL_ALIAS]) as connection:
            ids = [bucket.id for bucket in buckets]
            selection = {"ids": ids, "prefix": request.prefix, "versions": request.with_versions}
            [(total, noncurrent, uploads)] = connection.execute(_TOTALS, selection)
        self.output.expect(total)
        self.output.finalize_total()
        try:
            with ListingSpool() as used:
                leftovers = LeftoverFiles(self.folder, request, self.output, used)
                found = asyncio.run(self._export(buckets, leftovers, ring, vault))
                leftovers.report(skipped_buckets=[bucket.name for bucket in elsewhere])
        except (ExceptionGroup, OSError) as failure:
            error = failure.exceptions[0] if isinstance(failure, ExceptionGroup) else failure
            if isinstance(error, OSError) and not isinstance(error, BrokenPipeError):
                advice = "Correct that, and run the command again to resume."
                raise ExportFailed(f"{self.folder.root} cannot be written: {error}. {advice}") from None
            raise error from None
        self.folder.flush()
        if request.prefix and not found:
            raise ExportFailed(f"No key begins with {request.prefix!r}. A prefix does not include the bucket's name.")
        omitted = [f"{counted(noncurrent, 'noncurrent version')} (add --versions)"] if noncurrent else []
        omitted += [counted(uploads, "unfinished upload")] if uploads else []
        self.output.notice(f"not exported: {', '.join([*omitted, 'settings and identities (see `anvil describe`)'])}")

    def _buckets(self) -> tuple[list[BucketRecord], list[BucketRecord]]:
        """Return the selected buckets of the source's region, and those of other regions."""
        known = {name: found for name in Bucket.objects.values_list("name", flat=True) if (found := load_bucket(name))}
        if unknown := [name for name in self.request.buckets if name not in known]:
            raise ExportFailed(f"The source has no bucket {unknown[0]!r}. It has: {', '.join(known) or 'none'}.")
        selected, region = [known[name] for name in dict.fromkeys(self.request.buckets or known)], self.source.region
        return [each for each in selected if each.region == region], [
            each for each in selected if each.region != region
        ]

    async def _export(
        self, buckets: Sequence[BucketRecord], leftovers: LeftoverFiles, ring: KeyRing, vault: VaultTransit | None
    ) -> int:
        total, prefix = 0, self.request.prefix
        async with AsyncExitStack() as stack:
            objects = await stack.enter_async_context(open_objects(self.source, ring, vault))
            connection = stack.enter_context(open_connection(self.source.urls[REGIONAL_ALIAS]))
            disable_timeouts(connection)
            contents = DatabaseContents(connection, objects, ContentKeys(ring), self.folder, self.output)
            stack.push_async_callback(contents.aclose)
            for bucket in buckets:
                counts = await _BucketExport(self, objects, bucket).run(leftovers)
                summary = ", ".join(f"{counts[name]:,} {words}" for name, words in _OUTCOMES.items())
                self.output.result(
                    f"{bucket.name}: {summary}", bucket=bucket.name, **{name: counts[name] for name in _OUTCOMES}
                )
                total += counts.total() + await contents.export_groups(bucket, prefix)
                total += contents.export_catalog(bucket, prefix)
                self.folder.commit()
            if not (self.request.buckets or prefix):
                await contents.export_vectors()
                self.folder.commit()
        return total


class _BucketExport:
    def __init__(self, exporter: Exporter, objects: SourceObjects, bucket: BucketRecord) -> None:
        self._folder = exporter.folder
        self._request = exporter.request
        self._output = exporter.output
        self._remedy = exporter.source.remedy
        self._objects = objects
        self._bucket = bucket
        self._counts: Counter[str] = Counter()
        self._page_names: list[str] = []
        self._commit_at = time.monotonic() + _COMMIT_SECONDS

    async def run(self, leftovers: LeftoverFiles) -> Counter[str]:
        if self._folder.path(f"{self._bucket.name}/") is None:
            raise ExportFailed(
                f"A file or a link in the folder has the name of the bucket {self._bucket.name}. Move it."
            )
        async for versions, folders in self._objects.pages(self._bucket, self._request.prefix):
            wanted = [
                each for each in versions if self._request.with_versions or (each.is_current and not each.delete_marker)
            ]
            waiting = iter(wanted)
            async with asyncio.TaskGroup() as group:
                for _ in range(_CONCURRENT_VERSIONS):
                    group.create_task(self._export_each(waiting, folders))
            self._folder.commit()
            leftovers.mark_used(self._page_names)
            self._page_names.clear()
        return self._counts

    async def _export_each(self, waiting: Iterator[ListedVersion], folders: set[str]) -> None:
        for listed in waiting:
            try:
                await self._export_version(listed, is_also_folder=listed.is_current and listed.key in folders)
            except MetadataUnavailable:
                raise
            except (DomainError, DamagedFile, ShardFailure, _NameTakenError) as error:
                self._counts["failed"] += 1
                self._output.failure(self._label(listed), escape_unprintable(self._explain(error)))
            if time.monotonic() > self._commit_at:
                self._folder.commit()
                self._commit_at = time.monotonic() + _COMMIT_SECONDS

    async def _export_version(self, listed: ListedVersion, *, is_also_folder: bool) -> None:
        # The file of a link has the content and the time of its target, as a download has.
        target = await self._objects.link_target(self._bucket, listed)
        if target is not None:
            listed = replace(listed, size=target.size)
            self._output.expect(target.size)
        own_time, content_time = file_time(listed.last_modified), file_time((target or listed).last_modified)
        name, path, is_renamed = self._choose_file(listed, is_also_folder=is_also_folder)
        self._page_names.append(name)
        is_folder = name.endswith("/")
        # Versions up to 0.4 wrote an empty file for a link.
        is_placeholder = bool(target and target.size) and self._folder.state(path, 0, own_time) is FileState.EXPORTED
        needs_content = not is_folder and (is_placeholder or self._is_absent(path, listed.size, content_time))
        metadata_path = file_names.metadata_name(path + "/" * is_folder)
        earlier = self._folder.read_metadata(metadata_path)
        needs_metadata = self._request.with_metadata or is_renamed or earlier is not None
        version = None
        if not listed.delete_marker and (needs_content or needs_metadata):
            version = await self._objects.open(self._bucket, listed.key, version_to_read(listed))
            if target is not None:
                version = replace(version, size=target.size, etag=target.etag, checksum=target.checksum)
        if needs_content:
            await self._write_content(path, content_time, target or version)
        elif earlier and version and version.size and earlier.get("etag") != version.etag:
            raise _NameTakenError(path, "ETag")  # Two versions can have the same size and time.
        else:
            self._output.advance(listed.size)
        if needs_metadata:
            self._write_metadata(metadata_path, own_time, describe_version(self._bucket.name, listed, version), earlier)
        self._counts["written" if needs_content or is_folder else "there"] += 1
        if is_renamed:
            self._counts["renamed"] += 1
            place = {"bucket": self._bucket.name, "key": listed.key, "version": listed.version_id or "null"}
            self._output.result(escape_unprintable(f"{self._label(listed)} is in {name}"), **place, file=name)

    def _choose_file(self, listed: ListedVersion, *, is_also_folder: bool) -> tuple[str, str, bool]:
        """Return the name and the path of a version's file, and whether they are substitutes."""
        name = file_names.natural_name(self._bucket.name, listed)
        is_usable = not is_also_folder and file_names.is_usable(name, listed)
        is_usable &= not self._request.with_metadata or file_names.has_room_for_metadata(name)
        path = self._folder.path(name) if is_usable else None
        if path and not name.endswith("/") and self._folder.state(path, 0, 0) is FileState.DIRECTORY:
            path = None  # An earlier export has made it for keys that are gone.
        if is_renamed := path is None:
            path = self._folder.path(name := file_names.substitute_name(self._bucket.name, listed))
        if path is None:
            raise _NameTakenError(name)
        return name, path, is_renamed

    async def _write_content(self, path: str, nanoseconds: int, version: ObjectVersion | None) -> None:
        with self._folder.create(path, nanoseconds) as file:
            if version is None:
                return
            async with aclosing(self._objects.reader.read(version, 0, version.size)) as pieces:
                async for piece in pieces:
                    self._output.advance(file.write(piece))

    def _write_metadata(
        self, path: str, nanoseconds: int, fields: dict[str, Any], earlier: dict[str, Any] | None
    ) -> None:
        """Write a metadata file, or correct one that an earlier export has written with the fields `earlier`."""
        if fields == earlier:
            return
        data = f"{json.dumps(fields, indent=1, ensure_ascii=False)}\n".encode()
        if earlier is None and os.path.lexists(path):
            raise _NameTakenError(path)
        with self._folder.create(path, nanoseconds) as file:
            file.write(data)

    def _is_absent(self, path: str, size: int, nanoseconds: int) -> bool:
        if (state := self._folder.state(path, size, nanoseconds)) in (FileState.FOREIGN, FileState.DIRECTORY):
            raise _NameTakenError(path)
        return state is FileState.ABSENT

    def _label(self, listed: ListedVersion) -> str:
        version = "" if listed.is_current and not listed.delete_marker else f" (version {listed.version_id or 'null'})"
        return f"{self._bucket.name}/{listed.key}{version}"

    def _explain(self, error: Exception) -> str:
        if isinstance(error, CustomerKeyNeeded):
            return "only its owner has its SSE-C key; download it from a node with that key"
        is_damage = isinstance(error, ObjectDamaged | DamagedFile | ShardFailure)
        return f"{str(error).rstrip('.')}; {self._remedy}" if is_damage else str(error)
