"""Gives the server its own copy of `anvil.personaldb` and `anvil.s3`, whichever client is installed beside it.

The server's wheel has those packages in this directory (see setup.py). A checkout has them in client/anvil, which
the line below adds to this package: `anvil.s3` is client/anvil/s3. They are shared so that the server and the client
have one implementation of S3 requests and of PersonalDB's format, and so that the client installs without the server.
"""

from __future__ import annotations

import os

__path__.append(os.path.join(os.path.dirname(os.path.dirname(__file__)), "client", "anvil"))  # noqa: PTH118, PTH120
