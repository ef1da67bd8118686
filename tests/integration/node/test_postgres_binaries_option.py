"""Commands that would start the embedded database refuse wrong programs before they change the stores."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.support.node_process import PRESENT, node_environment


@pytest.mark.parametrize("command", ["anvil_serve", "migrate", "cluster_init"])
def test_a_wrong_directory_in_the_env_file_is_refused(tmp_path: Path, command: str) -> None:
    store, env_file = tmp_path / "store", tmp_path / "anvil.env"
    store.mkdir()
    env_file.write_text(f"STORAGE_PATH={store}\nEMBEDDED_DATABASE_BINARIES={tmp_path}\nAPI_LISTEN_ADDR=127.0.0.1:0\n")
    environment = node_environment() | {"ENV_FILE": str(env_file)}
    result = subprocess.run(PRESENT.command(command), env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == 1, result.stderr
    assert f"EMBEDDED_DATABASE_BINARIES: {tmp_path} does not contain the program postgres." in result.stderr
    assert "Traceback" not in result.stderr
    assert not list(store.iterdir())
