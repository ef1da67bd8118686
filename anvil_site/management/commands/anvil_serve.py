"""Starts a node and serves until SIGTERM or Ctrl-C."""

from __future__ import annotations

from anvil_site.management.serve_command import ServeCommand


class Command(ServeCommand):
    help = (
        "Start a node: S3 and gRPC on one port, the console on another. Every option is also an environment variable."
    )
