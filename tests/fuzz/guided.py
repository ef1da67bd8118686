"""One target under atheris: the search that coverage guides. Run by `python -m tests.fuzz`, in a process of its own.

    [ANVIL_FUZZ_MERGE=INTO] python -m tests.fuzz.guided TARGET DIRECTORY SECONDS

`DIRECTORY/found` grows with inputs that reached something new; an input that fails is written to `DIRECTORY/failed`.
With ANVIL_FUZZ_MERGE nothing is searched: the fewest inputs that reach all that `found` reaches go there.
Must not know how targets are chosen or what becomes of what was found.
"""

from __future__ import annotations

import os
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import atheris

if TYPE_CHECKING:
    from tests.fuzz.target import Target

INSTRUMENTED = ["s3gateway", "anvil_cli", "anvil_durability", "anvil_http", "anvil_site", "dataplane"]
INPUT_SECONDS = 20
"""A hang, for libFuzzer; what is merely slow is measured by `target.check_time`."""
MEMORY_MEGABYTES = 2048


def main() -> None:
    inner = os.environ.get("ANVIL_FUZZ_INNER")
    name = inner or sys.argv[1]
    with atheris.instrument_imports(include=INSTRUMENTED):
        from tests.fuzz import corpus
        from tests.fuzz.registry import TARGETS
        from tests.fuzz.target import MAX_INPUT_BYTES, check_time

    target = TARGETS[name]
    arguments = sys.argv if inner else _arguments(target, corpus.load(name), MAX_INPUT_BYTES)
    atheris.Setup(arguments, lambda data: check_time(target, data))
    atheris.Fuzz()


def _arguments(target: Target, kept: Sequence[bytes], max_bytes: int) -> list[str]:
    directory, seconds = Path(sys.argv[2]), sys.argv[3]
    found, failed = directory / "found", directory / "failed"
    found.mkdir(parents=True, exist_ok=True)
    for number, data in enumerate([*target.seeds(), *kept]):
        (found / f"seed-{number:04}").write_bytes(data)
    words = directory / "words"
    words.write_text("".join(f'"{_quoted(word)}"\n' for word in target.words or (b"\0",)))
    merged = os.environ.get("ANVIL_FUZZ_MERGE")
    return [
        str(_again(directory, target.name)),
        *(["-merge=1", merged] if merged else []),
        str(found),
        f"-artifact_prefix={failed}/",
        f"-dict={words}",
        f"-max_len={max_bytes}",
        f"-max_total_time={seconds}",
        f"-timeout={INPUT_SECONDS}",
        f"-rss_limit_mb={MEMORY_MEGABYTES}",
        "-print_final_stats=1",
    ]


def _again(directory: Path, name: str) -> Path:
    """What libFuzzer runs when it wants another process of this one."""
    script = directory / "again"
    command = shlex.join([sys.executable, "-m", "tests.fuzz.guided"])
    script.write_text(f'#!/bin/sh\nANVIL_FUZZ_INNER={shlex.quote(name)} exec {command} "$@"\n')
    script.chmod(0o700)
    return script


def _quoted(word: bytes) -> str:
    return "".join(f"\\x{byte:02x}" for byte in word)


if __name__ == "__main__":
    main()
