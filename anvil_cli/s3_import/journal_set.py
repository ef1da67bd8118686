"""Finds the journals of one source, in a local folder and in the target's record."""

from __future__ import annotations

import hashlib
import json
import shutil
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote

from anvil.s3.errors import FatalError
from anvil_cli.output import CommandOutput
from anvil_cli.s3_import.journal import RECORDED_TABLES, SCHEMA, ImportJournal
from anvil_cli.s3_import.journal_file import create_journal_file, open_journal_file
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.stores import VOLUME_PREFIX, S3Store
from anvil_cli.s3_import.target_record import RecordUnavailable, TargetRecord, read_imports

_BUCKET_LIST: Final = "buckets"
"""The part of the target's record that names the buckets with a journal."""
_ORIGIN: Final = "origin"
"""The part of the target's record that has MinIO's deployment ID, and says whether its files are being removed."""


class JournalSet:
    """The journals of one source and target. Call `connect` or `require_received` before opening any."""

    def __init__(self, root: Path, source: str, target: S3Store, *, is_in_store: bool = False) -> None:
        """`is_in_store` says that `root` is on the target's own drives, so its files cannot describe another target."""
        self._root = root
        self._deployment = ""
        self.record: TargetRecord | None = None
        self.source = source
        self.target = target
        self._admin = MinioAdminClient(target)
        self._is_in_store = is_in_store
        self._recorded_buckets: set[str] = set()

    @property
    def folder(self) -> Path:
        return self._root / hashlib.sha256(json.dumps([self.source, self.target.identity]).encode()).hexdigest()[:16]

    def identify(self, deployment: str) -> None:
        """Select the record that this MinIO already has under another URL or as a volume. Call this first."""
        self._deployment = deployment
        try:
            sources = sorted(read_imports(self._admin).problems) if deployment else []
        except RecordUnavailable:
            return
        own = self._deployment_of(self.source) if self.source in sources else None
        if own in ("", deployment) or self._local_only():
            return
        self.source = next((each for each in sources if self._deployment_of(each) == deployment), self.source)

    def _deployment_of(self, source: str) -> str:
        if source.startswith(VOLUME_PREFIX):
            return source.removeprefix(VOLUME_PREFIX)
        return dict(TargetRecord(self._admin, source).entries(_ORIGIN)).get("deployment", "")

    def refuse_unidentified(self, buckets: Collection[str]) -> None:
        """Raise `FatalError` if a first run would ignore a local journal of these buckets that names no source."""
        if self.folder.exists():
            return
        with suppress(RecordUnavailable):
            if self.source in read_imports(self._admin).problems:
                return
        for folder in sorted(self._root.glob("*/")):
            if self._describes_target(_local_only({name: _path(folder, name) for name in buckets})):
                raise FatalError(
                    f"the journal {folder} records an import of these buckets under other URLs, and a run without it "
                    f"would bring back what was deleted at the target. If the source is the same, rename it to "
                    f"{self.folder}. Otherwise choose another folder with --journal"
                )

    def record_removal(self) -> None:
        """Record that objects may be missing at the source because `remove-minio` has deleted their files."""
        TargetRecord(self._admin, self.source).write(_ORIGIN, {"removal": "begun"})

    def has_removal_begun(self) -> bool:
        """Check every record of this MinIO, because release 0.3.0 kept one journal for each URL and volume."""
        if self.record is None:
            return False
        others = read_imports(self._admin).problems if self._deployment else ()
        sources = {self.source, *(each for each in others if self._deployment_of(each) == self._deployment)}
        return any("removal" in dict(TargetRecord(self._admin, each).entries(_ORIGIN)) for each in sources)

    def connect(self, output: CommandOutput) -> None:
        """Use the target's record if this key may, and add the journals that exist only as files to it."""
        try:
            imports = read_imports(self._admin)
        except RecordUnavailable as error:
            output.notice(f"{error}. Keep the journal in {self.folder}, which is the only one")
            return
        local = self._local_only()
        if local and self.source not in imports.problems and not self._describes_target(local):
            if max(local.values()) < imports.tenant_created:
                shutil.rmtree(self.folder)  # It describes an earlier deployment at this address.
                local = {}
            for bucket in local:  # These buckets must not return, but nothing shows that this target ever had them.
                with self.open(bucket) as journal:
                    journal.forget_content()
        record = self._attach(local)
        if self._deployment and not self.source.startswith(VOLUME_PREFIX):
            record.write(_ORIGIN, {"deployment": self._deployment})

    def is_received(self) -> bool:
        """Return whether there is evidence that this target has received an import. Raises `RecordUnavailable`."""
        return self.source in read_imports(self._admin).problems or self._describes_target(self._local_only())

    def require_received(self) -> TargetRecord:
        """Connect, or raise `FatalError` unless the target is the deployment that has received the import."""
        if not self.is_received():
            raise FatalError(
                f"{self.target.connection.endpoint.url} records no import of this volume. Run `anvil import minio` "
                "first, or give the --to, the key and the --journal that it had"
            )
        return self._attach(self._local_only())

    def paths(self) -> dict[str, Path]:
        """Return the local files by the names of their buckets."""
        return {unquote(path.stem): path for path in sorted(self.folder.glob("*.sqlite"))}

    def has_bucket(self, bucket: str) -> bool:
        return bucket in self._recorded_buckets

    @contextmanager
    def open(self, bucket: str) -> Iterator[ImportJournal]:
        with open_journal_file(_path(self.folder, bucket), SCHEMA) as file:
            if self.record is not None:
                if not self.has_bucket(bucket):
                    self.record.write(_BUCKET_LIST, {quote(bucket, safe=""): "1"})
                    self._recorded_buckets.add(bucket)
                file.attach(self.record, RECORDED_TABLES)
            yield ImportJournal(file, bucket)

    def _attach(self, local: dict[str, datetime]) -> TargetRecord:
        self.record = TargetRecord(self._admin, self.source)
        self._recorded_buckets = {unquote(name) for name, _ in self.record.entries(_BUCKET_LIST)}
        if not self.folder.exists():  # Users remove single files to end the reports of buckets that the source lacks.
            for bucket in self._recorded_buckets:
                create_journal_file(_path(self.folder, bucket))
        for bucket in local:
            with self.open(bucket):
                pass  # Opening a journal sends it.
        return self.record

    def _local_only(self) -> dict[str, datetime]:
        return _local_only(self.paths())

    def _describes_target(self, local: dict[str, datetime]) -> bool:
        if self._is_in_store:
            return bool(local) or (self.folder.is_dir() and not self.paths())
        return any(self.target.creation_time(bucket) == created for bucket, created in local.items())


def _local_only(paths: dict[str, Path]) -> dict[str, datetime]:
    """Return the buckets whose journals no target has received, with the creation times of their copies."""
    found = {}
    for bucket, path in paths.items():
        if path.exists():
            with open_journal_file(path, SCHEMA) as file:
                if not file.was_attached and (created := ImportJournal(file, bucket).bucket_created):
                    found[bucket] = created
    return found


def _path(folder: Path, bucket: str) -> Path:
    return folder / f"{quote(bucket, safe='')}.sqlite"
