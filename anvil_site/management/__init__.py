"""The node's management commands and their supporting code. The control plane's commands are in `control`."""

from __future__ import annotations
