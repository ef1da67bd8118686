"""Makes another store primary, and rebuilds the embedded database there from the best mirror.

Nothing that exists is changed until the rebuilt database has been replayed, and the mirror that was used stays current.
A recovery that is interrupted at any point is therefore simply done again.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

import psycopg

from anvil_durability.databases import wal
from anvil_durability.databases.binaries import EmbeddedPostgresError
from anvil_durability.databases.mirrors.directory import MirrorDamaged, MirrorDirectory
from anvil_durability.databases.mirrors.placement import MirrorPlacement
from anvil_durability.databases.mirrors.restore import RestorePoint, restore
from anvil_durability.drive_calls import START_TIMEOUT_SECONDS, call_on_drives, describe_os_error
from anvil_durability.node_state.database_selection import describe_damage, rank_restore_points
from anvil_durability.node_state.node_files import install_files, read_all_files, retire_primary, set_aside
from anvil_durability.node_state.record import NodeRecord
from anvil_durability.node_state.replicas import NodeStateReplicas
from anvil_durability.node_state.secret_shares import NodeFiles, combine_shares, read_shares
from anvil_durability.node_state.startup_checks import ACCEPT_FLAG, missing_stores_message
from anvil_durability.node_state.survey import StorageSurvey
from anvil_durability.storage_layout import StorageLayout
from dataplane.runtime.failpoints import hit
from dataplane.shards.store.durable_directory import sync_directory, sync_name

logger = logging.getLogger("anvil_durability.node_state.recovery")


class PrimaryRecoveryFailed(Exception):
    """A recovery failed without changing anything. The message describes the findings in complete sentences."""


@dataclass(frozen=True, slots=True)
class PrimaryRecovery:
    survey: StorageSurvey
    record: NodeRecord
    """The newest record, with the stores at their present paths."""
    placement: MirrorPlacement
    accept_loss: bool

    def move_node_files(self) -> NodeRecord:
        """Make another store primary for a node without an embedded database.

        Raises `PrimaryRecoveryFailed` or OSError.
        """
        self._require_quorum(can_continue=False)
        files = self._files()
        for target in self._targets(1 << 20, source=None):
            return self._commit(self.survey.pin(target).as_path(), files, self.record.mirrors)
        raise PrimaryRecoveryFailed("No other store accepts writes.")

    def rebuild_database(self, settings: Mapping[str, str]) -> NodeRecord:
        """Rebuild the database and return the record of the new generation.

        Raises `PrimaryRecoveryFailed` or OSError.
        """
        self._require_quorum(can_continue=any(self._all_mirrors()))
        findings: list[str] = []
        points = self._points(findings)
        files = self._files() if points else {}
        for point in points:
            try:
                point.base.verify()
                target = self._restore(point, settings, findings)
            except (MirrorDamaged, OSError) as error:
                findings.append(describe_damage(point.mirror, error))
                continue
            if target is not None:
                for finding in findings:
                    logger.warning(finding)
                return self._install(point, target, files)
        raise PrimaryRecoveryFailed(" ".join(findings))

    def _require_quorum(self, *, can_continue: bool) -> None:
        """Raise `PrimaryRecoveryFailed` if there is no quorum of stores and the operator has not accepted data loss.

        If `can_continue` is true, accepting the loss would allow a recovery, and the message suggests it.
        """
        if not self.survey.has_quorum and not self.accept_loss:
            advice = f" To use the newest state that is left, start the node once with {ACCEPT_FLAG}."
            raise PrimaryRecoveryFailed(
                f"No other store takes over, because {missing_stores_message(self.survey)}{advice * can_continue}"
            )

    def _files(self) -> NodeFiles:
        files = reconstruct_node_files(self.survey)
        if files is None and self.survey.primary is not None:
            files = read_all_files(StorageLayout(self.survey.primary))
        if files is None:
            raise PrimaryRecoveryFailed(
                "The stores that are left cannot restore the node's secrets; that takes two of them."
            )
        return files

    def _points(self, findings: list[str]) -> list[RestorePoint]:
        """Return the mirrors' usable restore points, best first. Append to `findings` why others are unusable."""
        current = self.survey.current_mirrors
        assert self.survey.record is not None
        absent = {store for store in self.survey.record.mirrors.values() if self.survey.path_of(store) is None}
        findings += [f"The mirror on {self.survey.describe_absence(store)} is unavailable." for store in sorted(absent)]
        if not self.record.mirrors:
            findings.append("It had no current mirror.")
        points, doubtful = rank_restore_points(current, self._all_mirrors(), findings.append)
        if not self.accept_loss:
            findings += [_data_loss_warning(point, point.mirror in current) for point in doubtful[:1]]
            return points
        return [*points, *doubtful]

    def _all_mirrors(self) -> Iterator[MirrorDirectory]:
        """Yield all mirrors, current or not, on the stores whose node record is this one or an ancestor of it."""
        stores = [path for path, record in self.survey.records.items() if self.record.descends_from(record)]
        for found in call_on_drives(stores, MirrorDirectory.all_in).values():
            yield from () if isinstance(found, OSError) else found

    def _targets(self, size_bytes: int, source: Path | None) -> list[Path]:
        """Return the stores that could become primary, best first.

        `source` is the store of the mirror being restored. Other drives are preferred, so that it can keep that mirror.
        """
        survey = self.survey
        devices = {
            path: facts.device
            for path, facts in survey.found.items()
            if facts.store_id in self.record.stores and path not in survey.faults and facts.free_bytes >= size_bytes
        }
        mirrors = [mirror.store for mirror in survey.current_mirrors]
        # The database stays on its drive, unless that drive has corrupted it before.
        staying = survey.primary if survey.primary in devices else None
        suspect = staying if staying is not None and any(StorageLayout(staying).set_aside.glob("*/postgres")) else None
        ranked = sorted(devices, key=lambda path: (path == suspect, path != staying, path == source, path in mirrors))
        used = [survey.found[source].device] if source is not None and staying is None else []
        return self.placement.choose(len(devices), devices, ranked, used)

    def _restore(self, point: RestorePoint, settings: Mapping[str, str], findings: list[str]) -> Path | None:
        """Restore the database to `point` and return the first store on which that succeeds, or None."""
        targets = self._targets(point.size_bytes, point.mirror.store)
        no_room = f"No store is writable and has the {point.size_bytes >> 20} MiB free that the database needs."
        if not targets and no_room not in findings:
            findings.append(no_room)
        for target in targets[:3]:
            extra = {"mirror": str(point.mirror.store), "path": str(target), "bytes": point.size_bytes}
            logger.warning("Rebuilding the embedded database from a mirror", extra=extra)
            try:
                pinned = self.survey.pin(target).as_path()
                restore(point, StorageLayout(pinned).restoring, settings)
            except (EmbeddedPostgresError, psycopg.Error, OSError) as error:
                reason = (
                    describe_os_error(error) if isinstance(error, OSError) else " ".join(str(error).split()).rstrip(".")
                )
                findings.append(f"Restoring the mirror of {point.mirror.store} on {target} failed: {reason}.")
            else:
                return pinned
        return None

    def _install(self, point: RestorePoint, target: Path, files: NodeFiles) -> NodeRecord:
        hit("recovery.replayed")
        source, layout = point.mirror, StorageLayout(target)
        # Other mirrors and later base backups may contain changes after the restored position.
        continues = source.id in self.record.mirrors and point.is_complete
        for later in source.base_backups() if continues else ():
            if later.start > point.base.start:
                later.path.unlink()
                sync_directory(source.path)
        if target == self.survey.primary:
            set_aside(target, [layout.postgres])
        record = self._commit(target, files, {source.id: self.record.mirrors[source.id]} if continues else {})
        hit("recovery.recorded")
        layout.restoring.rename(layout.postgres)
        sync_name(layout.postgres)
        extra = {"path": str(target), "generation": record.generation, "position": wal.format_position(point.end)}
        logger.warning("The embedded database was rebuilt from a mirror", extra=extra)
        return record

    def _commit(self, target: Path, files: NodeFiles, mirrors: Mapping[str, str]) -> NodeRecord:
        if target != self.survey.primary:
            retire_primary(target)
            install_files(StorageLayout(target), files)
        record = self.record.next_generation(primary=self.survey.found[target].store_id, mirrors=dict(mirrors))
        NodeStateReplicas(record, self.survey.paths).synchronize(START_TIMEOUT_SECONDS)
        return record


def reconstruct_node_files(survey: StorageSurvey) -> NodeFiles | None:
    """Reconstruct the node's identity and secret files from the shares on its stores. Return None if too few remain."""
    if survey.node_id is None:
        return None
    found = call_on_drives(survey.records, read_shares).values()
    return combine_shares((shares for shares in found if not isinstance(shares, OSError)), survey.node_id)


def _data_loss_warning(point: RestorePoint, is_current: bool) -> str:
    if is_current:
        state = f"has damaged WAL behind the position {wal.format_position(point.end)}"
    else:
        written_at = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(point.mirror.wal.stat().st_mtime))
        state = f"stopped receiving changes at some time after {written_at}"
    return (
        f"The mirror on {point.mirror.store} {state}, so it may lack acknowledged writes. To use it anyway, start "
        f"the node once with {ACCEPT_FLAG}."
    )
