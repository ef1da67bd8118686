"""Runs `mc`, and reads its commands and flags from its help."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Callable, Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from tests.support.programs.other_stores import program
from tests.support.waiting import PATIENCE_SECONDS, wait_until


class Mc:
    """An `mc` without its default aliases, which name public servers."""

    def __init__(self, home: Path, folder: Path, variables: Mapping[str, str]) -> None:
        (home / ".mc" / "share").mkdir(parents=True)
        (home / ".mc" / "config.json").write_text('{"version": "10", "aliases": {}}')
        self._output = home / "output"
        # The settings of the Go runtime save a fifth of the start time.
        environment = {"HOME": str(home), "MC_UPDATE": "off", "GOMAXPROCS": "1", "GOGC": "800", **variables}
        self._options: dict[str, Any] = {"env": environment, "cwd": folder, "stderr": subprocess.STDOUT}

    def run(self, arguments: Sequence[str], data: bytes = b"") -> tuple[int, str]:
        command = [program("mc"), *arguments]
        done = subprocess.run(
            command, input=data, stdout=subprocess.PIPE, timeout=PATIENCE_SECONDS, check=False, **self._options
        )
        return done.returncode, done.stdout.decode(errors="replace")

    def follow(self, arguments: Sequence[str], write: Callable[[], None]) -> str:
        """Return the second and third line of a command that watches. The first may come from a listing."""

        def has_reported() -> bool:
            write()  # mc does not say when its watch is open.
            return process.poll() is not None or self._output.read_text().count("\n") >= 3

        with (
            self._output.open("wb") as output,
            subprocess.Popen([program("mc"), *arguments], stdout=output, **self._options) as process,
        ):
            try:
                wait_until(has_reported, f"three lines from mc {arguments}", pause_seconds=0.1)
                assert process.poll() is None, self._output.read_text()
            finally:
                process.kill()
        return "\n".join(self._output.read_text().splitlines()[1:3])

    def commands(self, skipped: Collection[str]) -> dict[str, set[str]]:
        """Map each command to its own flags. `mc` itself has the global ones, and `skipped` commands have none."""
        found: dict[str, set[str]] = {}
        level = ["mc"]
        with ThreadPoolExecutor(2) as pool:
            while level:
                texts = pool.map(lambda name: "" if name in skipped else self._help(name), level)
                pages, level = dict(zip(level, texts, strict=True)), []
                for name, text in pages.items():
                    children = re.findall(r"^ +([\w-]+)", _section(text, "COMMANDS"), re.MULTILINE)
                    level += [f"{name} {child}" for child in children if child != "help"]
                    if name == "mc" or not children:
                        flags = re.findall(r"^ +(?:-\w(?: value)?, )?(--[\w-]+)", _section(text, "FLAGS"), re.MULTILINE)
                        found[name] = set(flags) - found.get("mc", set())
        return found

    def _help(self, command: str) -> str:
        text = self.run([*command.split()[1:], "--help"])[1]
        assert "USAGE:" in text, f"{command} --help printed: {text}"
        return text


def _section(text: str, title: str) -> str:
    match = re.search(rf"{title}:\n(.*?)(?=^\S|\Z)", text, re.DOTALL | re.MULTILINE)
    return match[1] if match else ""


def parse_output(text: str) -> list[Any]:
    """Split the output into JSON documents and lines of other text."""
    messages = []
    while text := text.lstrip():
        try:
            message, end = json.JSONDecoder().raw_decode(text)
            text = text[end:]
        except ValueError:
            message, _, text = text.partition("\n")
        messages.append(message)
    return messages
