"""The member addresses that a node saves across restarts."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import Mock

import pytest

from anvil_site.node.cluster.gossip_agent import SavedMembers


def test_a_damaged_list_is_logged_as_a_read_failure(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    path = tmp_path / "members.json"
    path.write_text("[")
    assert SavedMembers(Mock(known_members=path))() == []
    assert "Cannot read the member list" in caplog.messages
