"""Fits the size limit of the change journal to the drive of the embedded database."""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from pathlib import Path

from anvil_site.configuration.option_sources import is_option_set
from anvil_site.configuration.options import Options

DRIVE_DIVISOR = 20


def journal_limit_bytes(options: Options, environ: Mapping[str, str], database_store: Path | None) -> int:
    """Return JOURNAL_MAX_BYTES. Unless it is set, that is at most a twentieth of the drive. May raise OSError."""
    if database_store is None or is_option_set("JOURNAL_MAX_BYTES", environ):
        return options.journal_max_bytes
    return min(options.journal_max_bytes, shutil.disk_usage(database_store).total // DRIVE_DIVISOR)
