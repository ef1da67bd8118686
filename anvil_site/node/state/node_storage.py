"""Opens the stores of a node: finds or recovers its primary store, starts the embedded database and keeps both safe."""

from __future__ import annotations

import errno
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from anvil_durability.databases.ballast import free_ballast_if_needed
from anvil_durability.databases.binaries import EmbeddedPostgresError
from anvil_durability.databases.mirrors.mirror_set import MirrorMaintenance
from anvil_durability.databases.mirrors.placement import MirrorPlacement
from anvil_durability.databases.postgres import PostgresStartFailed, create_databases, is_initialized
from anvil_durability.drive_calls import START_TIMEOUT_SECONDS, call_on_drives, describe_os_error
from anvil_durability.maintenance import version_checks
from anvil_durability.node_state import startup_checks
from anvil_durability.node_state.file_system_checks import check_file_systems
from anvil_durability.node_state.mirrored_server import MirroredServer
from anvil_durability.node_state.monitor import NodeStateMonitor
from anvil_durability.node_state.mount_points import refuse_unmounted
from anvil_durability.node_state.node_files import repair_files
from anvil_durability.node_state.private_files import protect_private_files
from anvil_durability.node_state.record import NodeRecord
from anvil_durability.node_state.recovery import PrimaryRecovery, PrimaryRecoveryFailed, reconstruct_node_files
from anvil_durability.node_state.replicas import NodeStateReplicas
from anvil_durability.node_state.stores import LocalStore, NodeIdentity, load_identity, prepare_stores
from anvil_durability.node_state.survey import StorageSurvey, survey_storage
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.configuration.options import Options
from anvil_site.node.drives.reserved_space import max_wal_size, reserved_bytes
from anvil_site.node.drives.storage_lock import StorageLock, create_store_directory
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.node.state.plaintext_keys import PlaintextKeyRemoval
from anvil_site.node.state.secret_files import ensure_secrets, refuse_missing_key
from dataplane.runtime.failpoints import hit
from dataplane.shards.store.pinned_directory import PinnedDirectory

logger = logging.getLogger("anvil_site.node.state.node_storage")

_REOPEN_TIMEOUT_SECONDS = 10.0
"""The drive timeout when reopening the stores. It is short because the drives are already spinning."""
_MAX_SCRUB_INTERVAL_SECONDS = 86400.0
_FIRST_MIRRORS_SECONDS = 60.0


@dataclass(frozen=True, slots=True)
class StorageFailure:
    """A failure that requires a running node to reopen its stores."""

    reason: str
    """A description of the failure, as a complete sentence."""
    is_damage: bool = False
    """Whether the database still runs but is damaged and must be replaced from a mirror."""
    is_fatal: bool = False
    """Whether the node must stop instead, because only the operator can tell which stores it should run on."""


