"""Loads the module that is built from `native.c`, if the installation had a C compiler."""

from __future__ import annotations

import importlib
from types import ModuleType
from typing import Final


def _load() -> ModuleType | None:
    try:
        return importlib.import_module("anvil_cli.minio_volume._native")
    except ImportError:
        return None


NATIVE: Final = _load()
