"""Interprets the sources of `anvil export`, and finds their server keys."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from anvil.s3.errors import UsageError
from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.output import CommandOutput
from anvil_durability.backup.manifest import BACKUPS, select_manifest
from anvil_durability.backup.targets.locations import open_target, parse_backup_location
from anvil_durability.databases.binaries import select_binaries
from anvil_durability.export.backup_source import open_backup
from anvil_durability.export.database_copies import survey_nodes
from anvil_durability.export.drive_source import open_drives
from anvil_durability.export.folder import open_folder
from anvil_durability.export.procedure import Exporter
from anvil_durability.export.source import ExportFailed, ExportRequest, ExportSource
from anvil_durability.node_state.recovery import reconstruct_node_files
from anvil_durability.node_state.survey import StorageSurvey
from anvil_durability.server_keys.key_check import KeyCheck
from anvil_durability.snapshots.local_files import StorePath, find_stores
from anvil_durability.storage_layout import NESTED_STORE, StorageLayout
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import SECRETS_OPTIONAL_VARIABLE, is_option_set, load_options
from anvil_site.configuration.options import Options
from anvil_site.management.backup_keys import KeyResult, LocalKeys
from anvil_site.node.cluster.member_stores import variables_for_command
from anvil_site.node.drives.storage_lock import StorageLock, is_claimed
from anvil_site.node.start.minio_directories import import_problem
from anvil_site.node.state.recorded_options import SERVER_KEY, read_recorded_options
from anvil_site.server_registry import parse_paths
from control.services import import_records
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.shards.store.identity import IDENTITY_FILE

_PROGRESS_SECONDS: Final = 10.0


def export(
    sources: Sequence[str], folder: str, request: ExportRequest, output: CommandOutput, *, backup_time: str | None
) -> None:
    """Raises the errors of the sources and of `Exporter.run`."""
    output.log_progress(_PROGRESS_SECONDS)
    paths = [
        path / NESTED_STORE if (path / NESTED_STORE).is_dir() else path
        for each in sources
        for path in parse_paths(each)
    ]
    root = _target_folder(folder, paths)
    stores, problems = find_stores(paths)
    if stores and backup_time:
        raise UsageError("--backup selects a backup, but the source is the drives of a node.")
    if not stores and len(paths) > 1:
        raise ExportFailed(f"The sources are not the drives of a node: {problems[0]}.")
    for problem in problems if stores else ():
        output.notice(f"skipping a source: {problem}")
    with open_folder(root) as target:
        opened = (
            _drives(stores, target.scratch, output)
            if stores
            else _backup(sources[0], backup_time, target.scratch, output)
        )
        with opened as (source, options):
            _report_imports([store.path for store in stores], request, output)
            Exporter(source, target, request, output).run(KeyRing(*options.secret_keys), options.vault)


def _report_imports(stores: Sequence[Path], request: ExportRequest, output: CommandOutput) -> None:
    """Fail the export if the drives or the opened database show an incomplete import."""
    on_drives = import_problem(stores, import_records.problem_of_volume) if stores else None
    problems = [on_drives, *import_records.problems_of_buckets(request.buckets)]
    for problem in dict.fromkeys(filter(None, problems)):
        effect = "Missing settings or identities do not affect the export, but it lacks any objects that were left out."
        output.left_out(f"{problem} {effect}", is_fault=True)


def _target_folder(folder: str, sources: Sequence[Path]) -> Path:
    if "://" in folder:
        raise UsageError(f"FOLDER must be a local folder, not {folder!r}. Upload it afterwards with `anvil sync`.")
    root = Path(folder).expanduser().resolve()
    for path in (root, *root.parents):
        is_store = any(os.access(path / name / IDENTITY_FILE, os.F_OK) for name in ("", NESTED_STORE))
        if path in map(Path.resolve, sources) or (is_store and path == root):
            raise UsageError(f"FOLDER must be outside {path}, which holds Anvil's data. It is the last argument.")
    if overlapping := [path for path in sources if path.resolve().is_relative_to(root)]:
        raise UsageError(f"FOLDER contains the source {overlapping[0]}. Use a folder of its own.")
    return root


@contextmanager
def _backup(
    place: str, time: str | None, scratch: Path, output: CommandOutput
) -> Iterator[tuple[ExportSource, Options]]:
    location = parse_backup_location(place, os.environ)
    if location.is_local and not Path(location.text, BACKUPS).is_dir():
        is_minio = Path(location.text, SYSTEM_DIRECTORY).is_dir()
        advice = " It is a volume of MinIO, which `anvil import minio` reads." if is_minio else ""
        raise ExportFailed(f"{location.text} is neither the place of backups nor a drive of a node.{advice}")
    target, keys = open_target(location), LocalKeys()
    manifest = select_manifest(target, time)
    if (report := keys.check_manifest(manifest)).result is not KeyResult.OPENS or keys.options is None:
        raise ExportFailed(f"The export needs the server key of the backup. {report.message}")
    output.notice(f"reading the backup {manifest.id}. {report.message}")
    select_binaries(keys.options.embedded_database_binaries)
    scratch.mkdir(mode=0o711)
    with open_backup(target, manifest, Envelope(KeyRing(*keys.options.secret_keys)), scratch) as source:
        yield source, keys.options


@contextmanager
def _drives(
    stores: Sequence[StorePath], scratch: Path, output: CommandOutput
) -> Iterator[tuple[ExportSource, Options]]:
    paths = [store.path for store in stores]
    if is_claimed(paths):
        raise ExportFailed(
            "A node or another command is using these drives. Stop it, or copy from the node with `anvil sync`."
        )
    lock = StorageLock(paths)
    try:
        nodes = survey_nodes(paths)
        options = _options_of(nodes)
        select_binaries(options.embedded_database_binaries)
        with open_drives(stores, nodes, options, scratch, output.left_out) as source:
            if problem := KeyCheck().command_problem(*options.secret_keys, exact=False):
                raise ExportFailed(problem)
            yield source, options
    finally:
        lock.release()


def _options_of(nodes: Sequence[StorageSurvey]) -> Options:
    """Return the options of the environment, with the keys and the region that the drives record as defaults."""
    node = max(nodes, key=lambda each: each.primary is not None)
    environ = {**os.environ, SECRETS_OPTIONAL_VARIABLE: "1", "STORAGE_PATH": ",".join(map(str, node.paths))}
    environ.pop("STORAGE_PATH_FILE", None)
    try:
        environ |= variables_for_command(environ)
        defaults = _recorded_variables(node)
        options = load_options(
            environ | {name: text for name, text in defaults.items() if not is_option_set(name, environ)}
        )
    except InvalidOptions as error:
        raise UsageError(str(error)) from error
    if options.secret_encryption_key is None:
        raise ExportFailed(
            f"These drives do not hold the server key. If the nodes had {SERVER_KEY}, set it. If they generated "
            "their key, give more of their drives."
        )
    return options


def _recorded_variables(node: StorageSurvey) -> dict[str, str]:
    layout, found = StorageLayout(node.primary or node.paths[0]), {}
    if (recorded := read_recorded_options(layout)) is not None:
        found = {f"{SERVER_KEY}_ID": recorded.key_id, "REGION": recorded.values.get("REGION", "")}
    try:
        found[SERVER_KEY] = layout.secret_encryption_key.read_text()
    except FileNotFoundError:
        name = str(layout.secret_encryption_key.relative_to(layout.root))
        found[SERVER_KEY] = (reconstruct_node_files(node) or {}).get(name, b"").decode()
    return found
