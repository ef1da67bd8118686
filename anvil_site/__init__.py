"""The composition root of Anvil, with its settings, options and processes.

This package may import any other package. No other package imports it.
"""

from __future__ import annotations

__version__ = "0.5.0"
"""The only source of the version number. After changing it, run `make version` to update the generated copies."""
