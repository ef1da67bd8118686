"""Performs the operations on tables for one caller and bucket.

A commit writes a new metadata file and then swaps the table's pointer, provided that the pointer is unchanged. Any
operation can raise `StaleTableError`, after which the caller runs it again.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, Protocol

from dataplane.access import table_rights
from dataplane.access.mandates import Mandate, write_mandate
from dataplane.access.table_rights import TableRight
from dataplane.errors import AccessDenied, DomainError
from dataplane.tables.catalog import TableCatalog
from dataplane.tables.documents import MAX_METADATA_BYTES, Document, MetadataFile, TableChange
from dataplane.tables.errors import CatalogError, ErrorKind, StaleTableError, bad_request
from dataplane.tables.files import SUFFIX, MetadataFiles, digest_of, next_key
from dataplane.tables.names import TableName, key_of, location_of, require_inside
from dataplane.tables.rows import CatalogRows, TableRecord, TableSwap, table_exists

MAX_TRANSACTION_BYTES: Final = 2 * MAX_METADATA_BYTES
GC_ENABLED: Final = "gc.enabled"


def no_table(name: TableName) -> CatalogError:
    return CatalogError(ErrorKind.NO_TABLE, f"The table '{name}' does not exist.")


class CatalogAccess(Protocol):
    async def require(self, right: TableRight, subject: TableName | str, key: str = "") -> None:
        """Raise `AccessDenied` unless the caller has the right on a table or namespace, and on the file `key`."""
        ...


class LoadedTable(NamedTuple):
    record: TableRecord
    metadata: bytes


class _Draft(NamedTuple):
    """A new state of a table, whose file is not written yet."""

    swap: TableSwap
    file: MetadataFile


@dataclass(frozen=True, slots=True)
class Warehouse:
    catalog: TableCatalog
    rows: CatalogRows
    files: MetadataFiles
    access: CatalogAccess

    @property
    def name(self) -> str:
        return self.files.bucket.name

    async def find(self, name: TableName, right: TableRight) -> TableRecord:
        """Authorize the caller and return the table. An unauthorized caller does not learn whether it exists."""
        table = await self.rows.table(name)
        if table is not None:
            await self.access.require(right, name, table.metadata_key)
            return table
        try:
            await self.access.require(table_rights.LIST_TABLES, name.namespace)
        except AccessDenied:
            await self.access.require(right, name)
        raise no_table(name)

    async def permits(self, name: TableName, right: TableRight) -> bool:
        """Return whether the table exists and the caller has the right on it."""
        if (table := await self.rows.table(name)) is None:
            return False
        try:
            await self.access.require(right, name, table.metadata_key)
        except AccessDenied:
            return False
        return True

    async def load(self, name: TableName) -> LoadedTable:
        return await self._read(await self.find(name, table_rights.READ))

    async def create(self, name: TableName, request: Document, *, staged: bool) -> LoadedTable:
        """Create a table. A staged table is only described, and a later commit creates it."""
        await self.access.require(table_rights.CREATE, name)
        if await self.rows.table(name) is not None:
            raise table_exists(name)
        file = await self.catalog.run_format(lambda table_format: table_format.create(self.name, request))
        draft = await self._draft(name, None, file)
        if not staged:
            await self._publish([draft])
        return LoadedTable(draft.swap.new, file.text)

    async def register(self, name: TableName, location: str, *, overwrite: bool) -> LoadedTable:
        await self.access.require(table_rights.CREATE, name)
        key, old = key_of(self.name, location), await self.rows.table(name)
        if old is not None and not overwrite:
            raise table_exists(name)
        await self.access.require(table_rights.READ, name, key)
        await self.access.require(table_rights.CREATE if old is None else table_rights.WRITE, name, key)
        text = await self.files.read(key)
        if text is None:
            raise bad_request(f"The metadata file {location!r} does not exist.")
        file = await self.catalog.run_format(lambda table_format: table_format.validate(self.name, text))
        require_inside(self.name, file.prefix, location, "metadata file")
        await self.files.delegate.require_write(self.files.bucket, next_key(file.prefix, key))
        if old is not None and (old.uuid, old.prefix) != (file.uuid, file.prefix):
            raise bad_request(f"The file {location!r} describes another table than '{name}'. Drop '{name}' first.")
        table = TableRecord(name, file.uuid, file.prefix, key, await digest_of(text))
        await self.rows.swap([TableSwap(old, table)])
        return LoadedTable(table, text)

    async def commit(self, changes: Sequence[TableChange]) -> list[LoadedTable]:
        """Apply the changes atomically, and return the new state of each table."""
        bases: list[tuple[TableChange, LoadedTable | None]] = []
        for change in changes:
            bases.append((change, await self._base(change)))
            if sum(len(base.metadata) for _, base in bases if base) > MAX_TRANSACTION_BYTES:
                raise bad_request(
                    f"The tables have over {MAX_TRANSACTION_BYTES} bytes of metadata. Commit fewer at once."
                )
        try:
            drafts = [await self._apply(change, base) for change, base in bases]
        except CatalogError as error:
            if error.kind is ErrorKind.COMMIT_FAILED and await self._is_replay(bases):
                return [base for _, base in bases if base]
            raise
        await self._publish(drafts)
        return [LoadedTable(draft.swap.new, draft.file.text) for draft in drafts]

    async def rename(self, source: TableName, destination: TableName) -> None:
        table = await self.find(source, table_rights.RENAME)
        await self.access.require(table_rights.RENAME, destination)
        await self.rows.rename(table, destination)

    async def drop(self, name: TableName, purge_mandate: Mandate | None) -> None:
        """Drop a table. With a mandate, a task then deletes its files."""
        table = await self.find(name, table_rights.DROP)
        if purge_mandate is not None:
            await self._require_purgeable(table)
        await self.rows.drop(table, None if purge_mandate is None else write_mandate(purge_mandate))

    async def _require_purgeable(self, table: TableRecord) -> None:
        if not f"/{table.prefix}".endswith(f"/{table.uuid}/"):
            raise bad_request(
                f"The table '{table.name}' has the custom location {location_of(self.name, table.prefix)}, which may "
                "hold other objects. Drop it without a purge, and then delete its files."
            )
        text = (await self._read(table, "Restore it, or drop the table without a purge.")).metadata
        value = await self.catalog.run_format(lambda table_format: table_format.read_property(text, GC_ENABLED, "true"))
        if value.lower() != "true":  # Like Java's Boolean.parseBoolean, this takes every other value for false.
            raise bad_request(
                f"The table '{table.name}' has the property {GC_ENABLED}={value!r:.40}, so other tables may use its "
                "files. Drop it without a purge, or set the property to true first."
            )

    async def _read(
        self, table: TableRecord, advice: str = "Restore it, or register another metadata file."
    ) -> LoadedTable:
        """Read the current metadata. Its digest proves that it was validated, so it can be served without parsing."""
        text = await self.files.read(table.metadata_key)
        if text is not None and await digest_of(text) == table.metadata_sha256:
            return LoadedTable(table, text)
        if await self.rows.table(table.name) != table:
            raise StaleTableError
        raise bad_request(
            f"The metadata file {location_of(self.name, table.metadata_key)} of the table '{table.name}' was "
            f"{'deleted' if text is None else 'overwritten'}. {advice}"
        )

    async def _base(self, change: TableChange) -> LoadedTable | None:
        if change.creates:
            await self.access.require(table_rights.CREATE, change.name)
            if await self.rows.table(change.name) is None:
                return None
        return await self._read(await self.find(change.name, table_rights.WRITE))

    async def _apply(self, change: TableChange, base: LoadedTable | None) -> _Draft:
        old, text = base or (None, b"")
        location = "" if old is None else location_of(self.name, old.metadata_key)
        file = await self.catalog.run_format(
            lambda table_format: table_format.commit(self.name, text, location, change)
        )
        if old is not None and not change.updates:  # The swap still makes the requirements part of the transaction.
            return _Draft(TableSwap(old, old), MetadataFile(text, old.uuid, old.prefix))
        return await self._draft(change.name, old, file)

    async def _is_replay(self, bases: Sequence[tuple[TableChange, LoadedTable | None]]) -> bool:
        """Return whether this commit already succeeded, and was sent again because its response was lost.

        Reporting a conflict would make the client delete files that the table refers to, or append its rows twice.
        """
        appends = [(base.metadata, change) for change, base in bases if base and change.updates_of("add-snapshot")]
        if not appends or any(base is None for _, base in bases):
            return False
        return await self.catalog.run_format(
            lambda table_format: all(table_format.is_applied(*each) for each in appends)
        )

    async def _draft(self, name: TableName, old: TableRecord | None, file: MetadataFile) -> _Draft:
        key = next_key(file.prefix, "" if old is None else old.metadata_key)
        if old is None:
            await self.access.require(table_rights.CREATE, name, key)
            await self.rows.check_new_table(name, file.prefix)
        return _Draft(TableSwap(old, TableRecord(name, file.uuid, file.prefix, key, await digest_of(file.text))), file)

    async def _publish(self, drafts: Sequence[_Draft]) -> None:
        written = []
        try:
            for (old, new), file in drafts:
                if new != old:
                    await self.files.write(new.metadata_key, file.text)
                    written.append(new.metadata_key)
            await self.rows.swap([draft.swap for draft in drafts])
        except (StaleTableError, CatalogError, DomainError) as error:
            if not isinstance(error, CatalogError) or error.kind is not ErrorKind.COMMIT_UNKNOWN:
                await self.files.discard(written)
            raise
        for _, file in drafts:  # The log of a registered table can name any object.
            keys = (location.removeprefix(location_of(self.name, "")) for location in file.expired)
            await self.files.discard(key for key in keys if key.startswith(file.prefix) and key.endswith(SUFFIX))
