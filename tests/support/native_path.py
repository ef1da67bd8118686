"""Selects whether test nodes run with native code, without it, or with intermittently failing native calls.

NATIVE_PATH=without .venv/bin/pytest tests/conformance
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from dataplane.erasure.native_coder import allow_native_coder

VARIABLE = "NATIVE_PATH"
OPTIONS: Mapping[str, Mapping[str, str]] = {
    "with": {},
    "without": {"NATIVE_READS": "false"},
    "failing": {"ANVIL_FAILPOINTS": "shards.native=error:5%3"},
}
"""Of a node, by the value of the variable."""


def native_options() -> Mapping[str, str]:
    return OPTIONS[os.environ.get(VARIABLE, "with")]


@contextmanager
def python_coder() -> Iterator[None]:
    """Encode and decode without native code in this process."""
    allow_native_coder(False)
    try:
        yield
    finally:
        allow_native_coder(True)
