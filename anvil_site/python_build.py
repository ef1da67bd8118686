"""Detects how the Python interpreter was built. Without optimizations, small requests use 25% more CPU time.

`python -m anvil_site.python_build` exits with 0 if `make` should prefer this interpreter for `.venv`.
"""

from __future__ import annotations

import sys
import sysconfig
from importlib.util import find_spec
from pathlib import Path


def is_optimized() -> bool:
    """Return whether the interpreter was built with optimizations.

    A distribution's interpreter is assumed to be optimized, because Debian's build options do not show it.
    """
    return "--enable-optimizations" in (sysconfig.get_config_var("CONFIG_ARGS") or "") or sys.base_prefix == "/usr"


def can_build_venv() -> bool:
    """Return whether the interpreter has venv, pip and the C headers.

    The headers are needed for the native read extension, which saves more time than an optimized build does.
    """
    headers = Path(sysconfig.get_path("include"), "Python.h")
    return all(map(find_spec, ("venv", "ensurepip"))) and headers.exists()


if __name__ == "__main__":
    sys.exit(not (sys.version_info >= (3, 14) and is_optimized() and can_build_venv()))
