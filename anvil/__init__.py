"""Gives the server its own copy of `anvil.personaldb` and `anvil.s3`, whichever client is installed beside it.

The server's wheel has those packages in this directory (see setup.py). A checkout has them in client/anvil.
"""

from __future__ import annotations

import os

__path__.append(os.path.join(os.path.dirname(os.path.dirname(__file__)), "client", "anvil"))  # noqa: PTH118, PTH120
