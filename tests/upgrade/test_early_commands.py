"""The new version is installed, but its node has not yet started."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.support.node_process import PRESENT, RunningNode, running_node
from tests.upgrade.checkout import from_version, only_for_last_release, software_or_skip

pytestmark = [pytest.mark.long, pytest.mark.timeout(900), only_for_last_release()]


def new_command(node: RunningNode, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(PRESENT.command(*words), env=node.environment, capture_output=True, text=True, check=False)


def assert_refused(node: RunningNode, *words: str) -> None:
    result = new_command(node, *words)
    assert (result.returncode, "Traceback" in result.stderr) == (1, False), result.stderr
    assert "MIN_PROFILE" not in result.stderr, "its default has changed, but nobody has set it"
    assert "the database is from an earlier version" in result.stderr.splitlines()[-1]


def test_only_migrate_upgrades_the_database(tmp_path: Path) -> None:
    with running_node(tmp_path / "node", workers=1, software=software_or_skip(from_version())) as node:
        assert_refused(node, "admin", "buckets", "list")
        assert_refused(node, "cluster", "status")
    assert_refused(node, "admin", "tenants", "list")
    assert_refused(node, "backup", "create", str(tmp_path / "backup"))
    assert_refused(node, "verify")

    assert new_command(node, "migrate").returncode == 0
    assert "default" in new_command(node, "admin", "tenants", "list").stdout
