"""Replaces a node's copy of the database if it is damaged, or needs WAL that the primary no longer has.

This module only moves the copy aside. Patroni makes a new one when it finds no data directory.
"""

from __future__ import annotations

import contextlib
import logging
import shutil
import time
from collections.abc import Mapping, Sequence
from pathlib import Path

from anvil_durability.cluster.database.clients import EtcdClient, ServiceError
from anvil_durability.cluster.database.patroni import PatroniServer
from anvil_durability.cluster.database.report import AgentReport, is_dispensable
from anvil_durability.cluster.database.state import MANUAL, DatabaseFiles
from anvil_durability.cluster.database.upkeep.copy_turn import CopyTurn, SourceProbe
from anvil_durability.cluster.database.upkeep.evidence import INCOMPLETE, copy_defect, is_divergence, server_errors
from anvil_durability.cluster.database.upkeep.space import directory_bytes
from anvil_durability.cluster.membership import Member
from anvil_durability.drive_calls import free_bytes

logger = logging.getLogger("anvil_durability.cluster.database.patroni")

_CHECK_SECONDS = 5.0
_CONFIRMATIONS = 3
"""The number of checks that must find a defect, with no progress between them."""
_REWIND_CHECKS = 18
"""The number of checks for which a diverged copy is left to Patroni."""
_STALLED_CHECKS = 6
_CONTROL_FILE = "global/pg_control"


