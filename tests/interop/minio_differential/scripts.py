"""Parses the scripts in `cases/`.

`[name]` starts a script, which has its own bucket and working directory. Each further line is a step: an `mc` command,
or a Python expression with the names from `namespace.py`. A step must succeed on MinIO, and Anvil must give the same
result and have the same effects, unless the line says otherwise:

    ! STEP              The step must fail on MinIO.
    - STEP              The step runs only on Anvil, because MinIO would restart or need another server.
    STEP  # NAME ...    The step shows these members of `MinioDifference`.
    mc ... < FILE       The file is the command's input.
    mc ... &            The command runs until it has reported new objects below `in/`.

In a command, `$B` is the bucket with its alias, `$V1` is the oldest version of `a.txt`, and `$THEN` is a time at which
that version was current.
"""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

from dataplane.contracts.minio_differences import MinioDifference


@dataclass(frozen=True, slots=True)
class Step:
    text: str
    fails: bool
    anvil_only: bool
    differences: tuple[MinioDifference, ...]

    @property
    def is_command(self) -> bool:
        return self.text.startswith("mc ")


def parse_step(line: str) -> Step:
    text, _, names = line.partition("  # ")
    differences = tuple(MinioDifference[name] for name in names.split())
    return Step(text.lstrip("!- "), text.startswith("!"), text.startswith("-"), differences)


def read_scripts() -> dict[str, list[Step]]:
    scripts: dict[str, list[Step]] = {}
    for path in sorted(Path(__file__).with_name("cases").iterdir()):
        for line in path.read_text(encoding="utf-8").splitlines():
            if line.startswith("["):
                assert line.strip("[]") not in scripts, f"two scripts are named {line}"
                steps = scripts[line.strip("[]")] = []
            elif line and not line.startswith("#"):
                steps.append(parse_step(line))
    return scripts
