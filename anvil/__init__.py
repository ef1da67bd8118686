"""Gives the server its own copy of `anvil.personaldb`, whichever version of the client is installed beside it.

The server's wheel has that package in this directory (see setup.py). A checkout has it in client/anvil.
"""

from __future__ import annotations

import os

__path__.append(os.path.join(os.path.dirname(os.path.dirname(__file__)), "client", "anvil"))  # noqa: PTH118, PTH120
