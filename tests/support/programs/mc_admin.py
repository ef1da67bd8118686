"""Runs `mc admin`, or another group of commands, with the alias `s` for an app."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from tempfile import NamedTemporaryFile

from tests.support.programs.other_stores import program
from tests.support.s3_node import App


class McAdmin:
    def __init__(self, app: App, folder: Path, group: str = "admin") -> None:
        self._command = [program("mc"), "--config-dir", str(folder / "mc"), "--no-color", group]
        self._environment = {**os.environ, "MC_HOST_s": app.url.replace("//", f"//{app.access_key}:{app.secret_key}@")}

    def run(self, *arguments: str) -> str:
        """Return the command's output and error output."""
        done = subprocess.run(
            [*self._command, *arguments],
            env=self._environment,
            capture_output=True,
            text=True,
            check=False,
            timeout=120,
        )
        return done.stdout + done.stderr

    def follow(self, *arguments: str) -> AbstractContextManager[Callable[[], str]]:
        return following([*self._command, *arguments], self._environment)


@contextmanager
def following(command: Sequence[str], environment: Mapping[str, str]) -> Iterator[Callable[[], str]]:
    """Run a command during the block, and yield a function that returns its output so far."""
    with NamedTemporaryFile() as file, subprocess.Popen(command, env=environment, stdout=file, stderr=file) as process:
        try:
            yield Path(file.name).read_text
        finally:
            process.kill()
