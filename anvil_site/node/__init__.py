"""The processes of a node: the supervisor, the workers that serve requests, and the steward that runs background jobs.

Each process assembles its components in a single function.
"""

from __future__ import annotations
