"""The entry point of the `anvil` command, installed as the package `anvil_store` with all other packages inside it.

Unrelated projects also use the names `control`, `dataplane` and `gossip`. If both are installed, this process and its
children import Anvil's packages, and other programs are unaffected.
"""

from __future__ import annotations

import os
import sys


def root() -> str:
    """Return the directory that contains Anvil's packages: `anvil_store` itself, or the source checkout."""
    folder = os.path.dirname(os.path.abspath(__file__))  # noqa: PTH100, PTH120 - pathlib would cost each command 10 ms
    while not os.path.isdir(os.path.join(folder, "anvil_site")):  # noqa: PTH112, PTH118
        folder = os.path.dirname(folder)  # noqa: PTH120
    return folder


def main() -> None:
    sys.path.insert(0, root())
    if sys.argv[1:] == ["healthcheck"]:
        from anvil_store.health import quick_check  # noqa: PLC0415

        if (status := quick_check()) is not None:
            sys.exit(status)

    from anvil_site.cli import main as run  # noqa: PLC0415 - found by the line above

    run()
