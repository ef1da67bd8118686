"""Patroni watches over the databases' servers and promotes the standby by itself, twice: no acknowledged write is lost.

Run it with `make proof NAME=failover`.
"""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from tests.faults.database_failover import survivor
from tests.support.programs.patroni_pair import patroni_pair

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]


def test_no_acknowledged_write_is_lost(tmp_path: Path) -> None:
    tmp_path.chmod(0o755)
    with (
        patroni_pair(Path(sys.executable).with_name("patroni"), tmp_path) as servers,
        survivor(tmp_path / "node", servers.url) as node,
    ):
        for _ in range(2):
            node.check(servers.lose_primary)
            servers.wait_for_both()
