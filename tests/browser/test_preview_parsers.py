"""The parsers of the console's previews, tested in Node.js."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

HERE = Path(__file__).parent


def test_preview_parsers(tmp_path: Path) -> None:
    if (node := shutil.which("node")) is None:
        pytest.skip("Node.js is not installed")
    shutil.copytree(HERE.parents[1] / "control/static/control/objects", tmp_path, dirs_exist_ok=True)
    (tmp_path / "package.json").write_text('{"type": "module"}')
    script = shutil.copy(HERE / "preview_parsers.mjs", tmp_path)
    result = subprocess.run([node, script], capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
