"""Runs real S3 clients from a shell that has sourced `credentials.env`.

`make test-slow` installs them in a separate virtual environment, .venv-interop, because their botocore pins conflict
with those of the test environment.
"""

from __future__ import annotations

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from tests.support.node_process import BYTECODE

ROOT = Path(__file__).resolve().parents[3]
VENV = ROOT / ".venv-interop"
PROGRAMS = ROOT / "tests" / "interop" / "programs"
COMMAND_SECONDS = 560
OUTPUT_KEPT = 4000

RCLONE_REMOTE = "anvil"
RCLONE_ENVIRONMENT = {
    "RCLONE_CONFIG_ANVIL_TYPE": "s3",
    "RCLONE_CONFIG_ANVIL_PROVIDER": "Other",
    "RCLONE_CONFIG_ANVIL_ENV_AUTH": "true",
    "RCLONE_CONFIG": "/dev/null",
}
"""What an rclone user would write into rclone.conf, except the secrets, which come from credentials.env."""


class ClientFailed(AssertionError):
    """A client ended with an error; the text is what it said."""


@dataclass(frozen=True, slots=True)
class Clients:
    """Runs client programs against the endpoint that `credentials_file` names."""

    credentials_file: Path
    home: Path
    """An empty home directory: nothing of this machine's configuration reaches a client."""

    def shell(self, script: str, *, cwd: Path | None = None) -> str:
        """Runs a bash script with the credentials sourced; returns its standard output."""
        environment = {
            "PATH": f"{VENV / 'bin'}:{os.environ['PATH']}",
            "HOME": str(self.home),
            "LANG": "C.UTF-8",
            "AWS_EC2_METADATA_DISABLED": "true",
            "PYTHONPYCACHEPREFIX": str(BYTECODE),  # CI installs the clients without compiling them.
            **RCLONE_ENVIRONMENT,
        }
        prelude = 'set -a; . "$0"; set +a; export RCLONE_CONFIG_ANVIL_ENDPOINT=$AWS_ENDPOINT_URL\nset -euo pipefail\n'
        finished = subprocess.run(
            ["bash", "-c", prelude + script, str(self.credentials_file)],
            env=environment,
            cwd=cwd or self.home,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
            check=False,
        )
        if finished.returncode:
            raise ClientFailed(
                f"exit {finished.returncode} from:\n{script}\n"
                f"--- stdout\n{finished.stdout[-OUTPUT_KEPT:]}\n--- stderr\n{finished.stderr[-OUTPUT_KEPT:]}"
            )
        return finished.stdout

    def program(self, name: str, *arguments: str | Path) -> str:
        """Runs tests/interop/programs/NAME.py with the clients' own Python."""
        quoted = " ".join(f"'{argument}'" for argument in arguments)
        return self.shell(f"python '{PROGRAMS / name}.py' {quoted}")