class NodeStorage:
    """The node's open stores and embedded database.

    After a `StorageFailure`, call `abandon()` and open a new instance.
    """

    layout: StorageLayout
    """The files of the primary store. Its paths are pinned to `primary`."""
    primary: PinnedDirectory
    identity: NodeIdentity
    stores: list[LocalStore]
    is_member = False
    """Whether the node belongs to a cluster that manages its own database."""

    def __init__(
        self,
        options: Options,
        lock: StorageLock,
        settings: Mapping[str, str],
        on_failure: Callable[[StorageFailure], None],
    ) -> None:
        """Configure the storage.

        `settings` are for the embedded server, and `on_failure` may be called repeatedly, from any thread.
        """
        self.database: MirroredServer | None = None
        self._options = options
        self._lock = lock
        self._settings = settings
        self._on_failure = on_failure
        self._placement = MirrorPlacement(options.storage_paths, options.embedded_database_mirrors)
        self._replicas: NodeStateReplicas | None = None
        self._watch: NodeStateMonitor | None = None
        self._may_rebuild = True
        """Whether to try replacing a damaged database from a mirror. It is False once that has failed."""
        self.is_first_start = False

    @property
    def has_embedded_database(self) -> bool:
        """Whether Anvil runs the database, either on this node or in its cluster. Call `open()` first."""
        return self.database is not None or self.is_member

    def open(
        self, *, accept_loss: bool = False, failure: StorageFailure | None = None, remembered: NodeRecord | None = None
    ) -> None:
        """Open the stores and start the embedded database, if any. Call this from the main thread.

        When reopening, `failure` and `remembered` come from the previous instance. May raise `StorageError` or
        `EmbeddedPostgresError`.
        """
        if failure is not None and failure.is_fatal:
            raise StorageError(failure.reason)
        timeout_seconds = _REOPEN_TIMEOUT_SECONDS if failure else START_TIMEOUT_SECONDS
        survey = survey_storage(self._options.storage_paths, timeout_seconds, probe=True, last_record=remembered)
        startup_checks.refuse_mixed_stores(survey)
        startup_checks.refuse_outer_directories(survey)
        if survey.record is None:
            call_on_drives(survey.paths, refuse_unmounted, timeout_seconds)
        if failure is None:
            known = () if survey.record is None else survey.record.stores.values()
            check_file_systems(
                survey.paths, known, has_database=self._options.embedded_database, seconds=timeout_seconds
            )
        working = survey.records.keys() - survey.faults.keys()
        call_on_drives(working, lambda path: protect_private_files(survey.pin(path).as_path()), timeout_seconds)
        try:
            if self._options.embedded_database:
                version_checks.refuse_interrupted_upgrade(survey)
                record = self._open_database(survey, accept_loss=accept_loss, failure=failure)
            else:
                record = self._open_without_database(survey, accept_loss=accept_loss)
            self._start_replicas(survey, record)
        except OSError as error:
            place = f" {error.filename}" if error.filename else ""
            raise StorageError(f"The node cannot write its state{place}: {describe_os_error(error)}.") from error

    @property
    def provisions(self) -> bool:
        """Whether this node creates the first tenant and the console user."""
        return self.database is not None

    @property
    def has_accepted_loss(self) -> bool:
        """Whether a command has chosen a database that may be out of date, and this start completes its work."""
        return False

    @property
    def promotion(self) -> int:
        """The generation of the last promotion of a region that a member has followed."""
        return 0

    @property
    def has_new_home(self) -> bool:
        """Whether a region has been promoted since the node registered, so that it must register again."""
        return False

    def database_url(self, name: str) -> str:
        """Return the URL of a database that Anvil runs itself."""
        assert self.database is not None
        return self.database.server.url(name)

    def url_for_others(self, local_url: str, listen_host: str) -> str:
        """Return the URL at which other machines reach a port, as far as the node knows its address."""
        return local_url

    def when_available(self, register: Callable[[], RunningNode], wait: Callable[[float], bool]) -> RunningNode | None:
        """Call `register` once the databases can be used. Return None if `wait` returns False first."""
        return register()

    def should_retry_start(self) -> bool:
        """Return whether to restart a worker that has exited before any worker was ready."""
        return False

    def maintain(self) -> None:
        """Do periodic work that needs the main thread. Only cluster members have any."""

    def finish_start(self, options: Options) -> None:
        """Copy the credentials that the start has written, and give a new database its mirrors before it is used."""
        assert self._watch is not None
        try:
            self._watch.share_changed_files()
        except OSError as error:
            logger.warning(
                "Cannot copy the node's secrets to its stores yet", extra={"reason": describe_os_error(error)}
            )
        if self.is_first_start and self.database is not None and self.database.mirrors is not None:
            self.database.mirrors.wait_until_complete(_FIRST_MIRRORS_SECONDS)

    def close(self) -> None:
        if self._watch is not None:
            self._watch.stop()
        if self.database is not None:
            self.database.stop()
        if self._replicas is not None:
            self._replicas.close()

    def abandon(self) -> NodeRecord | None:
        """End everything without waiting for the primary store, and return the last record."""
        if self._watch is not None:
            self._watch.stop()
        record = None if self._replicas is None else self._replicas.close()
        if self.database is not None:
            self.database.abandon()
        return record

    def _open_database(
        self, survey: StorageSurvey, *, accept_loss: bool, failure: StorageFailure | None
    ) -> NodeRecord | None:
        """Start the database, after a recovery if it needs one, and return the record that describes it."""
        if not self.is_member:
            startup_checks.refuse_lost_membership(survey)
        if survey.record is None:
            layout = StorageLayout(survey.primary or survey.paths[0])
            startup_checks.refuse_empty_start(survey, layout)
            self.is_first_start = not any(facts.was_used for facts in survey.found.values())
            self._start_database(layout, survey, None, check_files=not (accept_loss or self.is_first_start))
            return None
        if not accept_loss:
            startup_checks.refuse_split_brain(survey)
        record, primary = survey.record_at_present_paths(new_epoch=accept_loss), survey.primary
        if primary is None or primary in survey.faults or not survey.found[primary].has_database:
            reason = survey.describe_lost_database()
        elif failure is not None and failure.is_damage:
            reason = failure.reason
        else:
            if not accept_loss:
                startup_checks.refuse_possibly_outdated(survey)
            try:
                return self._start_database(StorageLayout(primary), survey, record, check_files=not accept_loss)
            except PostgresStartFailed as error:
                if not record.mirrors:
                    raise
                reason = str(error)
        version_checks.refuse_mirrors_of_other_version(survey.current_mirrors)
        logger.error("The embedded database needs recovery", extra={"reason": reason})
        try:
            recovery = PrimaryRecovery(survey, record, self._placement, accept_loss)
            record = recovery.rebuild_database({**self._settings, "wal_keep_size": "32MB"})
        except PrimaryRecoveryFailed as error:
            if reason == survey.describe_lost_database():
                detail = error if record.database else startup_checks.EXTERNAL_DATABASE_HINT
                raise StorageError(startup_checks.database_lost_message(f"{reason} {detail}")) from error
            if failure is None or not failure.is_damage:
                raise StorageError(f"{reason} No mirror could replace it, and nothing was changed. {error}") from error
            logger.error("The damaged database stays in use", extra={"reason": str(error)})
            self._may_rebuild = False
        return self._start_database(StorageLayout(Path(record.stores[record.primary])), survey, record)

    def _start_database(
        self, layout: StorageLayout, survey: StorageSurvey, record: NodeRecord | None, *, check_files: bool = False
    ) -> NodeRecord | None:
        """Start the database, and return the node record without the mirrors that cannot continue."""
        layout = self._claim(layout.root, survey, restores_files=True)
        if record is not None and self._options.secret_encryption_key is None:
            refuse_missing_key(layout)
        settings = self._server_settings()
        wants_mirrors = self._placement.wanted_mirrors(layout.root) > 0
        database = MirroredServer(layout, settings, survey, record, wants_mirrors=wants_mirrors)
        if not is_initialized(layout.postgres):
            logger.info("First start: creating the database, which can take half a minute")
        try:
            database.start()
        except EmbeddedPostgresError:
            if record is None:  # A drive that arrives during a first start is the cause, and the error only a symptom.
                call_on_drives(
                    [Path(str(layout.root))], partial(startup_checks.refuse_late_store, survey), START_TIMEOUT_SECONDS
                )
            raise
        if check_files:
            database.require_all_files()
        self.database = database
        if record is None:
            return None
        return record.changed(mirrors={mirror.id: record.mirrors[mirror.id] for mirror in database.continuing})

    def _server_settings(self) -> dict[str, str]:
        return {"max_wal_size": max_wal_size(self.layout.root), **self._settings}

    def _open_without_database(self, survey: StorageSurvey, *, accept_loss: bool) -> NodeRecord | None:
        primary = survey.primary
        record = (
            None if survey.record is None else survey.record_at_present_paths(new_epoch=bool(survey.diverged_stores))
        )
        if record is not None and (primary is None or primary in survey.faults):
            reason = f"The node's identity was on {survey.describe_absence(record.primary)}."
            try:
                record = PrimaryRecovery(survey, record, self._placement, accept_loss).move_node_files()
            except PrimaryRecoveryFailed as error:
                if record.database or record.cluster or primary is not None:
                    raise StorageError(f"{reason} {error}") from error
                logger.warning("The node starts with a new identity", extra={"reason": reason})
                record, primary = None, None
            else:
                primary = Path(record.stores[record.primary])
                logger.warning("The node's identity was restored", extra={"path": str(primary), "reason": reason})
        self._claim(primary or survey.paths[0], survey, restores_files=record is not None)
        return record

    def _claim(self, root: Path, survey: StorageSurvey, *, restores_files: bool) -> StorageLayout:
        """Pin and lock `root` as the primary store, and optionally restore its lost files from the other stores."""
        root = Path(str(root))
        create_store_directory(root)
        try:
            self.primary = survey.pin(root)
        except OSError as error:
            if error.errno != errno.ENODEV:
                raise
            raise StorageError(startup_checks.late_store_message(root)) from error
        layout = self.layout = StorageLayout(self.primary.as_path())
        free_ballast_if_needed(layout.postgres)
        self._lock.claim(layout.root)
        if restores_files and (copies := reconstruct_node_files(survey)) is not None:
            repair_files(layout, copies, self._options)
        return layout

    def _start_replicas(self, survey: StorageSurvey, record: NodeRecord | None) -> None:
        layout, database = self.layout, self.database
        if database is not None:
            ensure_secrets(layout, self._options, is_new=record is None)
        self.identity = load_identity(layout)
        self.stores = prepare_stores(self._options.storage_paths, layout, is_pod=bool(self._options.stateful_set))
        working = [store.path for store in self.stores if not store.fault]
        call_on_drives(working, partial(startup_checks.refuse_late_store, survey), START_TIMEOUT_SECONDS)
        if not self.primary.is_in_place():
            raise StorageError(startup_checks.late_store_message(layout.root))
        self._lock.lock_stores(working)
        paths = {store.store_id: str(store.path) for store in self.stores}
        if record is None or record.node_id != self.identity.node_id:
            primary = next(store.store_id for store in self.stores if store.path == layout.root)
            record = NodeRecord(self.identity.node_id, primary, paths)
        mirrors = {mirror_id: store_id for mirror_id, store_id in record.mirrors.items() if store_id in paths}
        identifier = database.system_identifier if database is not None else record.database
        mode = self._cluster_mode() or record.cluster
        self._replicas = NodeStateReplicas(
            record.changed(stores=paths, database=identifier, mirrors=mirrors, cluster=mode), survey.paths
        )
        self._replicas.synchronize(START_TIMEOUT_SECONDS)
        self._finish_pending_step()
        plaintext_keys = PlaintextKeyRemoval(self._options, self.stores)
        plaintext_keys.replace_files(layout)
        self._watch = NodeStateMonitor(
            self._replicas,
            self.primary,
            has_database=database is not None,
            on_failure=lambda why: self._on_failure(StorageFailure(why)),
            on_displaced=lambda: self._on_failure(_displacement(layout.root)),
        )
        plaintext_keys.delete_old_shares(self.identity.node_id)
        self._watch.start()
        if database is not None:
            database.mirror(self._replicas, self._maintenance_settings())
            create_databases(database.server.url("postgres"))
            hit("node.databases_made")

    def _cluster_mode(self) -> str:
        return ""

    def _finish_pending_step(self) -> None:
        """Let a cluster member update its files after the node record is written and before they are shared."""

    def _maintenance_settings(self) -> MirrorMaintenance:
        def on_damage(damage: str) -> None:
            self._on_failure(StorageFailure(f"The embedded database is damaged: {damage}.", is_damage=True))

        return MirrorMaintenance(
            self._placement,
            retained_wal_bytes=reserved_bytes(self.layout.root) // 4,
            scrub_interval_seconds=min(self._options.scrub_interval_seconds, _MAX_SCRUB_INTERVAL_SECONDS),
            on_failure=lambda reason: self._on_failure(StorageFailure(reason)),
            on_damage=on_damage if self._may_rebuild else None,
        )


def _displacement(root: Path) -> StorageFailure:
    return StorageFailure(
        f"Another store has taken the place of {root}: a drive was mounted there, or a directory was moved there, "
        "after the node had started. The node has stopped without changing it. Start the node again to serve that "
        "store. What the node had accepted until then is in the replaced directory: see "
        "docs/operate/troubleshoot.md.",
        is_fatal=True,
    )
