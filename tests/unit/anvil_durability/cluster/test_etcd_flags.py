"""etcd gets the flag that skips the check of a peer's source address under a name that its version knows."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from anvil_durability.cluster.database.etcd import skip_san_flag

FLAG = "peer-skip-client-san-verification"


@pytest.mark.slow  # It needs etcd, which `make test-slow` installs.
@pytest.mark.skipif(shutil.which("etcd") is None, reason="etcd is not installed")
def test_the_installed_etcd_accepts_the_flag() -> None:
    program = shutil.which("etcd")
    assert program is not None
    result = subprocess.run(
        [program, f"--{skip_san_flag(program)}=true", "--version"], capture_output=True, check=False
    )
    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize(
    ("listed", "expected"),
    [
        pytest.param(f"--experimental-{FLAG}", f"experimental-{FLAG}", id="3.5"),
        pytest.param(f"--experimental-{FLAG} --{FLAG}", FLAG, id="3.6"),
        pytest.param(f"--{FLAG}", FLAG, id="3.7"),
    ],
)
def test_the_stable_name_is_preferred(tmp_path: Path, listed: str, expected: str) -> None:
    program = tmp_path / "etcd"
    program.write_text(f"#!/bin/sh\necho {listed}\n")
    program.chmod(0o755)
    assert skip_san_flag(str(program)) == expected
