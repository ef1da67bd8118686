"""The embedded PostgreSQL together with its mirrors, as a node or a command runs it."""

from __future__ import annotations

from collections.abc import Mapping

from anvil_durability.databases import wal
from anvil_durability.databases.ballast import ensure_ballast
from anvil_durability.databases.inventory import COPY_ADVICE
from anvil_durability.databases.mirrors.mirror_set import MirrorMaintenance, MirrorSet, MirrorStores
from anvil_durability.databases.mirrors.primary import (
    PrimaryDamaged,
    PrimaryServer,
    server_settings,
    write_configuration,
)
from anvil_durability.databases.postgres import EmbeddedPostgres, PostgresStartFailed
from anvil_durability.drive_calls import call_on_drive, describe_os_error
from anvil_durability.node_state.database_selection import require_up_to_date
from anvil_durability.node_state.record import NodeRecord
from anvil_durability.node_state.startup_checks import ACCEPT_FLAG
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
        more = server_settings() if self._is_mirrored else {}
        self.server = EmbeddedPostgres(layout.postgres, settings={**settings, **more})
        self.mirrors: MirrorSet | None = None

    def start(self) -> None:
        """Start the server. Raises `PostgresStartFailed` if its files are unusable, or `EmbeddedPostgresError`."""
        self.server.start(before_launch=self._before_launch)
        ensure_ballast(self._layout.postgres)

    def require_all_files(self) -> None:
        """Stop the started server and raise `PostgresStartFailed` if a file in its catalog is missing or truncated.

        This finds a partial copy that has no inventory, for example because its server had crashed.
        """
        try:
            PrimaryServer(self.server).check_copy()
        except PrimaryDamaged as error:
            self.server.abandon()
            raise PostgresStartFailed(
                f"The embedded database in {self._layout.postgres / 'data'} is incomplete: {error}. {COPY_ADVICE} To "
                f"salvage what is left instead, start the node with {ACCEPT_FLAG}."
            ) from error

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
            require_up_to_date(self._layout, control, self.system_identifier, current)
        if self._is_mirrored and self.mirrors is None:
            write_configuration(self._layout.postgres, self._listed)
        self.system_identifier = control.system_identifier if control else self.system_identifier
