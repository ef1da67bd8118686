"""Selects the variables of `anvil server`, using the record that the node left at its last start."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.storage_layout import StorageError
from anvil_site.configuration.minio_command_line import find_directories, minio_region
from anvil_site.configuration.minio_variables import ANY_REGION_VARIABLE
from anvil_site.configuration.option_sources import environment_with_flags, is_option_set, option_text
from anvil_site.container_image import without_image_address
from anvil_site.node.processes.environment import apply_prefixed_variables
from anvil_site.node.start.minio_directories import inspect_volumes
from anvil_site.node.start.shared_environment import SharedEnvironment, names_in_use, separate_environment
from anvil_site.node.state.recorded_options import RecordedOptions, read_recorded_options
from anvil_site.server_registry import parse_paths


def select_environment(given: Mapping[str, str], flags: Mapping[str, Any]) -> SharedEnvironment:
    """Separate the node's variables from those of an application that shares its environment."""
    environ = without_image_address(given)
    complete = dict(environ)
    apply_prefixed_variables(complete)
    selected = separate_environment(environ)
    own_paths, all_paths = find_directories(selected.variables, flags), find_directories(complete, flags)
    paths, in_use = all_paths or own_paths, []
    if (recorded := _read_record(paths)) is not None:
        in_use = names_in_use(environ, recorded.sources) if recorded.retained_names is None else recorded.retained_names
    if all_paths and all_paths != own_paths:  # Only the file names the directories, so it is this node's.
        in_use = [*in_use, "ENV_FILE"]
    selected = separate_environment(environ, in_use)
    if recorded is not None:
        _keep_region(selected, flags, recorded)
    _ignore_in_commands(selected, environ, paths)
    return selected


def _read_record(paths: Sequence[Path]) -> RecordedOptions | None:
    try:
        return read_recorded_options(find_layout(inspect_volumes(paths, "true").stores)) if paths else None
    except StorageError, OSError:  # The start reports unusable stores.
        return None


def _keep_region(selected: SharedEnvironment, flags: Mapping[str, Any], recorded: RecordedOptions) -> None:
    """Start in the recorded region even if MinIO's variable has changed, which MinIO allows."""
    region, wanted = recorded.values["REGION"], minio_region(selected.variables, flags)
    if wanted == region or is_option_set("REGION", environment_with_flags(selected.variables, flags)):
        return
    if wanted or region != option_text("REGION", {}):
        selected.variables["REGION"] = region
        selected.variables[ANY_REGION_VARIABLE] = "1"
    if wanted:
        selected.warnings.append(
            f"The region stays {region}, because it cannot change after the first start. Clients may sign for any "
            f"region, including {wanted}."
        )


def _ignore_in_commands(selected: SharedEnvironment, environ: Mapping[str, str], paths: Sequence[Path]) -> None:
    """Make commands ignore an application's STORAGE_PATH too, but never a variable that selects another node."""
    named = parse_paths(environ.get("STORAGE_PATH", ""))
    if not set(named) & set(paths) and named and _read_record(named) is None:
        selected.ignored["STORAGE_PATH"] = environ["STORAGE_PATH"]
    if file := selected.ignored.get("ENV_FILE"):
        stores = parse_paths(option_text("STORAGE_PATH", {"ENV_FILE": file}))
        if is_option_set("GLOBAL_DATABASE_URL", {"ENV_FILE": file}) or _read_record(stores) is not None:
            del selected.ignored["ENV_FILE"]
    for name in [name for name in selected.ignored if name.startswith("AWS_")]:
        del selected.ignored[name]  # Commands are S3 clients, which the caller configures in this way.
