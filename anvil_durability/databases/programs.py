"""Runs PostgreSQL's client programs as children that end with the thread that started them."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path

from anvil_durability.child_process import UnixAccount
from anvil_durability.databases.binaries import ProgramUnusable, find_binaries, program_environment
from anvil_durability.supervised_process import start_process, stop_process
from dataplane.memory_file import create_memory_file

_MAX_MESSAGE_BYTES = 4096
_LOADER_FAILED = 127
"""The exit status of a program whose shared library or symbol is missing."""


class ProgramFailed(Exception):
    """A program exited with an error. The message contains the end of its error output."""


class PostgresProgram:
    """A running program. Its error output is collected in memory, because any drive may be full or hang."""

    def __init__(
        self,
        name: str,
        arguments: Sequence[str | Path],
        *,
        account: UnixAccount | None = None,
        read_output: bool = False,
        directory: Path = Path("/"),
    ) -> None:
        """Start the program, as `account` if one is given. Raises OSError."""
        self._name = name
        self._errors = open(create_memory_file(name), "rb", buffering=0)  # noqa: SIM115 - closed by `close`
        try:
            self._process = start_process(
                [find_binaries() / name, *map(str, arguments)],
                program_environment(),
                signal.SIGKILL,
                account=account,
                search_all_paths=account is not None,
                directory=directory,
                stdout=subprocess.PIPE if read_output else subprocess.DEVNULL,
                stderr=self._errors,
            )
        except BaseException:
            self._errors.close()
            raise

    def is_running(self) -> bool:
        return self._process.poll() is None

    def read(self, size: int = -1) -> bytes:
        """Read from the program's standard output."""
        assert self._process.stdout is not None
        return self._process.stdout.read(size)

    def messages(self) -> str:
        """Return the end of the program's error output as one line, without notices."""
        descriptor = self._errors.fileno()
        start = max(0, os.fstat(descriptor).st_size - _MAX_MESSAGE_BYTES)
        lines = os.pread(descriptor, _MAX_MESSAGE_BYTES, start).decode(errors="replace").splitlines()
        wanted = [line.removeprefix(f"{self._name}: ") for line in lines[bool(start) :] if "NOTICE:" not in line]
        return "; ".join(" ".join(line.split()) for line in wanted[-4:])

    def wait(self) -> int:
        """Wait for the program to exit, and return its status."""
        return self._process.wait()

    def finish(self) -> None:
        """Wait for the program to exit. Raises `ProgramFailed`."""
        if status := self.wait():
            raise ProgramFailed(f"{self._name}: {self.messages() or f'exited with status {status}'}")

    def kill(self) -> None:
        """Kill the program without waiting: one that is blocked on a hung drive ends when the drive responds."""
        self._process.kill()

    def close(self) -> None:
        """Kill the program if it still runs, and release its descriptors."""
        try:
            stop_process(self._process, [(signal.SIGKILL, 0.5)])
        finally:
            self._errors.close()
            if self._process.stdout is not None:
                self._process.stdout.close()


def capture_output(name: str, *arguments: str | Path) -> str:
    """Run a program and return its standard output, even if it reports an error in the data.

    Raises OSError if the program cannot run, so that a broken installation is not mistaken for damaged data.
    """
    program = PostgresProgram(name, arguments, read_output=True)
    try:
        output = program.read()
        if program.wait() == _LOADER_FAILED:
            raise ProgramUnusable(f"{name} cannot run: {program.messages()}")
        return output.decode(errors="replace")
    finally:
        program.close()
