"""The entry point of a node's child processes: `python -m anvil_site.node.processes.entry ROLE ...`.

It configures the allocator before any large import, sets up Django before any model is imported, and then runs the
role's `serve` in the event loop. With `--prefork`, it is the preloader, which forks all the children.

Keep this module's name. A running supervisor may restart a child after its package was upgraded.
"""

from __future__ import annotations

import argparse
import asyncio
import dataclasses
import gc
import importlib
import os
import socket
import sys
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING

from anvil_durability.databases.database_urls import ORM_POOL_SIZE, POOL_VARIABLE
from anvil_durability.node_state.primary_store import find_layout
from anvil_site.configuration.wrapped_keys import import_server_keys, pinned_server_keys
from anvil_site.node.processes.prefork import fork_children
from anvil_site.node.processes.preloader import PREFORK_FLAG
from anvil_site.node.processes.process_setup import lower_priority, name_process, parse_arguments, prepare_process
from anvil_site.python_versions import align_standard_library

if TYPE_CHECKING:
    from anvil_site.configuration.options import Options

ROLES = ("worker", "steward", "combined")


def main() -> None:
    align_standard_library()
    prepare_process()
    gc.disable()  # Imports create no garbage.
    options, argv = _preload(*sys.argv[2:]) if sys.argv[1:2] == [PREFORK_FLAG] else _load()
    arguments = parse_arguments(argv, roles=ROLES)
    _import_role(arguments.role)
    gc.enable()
    name_process(f"anvil-{arguments.name}")
    if arguments.role == "steward" and arguments.cluster_fd is None:  # In a cluster, it first finds the members.
        lower_priority()
    _serve(options, arguments)


def _load() -> tuple[Options, list[str]]:
    """Set up a child that runs as a separate program, and return its options and arguments."""
    from dataplane.telemetry.metric_values import postponed_files  # noqa: PLC0415

    with postponed_files():
        _pin_primary_store()
    import_server_keys(sys.stdin.buffer.read())
    options = _load_options()
    _set_up_django()
    return options, sys.argv[1:]


def _preload(supervisor_fd: str, tls_directory: str) -> tuple[Options, list[str]]:
    """Import the shared code and fork. Each child returns its options and arguments."""
    from anvil_site.tls.directory import trust_authorities  # noqa: PLC0415
    from dataplane.telemetry.metric_values import postponed_files  # noqa: PLC0415

    trust_authorities(Path(tls_directory) if tls_directory else None)
    with postponed_files():
        _set_up_django()
        _import_role("worker")  # Outside a cluster, no request waits for the modules that only the steward needs.
        argv = fork_children(socket.socket(fileno=int(supervisor_fd)), _import_cluster_steward)
        _pin_primary_store()
    _reload_settings()
    return _load_options(), argv


def _pin_primary_store() -> None:
    """Open the primary store before the metrics create their files in it. Exit if it has left its path."""
    from anvil_durability.node_state.primary_store import inherited_primary  # noqa: PLC0415
    from anvil_durability.storage_layout import StorageError, StorageLayout  # noqa: PLC0415
    from anvil_site.observability.metrics_endpoint import DIRECTORY_VARIABLE  # noqa: PLC0415

    try:
        primary = inherited_primary()
    except StorageError as error:
        sys.exit(f"anvil: {error}")
    if primary is not None:
        os.environ[DIRECTORY_VARIABLE] = os.fspath(StorageLayout(primary.as_path()).metrics)


def _import_cluster_steward() -> None:
    importlib.import_module("anvil_site.node.cluster.gossip_agent")
    _import_role("steward")


def _set_up_django() -> None:
    import django  # noqa: PLC0415 - only now, as the docstring says

    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "anvil_site.settings")
    os.environ[POOL_VARIABLE] = str(ORM_POOL_SIZE)
    django.setup()


def _reload_settings() -> None:
    """Evaluate the settings that depend on options again, with the environment that the supervisor has sent."""
    from django.conf import settings  # noqa: PLC0415

    from anvil_site.settings import caches, databases, security  # noqa: PLC0415

    os.environ[POOL_VARIABLE] = str(ORM_POOL_SIZE)
    # Django keeps references to these dictionaries.
    for alias, database in importlib.reload(databases).DATABASES.items():
        settings.DATABASES[alias].update(database)
    settings.CACHES.update(importlib.reload(caches).CACHES)
    for name in filter(str.isupper, vars(importlib.reload(security))):
        setattr(settings, name, getattr(security, name))


def _import_role(role: str) -> None:
    """Import what the role needs in order to start. Each child would have its own copy of a later import."""
    importlib.import_module("uvloop")
    module = importlib.import_module(f"anvil_site.roles.{role}")
    if role == "worker":
        module.preload()
    gc.freeze()  # A collection would write to the pages that the children share.


def _load_options() -> Options:
    """Load the options and trust their authorities. A forked child repeats this, because the files are per process."""
    from anvil_site.configuration.option_sources import load_options  # noqa: PLC0415
    from anvil_site.tls.directory import trust_authorities  # noqa: PLC0415

    options = load_options(os.environ)
    trust_authorities(options.tls_directory)
    if not pinned_server_keys():
        return options
    *previous, (key_id, key) = pinned_server_keys()
    return dataclasses.replace(
        options,
        secret_encryption_key=key,
        secret_encryption_key_id=key_id,
        secret_encryption_previous_keys=tuple(previous),
    )


def _serve(options: Options, arguments: argparse.Namespace) -> None:
    import uvloop  # noqa: PLC0415

    from anvil_site.node.processes.running_node import read_running_node  # noqa: PLC0415
    from anvil_site.observability import logs  # noqa: PLC0415
    from anvil_site.observability.tracing import export_traces  # noqa: PLC0415
    from dataplane.runtime import failpoints  # noqa: PLC0415
    from dataplane.runtime.system_limits.thread_pool import ThreadPool  # noqa: PLC0415

    layout = find_layout(options.storage_paths)
    logs.configure(
        options.log_level,
        process=arguments.name,
        access_log=options.access_log,
        form=options.log_format,
        folder=layout.logs,
    )
    failpoints.arm_from(os.environ)
    node = read_running_node(layout)
    if options.vault is not None:
        options.vault.share_rejections(Path(node.socket_dir))
    role = importlib.import_module(f"anvil_site.roles.{arguments.role}")
    traces = export_traces(os.environ, node.node_id, node.region) if arguments.role != "steward" else nullcontext()
    with traces, asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.get_loop().set_default_executor(ThreadPool(thread_name_prefix="asyncio"))
        runner.run(role.serve(options, node, arguments))


if __name__ == "__main__":
    main()
