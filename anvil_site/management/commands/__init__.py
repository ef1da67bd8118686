"""The node's management commands. The control plane's commands are in `control`."""

from __future__ import annotations
