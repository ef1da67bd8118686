"""Starts a node from MinIO's command line and variables."""

from __future__ import annotations

import os
from argparse import ArgumentParser
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import django
from django.core.management.base import CommandError

from anvil_durability.storage_layout import StorageError
from anvil_site.configuration.ignored_options import minio_warnings, unenforced_protections
from anvil_site.configuration.minio_command_line import add_minio_flags, translate_command_line
from anvil_site.configuration.minio_variables import SERVER_MODE_VARIABLE, VARIABLES, Handling
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import environment_with_flags, format_option_value, load_options
from anvil_site.configuration.options import Options
from anvil_site.configuration.wrapped_keys import adopt_minio_key
from anvil_site.management.serve_command import USAGE, ServeCommand
from anvil_site.node.processes.preloader import PRELOADER
from anvil_site.server_registry import register_server

if TYPE_CHECKING:
    from anvil_site.node.start.minio_directories import VolumeState

_PUBLISHED: Final = (
    *(row.option for row in VARIABLES if row.handling in (Handling.COPIED, Handling.CONVERTED)),
    "TLS_REQUIRED",
    SERVER_MODE_VARIABLE,
)
"""The variables, apart from paths, that other commands take from a running server."""


class Command(ServeCommand):
    help = (
        "Start a node with the command line and the MINIO_* variables of `minio server`. It also accepts all flags of "
        "`anvil serve`, and its variables with the prefix ANVIL_."
    )

    def create_parser(self, prog_name: str, subcommand: str, **kwargs: Any) -> Any:
        parser = super().create_parser(prog_name, subcommand, usage="%(prog)s [FLAGS] DIR [DIR ...]", **kwargs)
        parser.parse_args = parser.parse_intermixed_args  # MinIO accepts flags between the directories.
        return parser

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "directories",
            nargs="*",
            default=[],
            metavar="DIR",
            help="one directory for each drive, or a range such as /mnt/disk{1...6}; default: MINIO_VOLUMES",
        )
        add_minio_flags(parser)
        super().add_arguments(parser)

    def handle(self, *_: Any, **flags: Any) -> None:
        from anvil_site.node.cluster.member_stores import variables_for_command
        from anvil_site.node.start.minio_directories import inspect_volumes
        from anvil_site.node.start.server_environment import select_environment

        try:
            selected = select_environment(os.environ, flags)
            self._warn(selected.warnings)  # They may explain a missing option.
            environ, warnings = translate_command_line(selected.variables, flags, variables_for_command)
            options = load_options(environ)
            volumes = options.storage_paths
            state = inspect_volumes(volumes, options.import_minio)
            if state.stores != list(volumes):
                environ = environment_with_flags(environ, {"storage_paths": format_option_value(tuple(state.stores))})
                options = load_options(environ)
            warnings += _apply_protections(environ, options)
            warnings += minio_warnings(environ, options, only_protections=True)  # LOG_LEVEL must not hide these.
            os.environ.clear()
            os.environ.update(environ)
            with _plan_import(options, volumes, state) as run_import:
                self._warn([*warnings, *_prepare(options, volumes, selected.ignored)])
                self._warn(run_import())
        except InvalidOptions as error:
            raise CommandError(str(error), returncode=USAGE) from error
        except StorageError as error:
            raise CommandError(str(error)) from error
        super().handle(accept_data_loss=flags["accept_data_loss"])

    def _warn(self, warnings: Sequence[str]) -> None:
        for warning in dict.fromkeys(filter(None, warnings)):
            self.stderr.write(f"anvil: warning: {warning}", style_func=str)


def _apply_protections(environ: Mapping[str, str], options: Options) -> list[str]:
    """Adopt MinIO's key, and return warnings. A first start raises `InvalidOptions` unless all protections apply."""
    unusable: list[str] = []
    try:
        adopt_minio_key(environ)
    except InvalidOptions as error:
        unusable += error.problems
    if problems := unusable + unenforced_protections(environ):
        from anvil_site.node.state.command_database import is_unused

        if is_unused(options.storage_paths):
            raise InvalidOptions(problems)
    return [f"{problem}. It protects nothing." for problem in unusable]


def _plan_import(
    options: Options, volumes: Sequence[Path], state: VolumeState
) -> AbstractContextManager[Callable[[], list[str]]]:
    """Check that MinIO's data can be imported, and provide the function that does so and returns warnings."""
    if state.step is None:
        return nullcontext(list)
    PRELOADER.stop()  # It would occupy memory throughout the import.
    django.setup()
    from anvil_site.roles.volume_import import planned_import

    return planned_import(options, volumes, state)


def _prepare(options: Options, volumes: Sequence[Path], ignored: Mapping[str, str]) -> list[str]:
    """Find bucket directories, drop root in a container, and register the node. Return warnings."""
    from anvil_site.node.start import minio_directories as directories
    from anvil_site.node.start.container_account import drop_container_root

    paths, uid = options.storage_paths, os.geteuid()
    buckets, warnings = directories.find_bucket_directories(paths)
    os.environ[directories.BUCKET_DIRECTORIES_VARIABLE] = ",".join(buckets)
    warnings += _register(options, ignored)
    drop_container_root(paths, prepare=True, volumes=volumes)
    if os.geteuid() != uid:  # Commands in the container may start under either account.
        warnings += _register(options, ignored)
    # The node must create its own directories itself, with the right owner and mode.
    directories.remove_bucket_directories(paths, directories.OWN_DIRECTORIES.intersection(buckets))
    return warnings


def _register(options: Options, ignored: Mapping[str, str]) -> list[str]:
    paths = {
        "STORAGE_PATH": options.storage_paths,
        "ENV_FILE": options.env_file,
        "TLS_DIRECTORY": options.tls_directory,
    }
    variables = {name: os.environ[name] for name in _PUBLISHED if name in os.environ}
    variables |= {name: format_option_value(value) for name, value in paths.items() if value}
    try:
        register_server(os.environ, variables, ignored)
    except OSError as error:
        return [f"Other commands need STORAGE_PATH and REGION to find this node, because TMPDIR is unusable: {error}"]
    return []
