"""Finds the journals of one source, in a local folder and in the target's record."""

from __future__ import annotations

import hashlib
import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Final
from urllib.parse import quote, unquote

from anvil.s3.errors import FatalError
from anvil_cli.output import CommandOutput
from anvil_cli.s3_import.journal import RECORDED_TABLES, SCHEMA, ImportJournal
from anvil_cli.s3_import.journal_file import create_journal_file, open_journal_file
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.stores import S3Store
from anvil_cli.s3_import.target_record import RecordUnavailable, TargetRecord, read_imports

_BUCKET_LIST: Final = "buckets"
"""The part of the target's record that names the buckets with a journal."""


class JournalSet:
    """The journals of one source and target. Call `connect` or `require_received` before opening any."""

    def __init__(self, root: Path, source: str, target: S3Store, *, is_in_store: bool = False) -> None:
        """`is_in_store` says that `root` is on the target's own drives, so its files cannot describe another target."""
        self.folder = root / hashlib.sha256(json.dumps([source, target.identity]).encode()).hexdigest()[:16]
        self.record: TargetRecord | None = None
        self._source = source
        self.target = target
        self._admin = MinioAdminClient(target)
        self._is_in_store = is_in_store
        self._recorded_buckets: set[str] = set()

    def connect(self, output: CommandOutput) -> None:
        """Use the target's record if this key may, and add the journals that exist only as files to it."""
        try:
            imports = read_imports(self._admin)
        except RecordUnavailable as error:
            output.notice(f"{error}. Keep the journal in {self.folder}, which is the only one")
            return
        local = self._local_only()
        if local and self._source not in imports.problems and not self._describes_target(local):
            if max(local.values()) < imports.tenant_created:
                shutil.rmtree(self.folder)  # It describes an earlier deployment at this address.
                local = {}
            for bucket in local:  # These buckets must not return, but nothing shows that this target ever had them.
                with self.open(bucket) as journal:
                    journal.forget_content()
        self._attach(local)

    def is_received(self) -> bool:
        """Return whether there is evidence that this target has received an import. Raises `RecordUnavailable`."""
        return self._source in read_imports(self._admin).problems or self._describes_target(self._local_only())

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
        with open_journal_file(self._path(bucket), SCHEMA) as file:
            if self.record is not None:
                if not self.has_bucket(bucket):
                    self.record.write(_BUCKET_LIST, {quote(bucket, safe=""): "1"})
                    self._recorded_buckets.add(bucket)
                file.attach(self.record, RECORDED_TABLES)
            yield ImportJournal(file, bucket)

    def _attach(self, local: dict[str, datetime]) -> TargetRecord:
        self.record = TargetRecord(self._admin, self._source)
        self._recorded_buckets = {unquote(name) for name, _ in self.record.entries(_BUCKET_LIST)}
        if not self.folder.exists():  # Users remove single files to end the reports of buckets that the source lacks.
            for bucket in self._recorded_buckets:
                create_journal_file(self._path(bucket))
        for bucket in local:
            with self.open(bucket):
                pass  # Opening a journal sends it.
        return self.record

    def _local_only(self) -> dict[str, datetime]:
        """Return the buckets whose journals no target has received, with the creation times of their copies."""
        found = {}
        for bucket, path in self.paths().items():
            with open_journal_file(path, SCHEMA) as file:
                if not file.was_attached and (created := ImportJournal(file, bucket).bucket_created):
                    found[bucket] = created
        return found

    def _describes_target(self, local: dict[str, datetime]) -> bool:
        if self._is_in_store:
            return bool(local) or (self.folder.is_dir() and not self.paths())
        return any(self.target.creation_time(bucket) == created for bucket, created in local.items())

    def _path(self, bucket: str) -> Path:
        return self.folder / f"{quote(bucket, safe='')}.sqlite"
