"""Copies the version number into the files that cannot read it from `anvil_site`: `make version`."""

from __future__ import annotations

import re
from pathlib import Path

from anvil_site import __version__

ROOT = Path(__file__).resolve().parents[2]
COPIES = {
    "client/pyproject.toml": (r'^version = "(.*)"',),
    "deploy/helm/anvil/Chart.yaml": (r"^version: (.*)", r"^appVersion: (.*)"),
}
"""The patterns that find the copies in each file. The client and the chart are packaged from their own directories."""


def outdated_copies() -> dict[str, str]:
    """Return the corrected text of each file that has another version."""
    corrected = {}
    for name, patterns in COPIES.items():
        original = text = (ROOT / name).read_text()
        for pattern in patterns:
            if (match := re.search(pattern, text, re.MULTILINE)) is None:
                raise ValueError(f"{name} has no line that matches {pattern}. Restore it, or update COPIES.")
            text = text[: match.start(1)] + __version__ + text[match.end(1) :]
        if text != original:
            corrected[name] = text
    return corrected


if __name__ == "__main__":
    for path, content in outdated_copies().items():
        (ROOT / path).write_text(content)
        print(f"Set the version in {path} to {__version__}.")
