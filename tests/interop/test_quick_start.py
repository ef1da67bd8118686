"""Run the upload commands of the README and the quick start exactly as they are printed."""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

import pytest

from tests.support.manual.blocks import parse_blocks
from tests.support.node_process import ROOT
from tests.support.programs.clients import Clients


@pytest.mark.parametrize("page", ["README.md", "docs/start/quickstart.md"])
def test_the_first_upload_is_listed(page: str, clients: Clients, tmp_path: Path) -> None:
    _start_node, upload = parse_blocks((ROOT / page).read_text(), "sh")
    (tmp_path / ".venv").symlink_to(sys.prefix)
    (tmp_path / "anvil-data").mkdir()
    shutil.copy(clients.credentials_file, tmp_path / "anvil-data" / "credentials.env")
    shutil.copy(ROOT / "README.md", tmp_path)
    printed = clients.shell(upload, cwd=tmp_path)
    clients.shell("aws s3 rb --force s3://photos")
    assert printed.split()[-1] == "README.md"
