"""Compressible content for tests."""

from __future__ import annotations

import random


def log_lines(size: int, seed: int = 0) -> bytes:
    """Return lines that shrink to less than a quarter. They all differ, so that a misplaced range is noticed."""
    choices = random.Random(seed)
    line = b'{"level": "info", "message": "the harbour request was served", "line": %d, "id": "%08x"}\n'
    return b"".join(line % (number, choices.getrandbits(32)) for number in range(size // 80 + 1))[:size]
