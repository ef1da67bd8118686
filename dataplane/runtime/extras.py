"""Tells an operator how to get an optional feature whose packages are not installed."""

from __future__ import annotations

import os
from typing import Final

SLIM_IMAGE: Final = "ANVIL_IMAGE_IS_SLIM"
"""The variable that identifies the Dockerfile's target `slim`, which has no pip."""


def install_advice(extra: str, instruction: str = "") -> str:
    """Return the remedy as an imperative clause. `instruction` replaces the one for installations with pip."""
    if SLIM_IMAGE in os.environ:
        return "use the full image (built without `--target slim`) instead of the slim one"
    return instruction or f"run pip install 'anvil-store[{extra}]'"
