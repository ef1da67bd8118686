"""The console's cache, which counts failed sign-ins for all workers: in the global database, or in Redis."""

from __future__ import annotations

import os
from typing import Any

from anvil_site.configuration.option_sources import option_text


def _cache() -> dict[str, Any]:
    timeout_seconds = float(option_text("CACHE_TTL", os.environ))
    if option_text("CACHE_BACKEND", os.environ) != "redis":
        return {
            "BACKEND": "django.core.cache.backends.db.DatabaseCache",
            "LOCATION": "control_cacheentry",
            "TIMEOUT": timeout_seconds,
            "OPTIONS": {"MAX_ENTRIES": 10_000},
        }
    return {
        "BACKEND": "anvil_site.web.redis_cache.RedisCache",
        "LOCATION": option_text("REDIS_URL", os.environ),
        "TIMEOUT": timeout_seconds,
        "KEY_PREFIX": "anvil",
        "OPTIONS": {"max_connections": int(option_text("REDIS_POOL_SIZE", os.environ))},
    }


try:
    CACHES = {"default": _cache()}
except ValueError:  # System check E006 reports the invalid option.
    CACHES = {"default": {"BACKEND": "django.core.cache.backends.locmem.LocMemCache"}}
