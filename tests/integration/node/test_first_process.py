"""`anvil` as the first process of a container, to which the kernel delivers only the signals that it handles."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.skipif(os.geteuid() != 0, reason="A PID namespace needs root.")
@pytest.mark.parametrize("command", ["serve", "verify"])
def test_sigterm_ends_a_command_that_is_still_reading_its_options(tmp_path: Path, command: str) -> None:
    os.mkfifo(options := tmp_path / "options")
    environment = {**os.environ, "ENV_FILE": str(options), "STORAGE_PATH": str(tmp_path / "store")}
    words = ["unshare", "--pid", "--fork", "--kill-child", sys.executable, "-m", "anvil_store", command]
    with subprocess.Popen(words, env=environment) as parent:
        try:
            with options.open("w"):  # This waits until the command has opened the pipe.
                os.kill(int(Path(f"/proc/{parent.pid}/task/{parent.pid}/children").read_text()), signal.SIGTERM)
                assert parent.wait(20) == 128 + signal.SIGTERM
        finally:
            parent.kill()
