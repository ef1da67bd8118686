"""Reads objects from the shards on the drives of stopped nodes, and from their tiers."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from anvil_durability.backup.rows.snapshot import open_connection
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.database_urls import configure_django_databases
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.export.database_copies import duplicate_best, find_copies
from anvil_durability.export.scratch_database import load_tables, scratch_database
from anvil_durability.export.source import ExportFailed, ExportSource
from anvil_durability.maintenance.scratch import remove_scratch
from anvil_durability.node_state.survey import StorageSurvey
from anvil_durability.options import DurabilityOptions
from anvil_durability.snapshots.local_files import StorePath
from anvil_durability.snapshots.reader import LocalShardFiles, SnapshotSource, finished_prefixes
from anvil_durability.snapshots.recovery.selection import select_snapshot
from anvil_durability.snapshots.start_check import find_database_doubt, has_data
from dataplane.contracts.storage import StoreRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.shards.reading.reader import ShardReader
from dataplane.tiers.store import TierStore
from dataplane.transport.local import LocalTransport

_STORES = """
    SELECT store_id, number, region.name FROM control_store JOIN control_region region ON region.id = region_id
    WHERE store_id = ANY (%s)
    """


@contextmanager
def open_drives(
    stores: Sequence[StorePath],
    nodes: Sequence[StorageSurvey],
    options: DurabilityOptions,
    scratch: Path,
    report: Callable[[str, bool], None],
) -> Iterator[ExportSource]:
    """Open the newest metadata. `report` receives each message, and whether it makes the export incomplete.

    Raises `ExportFailed`, `BackupFailed`, `StorageError`, `EmbeddedPostgresError`, psycopg.Error or OSError.
    """

    def notify(text: str) -> None:
        report(text, False)

    _refuse_duplicates(stores)
    if not options.embedded_database:
        configure_django_databases(urls := urls_by_alias(options))
        _report_doubt(urls, stores, report)
        yield _source(urls, stores, report)
        return
    if copy := duplicate_best(find_copies(nodes, notify), scratch, notify):
        notify(f"reading a copy of the database in {copy.place}")
        with scratch_database(scratch) as urls:
            _report_doubt(urls, stores, report, copy.doubt)
            yield _source(urls, stores, report)
        return
    if not finished_prefixes(files := LocalShardFiles(stores)):
        raise ExportFailed(
            "These drives have neither a usable database nor a metadata snapshot. Add the other drives. If the nodes "
            "used your own PostgreSQL, set GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL."
        )
    contents = select_snapshot(options, files, None).contents
    report(f"No database was found, so changes after the snapshot of {contents.manifest.instant} are missing.", True)
    remove_scratch(scratch)
    scratch.mkdir(mode=0o711)
    with scratch_database(scratch) as urls:
        load_tables(urls, SnapshotSource(files, contents), contents.manifest, Envelope(KeyRing(*options.secret_keys)))
        yield _source(urls, stores, report)


def _refuse_duplicates(stores: Sequence[StorePath]) -> None:
    paths: dict[str, Path] = {}
    for store in stores:
        if not (first := paths.setdefault(store.store_id, store.path)).samefile(store.path):
            raise ExportFailed(f"{first} and {store.path} are copies of the same drive. Give only the newer one.")


def _report_doubt(
    urls: Mapping[str, str], stores: Sequence[StorePath], report: Callable[[str, bool], None], known_doubt: str = ""
) -> None:
    with open_connection(urls[REGIONAL_ALIAS]) as regional:
        if doubt := known_doubt or find_database_doubt(stores, regional):
            report(f"The latest changes may be missing. {doubt}", True)


def _source(urls: Mapping[str, str], stores: Sequence[StorePath], report: Callable[[str, bool], None]) -> ExportSource:
    paths = {store.store_id: store.path for store in stores}
    with open_connection(urls[GLOBAL_ALIAS]) as connection:
        known = connection.execute(_STORES, [list(paths)]).fetchall()
    if len(regions := {region for _, _, region in known}) != 1:
        raise ExportFailed(f"The database assigns these drives to {len(regions)} regions. Give the drives of one.")
    for store_id in paths.keys() - {store_id for store_id, _, _ in known}:
        store = StorePath(paths[store_id], store_id)
        report(f"{store.path} is not used, because the database does not know this drive", has_data(store))
    records = [StoreRecord(number, store_id, "", str(paths[store_id])) for store_id, number, _ in known]
    return ExportSource(urls, regions.pop(), records, _shard_reader, remedy="add any drives that are missing")


def _shard_reader(transport: LocalTransport, envelope: Envelope, tiers: TierStore) -> ShardReader:
    return ShardReader(transport, envelope, own_files=transport, tiers=tiers)