class CopyReplacement:
    def __init__(
        self, node: Member, files: DatabaseFiles, patroni: PatroniServer, etcd: EtcdClient, min_free_bytes: int
    ) -> None:
        self.damage = ""
        """The damage that a scrub has found in the present copy, which may replicate nevertheless."""
        self.lacks_room = False
        """Whether Patroni must not run, because its attempts to copy would fill the drive."""
        self._node = node
        self._files = files
        self._patroni = patroni
        self._min_free_bytes = min_free_bytes
        self._turn = CopyTurn(node.name, etcd)
        self._probe = SourceProbe(node.name, files.sockets, etcd)
        self._check_at = 0.0
        self._stalled_checks = self._confirmations = self._attempts = 0
        self._problem = self._last_error = self._last_defect = self._scrub_result = ""

    @property
    def problems(self) -> list[str]:
        repeated = (
            f"It has begun {self._attempts} copies of the database without catching up ({self._last_defect}). Check "
            f"its drive and network, and the free space of the primary; see {MANUAL}."
        )
        return [self._problem, repeated if self._attempts > 1 else ""]

    @property
    def is_stuck(self) -> bool:
        """Whether other nodes should stop waiting for this one's copy. The primary may need them to commit at all."""
        return self.lacks_room or self._stalled_checks >= _STALLED_CHECKS

    def note_scrub(self, damage: str) -> None:
        """Remember new damage. The supervisor forgets it when replication pauses, and repeats it until then."""
        if damage and damage != self._scrub_result:
            self.damage = damage
        self._scrub_result = damage

    def step(self, hosts: Sequence[Member], reports: Mapping[Member, AgentReport], primary: AgentReport | None) -> None:
        """Check the copy if that is due. Raises OSError."""
        if time.monotonic() >= self._check_at:
            self._check_at = time.monotonic() + _CHECK_SECONDS
            with contextlib.suppress(ServiceError):  # Without etcd's quorum, no node gives up its copy.
                self._check(hosts, {host: reports[host] for host in hosts if host in reports}, primary)
        if not self._files.control_file.exists() and not self._patroni.program.pid and primary is not None:
            self._make_room(reports, primary)  # Patroni is about to start.

    def _check(
        self, hosts: Sequence[Member], reports: Mapping[Member, AgentReport], primary: AgentReport | None
    ) -> None:
        files, errors = self._files, server_errors(self._patroni.program.new_output())
        is_primary = reports.get(self._node, AgentReport()).is_primary
        has_copy = files.control_file.exists()
        is_current = has_copy and (is_primary or (primary is not None and self._node.name in primary.lag_bytes))
        self.lacks_room, defect = False, ""
        if is_current or self._patroni.is_catching_up():
            self._stalled_checks, self._confirmations, self._last_error, self._problem = 0, 0, "", ""
        else:
            defect = copy_defect(files, errors)
            self._stalled_checks += 1
            self._confirmations += bool(defect)
            self._last_error = errors[-1] if errors else self._last_error
        if not has_copy:
            self.damage = ""
        elif is_current:
            self._attempts = 0
            _delete(files.outdated_data)
        is_stalled = self._stalled_checks >= _STALLED_CHECKS
        if not has_copy and primary is not None:
            self._make_room(reports, primary)
        elif not has_copy and is_stalled and (files.outdated_data / _CONTROL_FILE).exists():
            self._put_back()
            return
        self._turn.update(is_finished=is_current or self.is_stuck)
        if defect and self._confirmations >= (_REWIND_CHECKS if is_divergence(defect) else _CONFIRMATIONS):
            self._replace(defect, hosts, reports, primary)
        elif self.damage and not is_primary and is_dispensable(self._node, reports, primary):
            self._replace(self.damage, hosts, reports, primary)
        elif has_copy and is_stalled and primary is not None and not self._confirmations:
            self._problem = (
                "It cannot replicate, and keeps its copy of the database, which shows no damage. Check its network "
                f"path to the primary, and {self._patroni.program.log} (last error: {self._last_error or 'none'})."
            )

    def _replace(
        self, defect: str, hosts: Sequence[Member], reports: Mapping[Member, AgentReport], primary: AgentReport | None
    ) -> None:
        files, obstacle = self._files, ""
        if (source := self._probe.working_source(hosts)) is None:
            obstacle = "It waits until a primary delivers data to it."
        elif defect != INCOMPLETE:
            obstacle = self._take_turn(reports.get(source, AgentReport()), reports, primary)
        if obstacle:
            self._problem = f"Its copy of the database must be replaced ({defect}). {obstacle}"
            return
        logger.error(
            "The local copy of the database cannot follow the primary and is copied again", extra={"reason": defect}
        )
        self._patroni.stop(0)
        if files.control_file.exists():
            _delete(files.outdated_data)
            files.data.rename(files.outdated_data)
        else:
            _delete(files.data)
        self._patroni.forget_progress()
        self._stalled_checks, self._confirmations, self._attempts = 0, 0, self._attempts + 1
        self.damage, self._problem, self._last_defect = "", "", defect

    def _take_turn(
        self, source: AgentReport, reports: Mapping[Member, AgentReport], primary: AgentReport | None
    ) -> str:
        """Take the turn to give up a complete copy and return "", or return what this node waits for."""
        files = self._files
        if source.is_damaged:
            return "It waits, because the primary's copy is damaged too."
        able = {host.name: report for host, report in reports.items() if report.can_host and not report.is_stuck}
        if empty := [name for name, report in able.items() if not report.has_copy]:
            return f"It waits until {', '.join(empty)} has a copy."
        reusable = [files.outdated_data, *([files.data] if is_dispensable(self._node, reports, primary) else [])]
        if shortage := self._shortage(source.size_bytes or directory_bytes(files.data / "base"), *reusable):
            return shortage
        return "" if self._turn.take(time.monotonic()) else "It waits until another node has replaced its own."

    def _make_room(self, reports: Mapping[Member, AgentReport], primary: AgentReport) -> None:
        """Delete the old copy if the new one needs its space and a majority is current, or else stop the copying."""
        files, size_bytes = self._files, primary.size_bytes
        self._problem = self._shortage(size_bytes, files.data)
        is_enough = self._problem and not self._shortage(size_bytes, files.data, files.outdated_data)
        if is_enough and is_dispensable(self._node, reports, primary):
            logger.warning("Deleting the outdated copy of the database, because the new one needs its space")
            _delete(files.outdated_data)
            self._problem = ""
        self.lacks_room = bool(self._problem)
        if self.lacks_room:
            self._patroni.stop(0)

    def _shortage(self, size_bytes: int, *reusable: Path) -> str:
        directory = self._files.directory
        missing = size_bytes + self._min_free_bytes - free_bytes(directory)
        if missing <= 0 or (missing := missing - sum(map(directory_bytes, reusable))) <= 0:
            return ""
        return f"A new copy of the database does not fit: free {(missing >> 20) + 1:,} MiB on the drive of {directory}."

    def _put_back(self) -> None:
        """Return to the old copy, which an election or a recovery may need after the loss of the primary."""
        logger.warning("Returning to the outdated copy of the database, because no primary delivers a new one")
        self._patroni.stop(0)
        _delete(self._files.data)
        self._files.outdated_data.rename(self._files.data)
        self._stalled_checks, self._confirmations, self._problem = 0, 0, ""


def _delete(data: Path) -> None:
    """Delete a data directory, so that an interruption leaves nothing that looks complete."""
    if data.exists():
        (data / _CONTROL_FILE).unlink(missing_ok=True)
        shutil.rmtree(data)
