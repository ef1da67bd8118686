"""Disables Django's logging setup. `anvil_site/observability/logs.py` configures logging once per process."""

from __future__ import annotations

LOGGING_CONFIG = None
