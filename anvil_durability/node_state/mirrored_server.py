"""The embedded PostgreSQL together with its mirrors, as a node or a command runs it."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence

from anvil_durability.databases.ballast import ensure_ballast
from anvil_durability.databases.mirrors import wal
from anvil_durability.databases.mirrors.directory import MirrorDamaged, MirrorDirectory
from anvil_durability.databases.mirrors.mirror_set import MirrorMaintenance, MirrorSet, MirrorStores
from anvil_durability.databases.mirrors.primary import PrimaryServer, server_settings, write_configuration
from anvil_durability.databases.mirrors.restore import restore_points
from anvil_durability.databases.postgres import EmbeddedPostgres, PostgresStartFailed
from anvil_durability.drive_calls import START_TIMEOUT_SECONDS, call_on_drive, call_on_drives, describe_os_error
from anvil_durability.node_state.record import NodeRecord
from anvil_durability.node_state.survey import StorageSurvey
from anvil_durability.storage_layout import StorageLayout


class MirroredServer:
    """The embedded PostgreSQL server and its mirrors.

    Call `start()` and then `mirror()`, both from the main thread, before committing anything.
    """

    def __init__(
        self,
        layout: StorageLayout,
        settings: Mapping[str, str],
        survey: StorageSurvey,
        record: NodeRecord | None,
        *,
        wants_mirrors: bool,
    ) -> None:
        """Configure the server. `record` identifies the database and its current mirrors, and `survey` locates them."""
        listed = record.mirrors if record is not None else {}
        self._layout = layout
        self._listed = list(listed)
        self._present = [mirror for mirror in survey.current_mirrors if mirror.id in listed]
        self._is_mirrored = wants_mirrors or bool(listed)
        unfit = (layout.root, *survey.faults)
        self.continuing = [mirror for mirror in self._present if wants_mirrors and mirror.store not in unfit]
        """The mirrors that stay current. The record must list only these before `mirror()` is called."""
        self.system_identifier = record.database if record is not None else ""
        more = server_settings(layout.postgres) if self._is_mirrored else {}
        self.server = EmbeddedPostgres(layout.postgres, settings={**settings, **more})
        self.mirrors: MirrorSet | None = None

    def start(self) -> None:
        """Start the server. Raises `PostgresStartFailed` if its files are unusable, or `EmbeddedPostgresError`."""
        self.server.start(before_launch=self._before_launch)
        ensure_ballast(self._layout.postgres)

    def restart(self) -> None:
        """Start a server that has exited. Raises like `start`, and never creates a new database."""
        try:
            call_on_drive(self._layout.root, lambda _: (self._layout.postgres / "data" / "PG_VERSION").stat())
        except OSError as error:
            raise PostgresStartFailed(
                f"The embedded database in {self._layout.postgres} is lost: {describe_os_error(error)}."
            ) from error
        self.start()

    def mirror(self, stores: MirrorStores, upkeep: MirrorMaintenance | None) -> None:
        primary = PrimaryServer(self.server)
        if len(self.continuing) < len(self._listed):
            primary.wait_for([mirror.id for mirror in self.continuing])
        self.mirrors = MirrorSet(self._layout, primary, self.continuing, stores, upkeep)
        self.mirrors.start()

    def stop(self) -> None:
        """Shut the server down while the mirrors still receive, so that they get its last checkpoint."""
        if self.mirrors is not None:
            self.mirrors.cancel_backups()
        self.server.stop()
        if self.mirrors is not None:
            self.mirrors.stop()

    def abandon(self) -> None:
        """End a server whose drive has failed. Without its receivers it cannot acknowledge another commit."""
        self.server.abandon()
        if self.mirrors is not None:
            self.mirrors.stop()

    def _before_launch(self) -> None:
        current = self._present if self.mirrors is None else self.mirrors.current()
        control = wal.read_control_data(self._layout.postgres / "data")
        if current:
            self._require_up_to_date(control, current)
        if self._is_mirrored and self.mirrors is None:
            write_configuration(self._layout.postgres, self._listed)
        self.system_identifier = control.system_identifier if control else self.system_identifier

    def _require_up_to_date(self, control: wal.ControlData | None, current: Sequence[MirrorDirectory]) -> None:
        """Refuse a database that lacks WAL which a mirror has: PostgreSQL itself would start without those commits."""
        if control is None or control.system_identifier != self.system_identifier:
            raise PostgresStartFailed(
                f"The control file in {self._layout.postgres} is damaged or that of another database."
            )
        by_store = {mirror.store: mirror for mirror in current}
        found = call_on_drives(by_store, lambda store: by_store[store].received_end(), START_TIMEOUT_SECONDS)
        ends = {by_store[store]: end for store, end in found.items() if isinstance(end, int) and end}
        received = max(ends.values(), default=0)
        segments = wal.segments_in(self._layout.postgres / "data" / "pg_wal")
        end = wal.valid_end(segments, control.redo_position)
        for mirror, mirror_end in ends.items():
            # A receiver resumes at the start of its last segment, so the server's damage there would overwrite it.
            with contextlib.suppress(MirrorDamaged, OSError):
                differs = wal.last_segment_differs(wal.segments_in(mirror.wal), segments, mirror_end)
                if differs and any(point.is_complete for point in restore_points(mirror)):
                    raise PostgresStartFailed(
                        f"The WAL in {self._layout.postgres} differs from that of its intact mirror."
                    )
        if end < received:
            raise PostgresStartFailed(
                f"The database in {self._layout.postgres} is damaged or an older copy: its WAL ends at "
                f"{wal.format_position(end)}, and that of a mirror at {wal.format_position(received)}."
            )
