"""Exports what clients have stored outside objects: PersonalDB groups, Iceberg catalogs and vectors."""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import aclosing
from functools import partial
from itertools import chain
from typing import Any, Final

from psycopg.rows import dict_row

from anvil_cli.names import escape_unprintable
from anvil_cli.output import CommandOutput
from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.targets.base import DamagedFile
from anvil_durability.databases.in_thread import in_thread
from anvil_durability.export import file_names
from anvil_durability.export.folder import ExportFolder
from anvil_durability.export.objects import SourceObjects
from control.models import Tenant
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.storage import Encryption
from dataplane.crypto.content_keys import ContentKeys, stored_key
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import DomainError, EncryptionKeyMissing, MetadataUnavailable
from dataplane.metadata.database.tables import (
    ICEBERG_NAMESPACE,
    ICEBERG_TABLE,
    PERSONALDB_GROUP,
    VECTOR_BUCKET,
    VECTOR_INDEX,
    VECTOR_ITEM,
)
from dataplane.personaldb.postgres.group_rows import GroupRows
from dataplane.personaldb.whole_file import build_file
from dataplane.runtime.sandbox.fork_server import ForkServer
from dataplane.search.vectors.hidden_metadata import open_hidden
from dataplane.transport.base import ShardFailure

_GROUPS: Final = f"SELECT name FROM {PERSONALDB_GROUP} WHERE bucket_id = %s AND starts_with(name, %s) ORDER BY name"
_NAMESPACES: Final = f"SELECT name, properties FROM {ICEBERG_NAMESPACE} WHERE bucket_id = %s ORDER BY name"
_TABLES: Final = f"""
    SELECT namespace, name, uuid, metadata_key FROM {ICEBERG_TABLE}
    WHERE bucket_id = %s AND starts_with(metadata_key, %s) ORDER BY namespace, name
    """
_INDEXES: Final = f"""
    SELECT i.id, b.tenant_id, b.name AS bucket, i.name AS index, i.dimension, i.metric,
        i.hidden_keys AS non_filterable_keys, i.tags, i.encryption_key_id, i.wrapped_key
    FROM {VECTOR_INDEX} i JOIN {VECTOR_BUCKET} b ON b.id = i.bucket_id ORDER BY i.id
    """
_VECTORS: Final = f"""
    SELECT key, json_build_object('float32', embedding) AS data, metadata, hidden
    FROM {VECTOR_ITEM} WHERE index_id = %s ORDER BY key
    """


class DatabaseContents:
    """Writes one file for each group, catalog and vector index. Each method returns how many it has found."""

    def __init__(
        self,
        connection: Connection,
        objects: SourceObjects,
        keys: ContentKeys,
        folder: ExportFolder,
        output: CommandOutput,
    ):
        self._keys = keys
        self._connection = connection
        self._objects = objects
        self._folder = folder
        self._output = output
        self._sandbox = ForkServer("dataplane.personaldb.decoding")

    async def aclose(self) -> None:
        await self._sandbox.close()

    async def export_groups(self, bucket: BucketRecord, prefix: str) -> int:
        rows, count = GroupRows(self._objects.pool, self._keys), 0
        for name in (row["name"] for row in self._rows(_GROUPS, bucket.id, prefix)):
            label, count = f"the PersonalDB group {bucket.name}/{name}", count + 1
            try:
                group = await rows.find(bucket.id, name)
                content = await build_file(self._sandbox, rows, group, partial(self._read_payload, bucket, name))
            except MetadataUnavailable:
                raise
            except (DomainError, DamagedFile, ShardFailure) as error:
                self._output.failure(label, escape_unprintable(str(error)))
            else:
                self._write(label, f"{file_names.PERSONALDB}/{bucket.name}", name, ".sqlite", [content])
        return count

    def export_catalog(self, bucket: BucketRecord, prefix: str) -> int:
        """Write which metadata file is the current one of each table. The files of the tables cannot tell that."""
        tables, namespaces = list(self._rows(_TABLES, bucket.id, prefix)), list(self._rows(_NAMESPACES, bucket.id))
        if tables or (namespaces and not prefix):
            content = json.dumps({"namespaces": namespaces, "tables": tables}, indent=1, ensure_ascii=False)
            name = f"{bucket.name}/{prefix}" if prefix else bucket.name
            self._write(f"the Iceberg catalog of {name}", file_names.ICEBERG, name, ".json", [f"{content}\n".encode()])
        return len(tables)

    async def export_vectors(self) -> None:
        tenants = await in_thread(lambda: dict(Tenant.objects.values_list("pk", "name")))
        for index in self._rows(_INDEXES):
            if (tenant := tenants.get(index.pop("tenant_id"))) is None:
                continue  # It holds the embeddings of a text index, or has been reported as unclaimed.
            key = stored_key(index.pop("encryption_key_id"), index.pop("wrapped_key"))
            vectors = self._vectors(index.pop("id"), key)
            lines = (f"{json.dumps(row, ensure_ascii=False)}\n".encode() for row in chain([index], vectors))
            name = f"{index['bucket']}/{index['index']}"
            label = f"the vector index {tenant}/{name}"
            try:
                self._write(label, f"{file_names.VECTORS}/{tenant}", name, ".jsonl", lines)
            except (DecryptionError, EncryptionKeyMissing) as error:
                self._output.failure(label, escape_unprintable(str(error)))

    def _vectors(self, index_id: int, key: Encryption | None) -> Iterator[dict[str, Any]]:
        cipher = self._keys.cipher(key) if key else None
        for row in self._rows(_VECTORS, index_id, cursor_name="vectors"):
            row["metadata"] |= open_hidden(row.pop("hidden"), row["key"], cipher)
            yield row

    async def _read_payload(self, bucket: BucketRecord, group: str, name: str) -> AsyncIterator[bytes | memoryview]:
        version = await self._objects.open(bucket, f"{group}/{name}")
        async with aclosing(self._objects.reader.read(version, 0, version.size)) as pieces:
            async for piece in pieces:
                yield piece

    def _rows(self, query: str, *parameters: object, cursor_name: str = "rows") -> Iterator[dict[str, Any]]:
        with self._connection.cursor(cursor_name, row_factory=dict_row) as cursor:
            yield from cursor.execute(query, parameters)

    def _write(self, label: str, top: str, name: str, suffix: str, content: Iterable[bytes]) -> None:
        for file in file_names.content_names(top, name, suffix):
            if (path := self._folder.path(file)) is not None:
                break
        if path is not None and self._folder.add(path, content):
            self._output.result(escape_unprintable(f"{label} is in {file}"), content=label, path=file)
        else:
            self._output.failure(label, f"something else is at {file}, and stays; move it away, or use an empty folder")
