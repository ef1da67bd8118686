"""Marks the tests of the C extensions, which an installation without a compiler lacks."""

from __future__ import annotations

from importlib.util import find_spec

import pytest


def is_built(module: str) -> bool:
    return find_spec(module) is not None


def needs_extension(module: str) -> pytest.MarkDecorator:
    """Skip if the extension was not built. CI has a compiler and fails such a skip."""
    return pytest.mark.skipif(not is_built(module), reason=f"{module} was not built, which takes a C compiler.")
