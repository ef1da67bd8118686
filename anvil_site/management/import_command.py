"""The arguments, sources and error handling that the import commands share."""

from __future__ import annotations

import os
import signal
from argparse import ArgumentParser
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

from django.core.management.base import CommandError

from anvil.s3.errors import CommandFailed, FatalError, UsageError
from anvil.s3.path_ranges import expand_path_ranges
from anvil_cli.minio_import.migration import open_target
from anvil_cli.minio_volume.source import VOLUME_JOBS, MinioVolume
from anvil_cli.output import CommandOutput
from anvil_cli.s3_import.journal_set import JournalSet
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.stores import S3Store
from anvil_cli.s3_import.target_record import read_imports
from anvil_cli.session import CommandSession
from anvil_durability.storage_layout import NESTED_STORE, StorageError
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.node.start.import_marker import RECORD_LOST, read_marker, write_marker
from anvil_site.node.start.minio_directories import IN_PLACE_TARGET, find_journal
from anvil_site.node.start.minio_secrets import read_minio_secrets

_DEFAULT_TARGET = "s3://"
_STORE_JOBS = 8


def add_target_argument(parser: ArgumentParser) -> None:
    parser.add_argument(
        "--to", metavar="ALIAS:", default=_DEFAULT_TARGET, help="default: the endpoint of the environment"
    )


def add_target_arguments(parser: ArgumentParser, *, imports_volumes: bool = True) -> None:
    add = parser.add_argument
    add_target_argument(parser)
    add(
        "--journal",
        type=Path,
        metavar="FOLDER",
        help="the local copy of the import's record; default: anvil/imports in XDG_STATE_HOME or ~/.local/state",
    )
    add(
        "--jobs",
        type=int,
        choices=range(1, 65),
        metavar="N",
        help=f"default: {_STORE_JOBS}" + (f", or {VOLUME_JOBS} for a volume" if imports_volumes else ""),
    )


def journal_root(given: Mapping[str, Any]) -> Path:
    state = Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state")
    return Path(given["journal"] or state / "anvil" / "imports")


@contextmanager
def import_session(given: Mapping[str, Any], *, is_volume: bool = False) -> Iterator[CommandSession]:
    """Yield a session for the command's flags, and convert its errors."""
    output = CommandOutput(as_json=given["json"])
    session = CommandSession(os.environ, output, given["jobs"] or (VOLUME_JOBS if is_volume else _STORE_JOBS))
    try:
        yield session
    except CommandFailed as error:
        raise CommandError(str(error), returncode=error.status) from error
    except KeyboardInterrupt:  # Threads may be waiting for the network.
        output.notice("interrupted; run the same command to resume")
        os._exit(128 + signal.SIGINT)
    finally:
        session.close()
        output.close()


def volume_paths(arguments: Sequence[str]) -> list[Path]:
    """Expand the directories as `minio server` does. Raises `UsageError`."""
    try:
        return [Path(path).expanduser().absolute() for each in arguments for path in expand_path_ranges(each)]
    except (ValueError, RuntimeError) as error:
        raise UsageError(f"{' '.join(arguments)!r} {error}") from error


def open_volume(
    session: CommandSession, paths: Sequence[Path], given: Mapping[str, Any]
) -> tuple[MinioVolume, JournalSet]:
    """Return the volume and its journals, whose files are on the volume after IMPORT_MINIO."""
    try:
        volume = MinioVolume(paths, read_minio_secrets(os.environ))
    except InvalidOptions as error:
        raise UsageError(str(error)) from error
    if given["to"] == _DEFAULT_TARGET and not given["journal"] and (journal := find_journal(paths)):
        return volume, JournalSet(journal, volume.identity, open_target(session, given["to"], identity=IN_PLACE_TARGET))
    journals = JournalSet(journal_root(given), volume.identity, open_target(session, given["to"]))
    journals.identify(volume.drives.deployment)
    return volume, journals


def nested_stores(paths: Sequence[Path]) -> list[Path]:
    return [path / NESTED_STORE for path in paths]


def require_record(stores: Sequence[Path], journals: JournalSet) -> None:
    """Raise `FatalError` if IMPORT_MINIO may have imported this volume into the target, which has no record of that."""
    if (marker := read_marker(stores)) is None or journals.is_received():
        return
    if marker.target in ("", read_imports(MinioAdminClient(journals.target)).tenant_created.isoformat()):
        raise FatalError(RECORD_LOST)


def update_marker(stores: Sequence[Path], source: str, target: S3Store, activities: Sequence[int] = ()) -> None:
    """Copy an import's state into the stores, if they belong to this target and to this source."""
    if (marker := read_marker(stores)) is None or marker.source != source:
        return
    imports = read_imports(MinioAdminClient(target))
    if marker.target == imports.tenant_created.isoformat():
        marker = replace(marker, problem=imports.problems[source], activities=activities or marker.activities)
        try:
            write_marker(stores, marker)
        except StorageError as error:
            raise FatalError(str(error)) from error
