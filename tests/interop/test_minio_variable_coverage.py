"""Every variable that the real MinIO knows is applied by `anvil server`, or is listed with Anvil's equivalent."""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path

from anvil_site.configuration.minio_variables import Handling, find_variable
from anvil_site.configuration.options import OPTIONS
from dataplane.notifications.minio_variables import UNKNOWN_SETTING, read_targets
from tests.support.programs.other_stores import OtherStore, minio, program

__all__ = ["minio"]

ALIASES = {alias for option in OPTIONS for alias in option.aliases}


def is_covered(name: str) -> bool:
    row = find_variable(name)
    if row is not None and row.handling is Handling.EVENTS:
        return UNKNOWN_SETTING not in read_targets({name: "off"})[1].values()
    return row is not None or name in ALIASES


def test_variables_in_the_configuration_help(minio: OtherStore, tmp_path: Path) -> None:
    host = minio.url.replace("://", f"://{minio.access_key}:{minio.secret_key}@")
    environment = {"HOME": str(tmp_path), "MC_HOST_m": host}

    def keys(*arguments: str) -> list[str]:
        command = [program("mc"), "--json", "admin", "config", "set", "m", *arguments]
        output = subprocess.run(command, env=environment, capture_output=True, check=True, timeout=60).stdout
        return [entry["key"] for entry in json.loads(output)["help"]["keysHelp"]]

    names = {name for subsystem in keys() for name in keys(subsystem, "--env")}
    assert len(names) > 200
    assert sorted(name for name in names if not is_covered(name)) == []


def test_variables_in_the_executable() -> None:
    """Go stores strings without separators, so the last word of a name may run into the next string."""
    content = Path(program("minio")).read_bytes()
    pattern = rb"MINIO_(?<!_MINIO_)[A-Z_]{4}(?:(?!_?MINIO_|CONSOLE_)[A-Z0-9_])*"
    names = {found.decode() for found in re.findall(pattern, content)}
    names.discard("MINIO_SRVR_PID")  # This is a local variable of an embedded shell script.
    assert len(names) > 200

    def has_covered_reading(name: str) -> bool:
        return any(is_covered(name[:end]) for end in range(name.rstrip("_").rindex("_") + 2, len(name) + 1))

    assert not has_covered_reading("MINIO_BROWSER_NEW")
    assert sorted(name for name in names if not has_covered_reading(name)) == []
