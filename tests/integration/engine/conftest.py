"""The engine's tests use a drive, because tmpfs supports neither non-blocking reads nor eviction from the cache."""

from __future__ import annotations

from tests.support.temporary_files import tmp_path_on_a_drive

__all__ = ["tmp_path_on_a_drive"]
