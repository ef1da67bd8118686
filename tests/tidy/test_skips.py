"""A run that counts as evidence cannot pass by skipping."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.node_process import ROOT
from tests.support.skips import STRICT_VARIABLE

FILES = {
    "proof_of_it.py": "def test_it(): pytest.skip('The release has no packs.')",
    "test_listed.py": "def test_it(): pytest.skip('The release has no packs.')",
    "test_expected_failure.py": "@pytest.mark.xfail\ndef test_it(): assert False",
    "test_call.py": "def test_it(): pytest.skip('no etcd')",
    "test_marker.py": "@pytest.mark.skipif(True, reason='no etcd')\ndef test_it(): pass",
    "test_fixture.py": "@pytest.fixture\ndef etcd(): pytest.skip('no etcd')\ndef test_it(etcd): pass",
    "test_import.py": "pytest.importorskip('no_such_module')",
}


@pytest.mark.parametrize(
    ("strict", "failing"),
    [("", {"proof_of_it"}), ("1", {"proof_of_it", "test_call", "test_marker", "test_fixture", "test_import"})],
)
def test_which_skips_fail_a_run(tmp_path: Path, strict: str, failing: set[str]) -> None:
    for name, text in FILES.items():
        (tmp_path / name).write_text(f"import pytest\n{text}\n")
    options = ["-p", "tests.support.skips", "--continue-on-collection-errors", "-o", "python_files=*.py"]
    run = subprocess.run(
        [sys.executable, "-m", "pytest", *options],
        cwd=tmp_path,
        env=os.environ | {STRICT_VARIABLE: strict, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert run.returncode == 1, run.stdout + run.stderr
    assert set(re.findall(r"^(?:FAILED|ERROR) (\w+)", run.stdout, re.MULTILINE)) == failing
    assert "This proof cannot run here: The release has no packs." in run.stdout
