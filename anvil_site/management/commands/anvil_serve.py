"""Starts a node and serves until SIGTERM or Ctrl-C."""

from __future__ import annotations

import logging
import os
import sys
from argparse import ArgumentParser
from typing import Any

from anvil_site.configuration.option_checks import with_comments
from anvil_site.configuration.option_rows import BadOptions
from anvil_site.configuration.option_sources import add_flags, environment_with_flags, load_options
from control.management.command import AnvilCommand

USAGE = 2

logger = logging.getLogger(__name__)


class Command(AnvilCommand):
    help = (
        "Start a node: S3 and gRPC on one port, the console on another. Every option is also an environment variable."
    )

    def add_arguments(self, parser: ArgumentParser) -> None:
        add_flags(parser)

    def handle(self, *_: Any, **flags: Any) -> None:
        from anvil_site import logs
        from anvil_site.databases.postgres import is_made
        from anvil_site.node.state.primary_store import find_layout
        from anvil_site.node.supervisor import Supervisor

        environ = environment_with_flags(os.environ, flags)
        try:
            options = load_options(environ)
        except BadOptions as error:
            sys.stderr.write(f"anvil: {error}\n")
            sys.exit(USAGE)
        # From here on this process is the node: what it and its children are given is what the flags said.
        os.environ.clear()
        os.environ.update(environ)
        layout = find_layout(options.storage_paths)
        logs.configure(
            options.log_level,
            process="supervisor",
            access_log=options.access_log,
            form=options.log_format,
            folder=layout.logs,
        )
        if options.embedded_database and not is_made(layout.postgres):
            logger.info("First start: creating the database, which can take half a minute")
        for variable in with_comments(options):
            logger.warning(
                "An option's value contains ' #', and what follows is part of the value; put comments on lines of "
                "their own",
                extra={"option": variable},
            )
        sys.exit(Supervisor(options).run())
