"""The databases' primary dies while a node writes, and its standby takes over: no acknowledged write is lost."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.faults.database_failover import survivor
from tests.support.programs.server_pair import server_pair

pytestmark = [pytest.mark.long, pytest.mark.slow, pytest.mark.timeout(900)]


def test_no_acknowledged_write_is_lost(tmp_path: Path) -> None:
    tmp_path.chmod(0o755)
    with server_pair(tmp_path) as servers, survivor(tmp_path / "node", servers.url) as node:
        node.check(servers.lose_primary)
