"""The base class of the commands that take a node's flags and can start the node."""

from __future__ import annotations

import gc
import os
import sys
from argparse import ArgumentParser
from typing import TYPE_CHECKING, Any

import django

from anvil_durability.storage_layout import StorageError
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import add_flags, environment_with_flags, load_options
from anvil_site.configuration.provisioning_options import IMPORTING_VARIABLE
from anvil_site.configuration.resources import usable_resources
from anvil_site.configuration.wrapped_keys import adopt_minio_key
from anvil_site.node.processes.environment import remove_libpq_variables
from anvil_site.node.processes.preloader import PRELOADER
from control.management.command import AnvilCommand

if TYPE_CHECKING:
    from anvil_site.roles.supervisor import Supervisor

USAGE = 2


class ServeCommand(AnvilCommand):
    usage = "%(prog)s [FLAGS]"

    def create_parser(self, prog_name: str, subcommand: str, **kwargs: Any) -> Any:
        """Create a parser with a one-line usage, because a list of all flags would bury the error message."""
        kwargs.setdefault("usage", self.usage)
        parser = super().create_parser(prog_name, subcommand, **kwargs)
        report = parser.error

        def report_with_advice(message: str) -> None:
            if message.startswith(("unrecognized arguments: /", "unrecognized arguments: .")):
                message += ". Give --storage-path one value, with commas or with three dots as in /mnt/disk{1...4}."
            report(message)

        parser.error = report_with_advice
        return parser

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "--accept-data-loss",
            action="store_true",
            help="start from the newest database or mirror on the stores that are present, even if it may lack "
            "acknowledged writes, on an older copy of the database, or without a server key that is lost. Give it for "
            "one start only, after the node has refused to start and named it",
        )
        add_flags(parser)

    def handle(self, *_: Any, **flags: Any) -> None:
        from anvil_site.node.cluster.member_stores import member_environment  # noqa: PLC0415
        from anvil_site.tls.directory import TlsFileError, trust_authorities  # noqa: PLC0415

        environ = environment_with_flags(os.environ, flags)
        try:
            environ = member_environment(environ)
            options = load_options(environ)
            if IMPORTING_VARIABLE in environ:  # The private node of an import generates the key of `anvil server`.
                adopt_minio_key(environ)
        except StorageError as error:
            sys.exit(f"anvil: {error}")
        except InvalidOptions as error:
            sys.stderr.write(f"anvil: {error}\n")
            sys.exit(USAGE)
        if options.embedded_database:
            remove_libpq_variables(environ)
        # Export the flags, so that this process and its children see the same options.
        os.environ.clear()
        os.environ.update(environ)
        try:
            trust_authorities(options.tls_directory)
        except TlsFileError as error:
            sys.exit(f"anvil: TLS_DIRECTORY: {error}")
        if usable_resources(os.environ).is_small:  # It has no memory to spare for concurrent steps.
            PRELOADER.stop()
        else:
            PRELOADER.launch(options.tls_directory)
        sys.exit(_import_supervisor()(options, accept_loss=flags["accept_data_loss"]).run())


def _import_supervisor() -> type[Supervisor]:
    gc.disable()  # Imports create no garbage.
    django.setup()
    from anvil_site.roles.supervisor import Supervisor  # noqa: PLC0415 - needs the models

    gc.freeze()
    gc.enable()
    return Supervisor
