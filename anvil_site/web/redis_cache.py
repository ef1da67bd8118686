"""A Redis cache backend for the console that falls back to a per-worker cache while Redis is unavailable."""

from __future__ import annotations

import importlib
import logging
from collections.abc import Iterable
from typing import Any

from django.core.cache.backends import redis as backend
from django.core.cache.backends.base import DEFAULT_TIMEOUT
from django.core.cache.backends.locmem import LocMemCache

logger = logging.getLogger("anvil_site.web.redis_cache")

TIMEOUT_SECONDS = 1.0
"""The connection and response timeout. It is short because sign-ins wait for the cache."""


class RedisCache(backend.RedisCache):
    """A Redis cache with an in-memory fallback. Entries stored in one of the two are not looked up in the other."""

    _is_unavailable = False
    """Whether Redis is unavailable. This is a class attribute because Django creates one instance per thread."""

    def __init__(self, server: str, params: dict[str, Any]) -> None:
        options = {"socket_timeout": TIMEOUT_SECONDS, "socket_connect_timeout": TIMEOUT_SECONDS, **params["OPTIONS"]}
        super().__init__(server, {**params, "OPTIONS": options})
        self._fallback = LocMemCache("redis-away", {key: value for key, value in params.items() if key != "OPTIONS"})

    def get(self, key: Any, default: Any = None, version: int | None = None) -> Any:
        return self._call("get", key, default, version=version)

    def get_many(self, keys: Iterable[Any], version: int | None = None) -> dict[Any, Any]:
        return dict(self._call("get_many", list(keys), version=version))

    def set(self, key: Any, value: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> None:
        self._call("set", key, value, timeout=timeout, version=version)

    def add(self, key: Any, value: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None) -> bool:
        return bool(self._call("add", key, value, timeout=timeout, version=version))

    def incr(self, key: Any, delta: int = 1, version: int | None = None) -> int:
        return int(self._call("incr", key, delta, version=version))

    def delete(self, key: Any, version: int | None = None) -> bool:
        return bool(self._call("delete", key, version=version))

    def _call(self, name: str, *args: Any, **options: Any) -> Any:
        # Import lazily, because the client is optional. Check E007 reports when it is missing.
        client_error = importlib.import_module("redis").RedisError
        try:
            result = getattr(super(), name)(*args, **options)
        except client_error as error:
            if not RedisCache._is_unavailable:
                RedisCache._is_unavailable = True
                logger.warning("Redis does not answer: each worker uses its own cache", extra={"error": str(error)})
            return getattr(self._fallback, name)(*args, **options)
        if RedisCache._is_unavailable:
            RedisCache._is_unavailable = False
            logger.info("Redis answers again")
        return result
