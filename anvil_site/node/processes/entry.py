"""The entry point of a node's child processes: `python -m anvil_site.node.processes.entry ROLE ...`.

It configures the allocator before any large import, sets up Django before any model is imported, and then runs the
role's `serve` in the event loop.
"""

from __future__ import annotations

import asyncio
import importlib
import os
import sys
from contextlib import nullcontext

from anvil_site.databases.database_urls import POOL_VARIABLE
from anvil_site.node.processes.process_setup import lower_priority, parse_arguments, prepare_process
from anvil_site.node.state.primary_store import find_layout

DJANGO_POOL_SIZE = 10
"""The size of Django's pool for each database, which covers the directory's threads and the console."""
ROLES = ("worker", "steward")


def main() -> None:
    arguments = parse_arguments(sys.argv[1:], roles=ROLES)
    prepare_process(f"anvil-{arguments.name}")
    if arguments.role == "steward":
        lower_priority()

    import django  # noqa: PLC0415 - only now, as the docstring says
    import uvloop  # noqa: PLC0415

    from anvil_site.configuration.option_sources import load_options  # noqa: PLC0415
    from anvil_site.configuration.wrapped_keys import import_unwrapped_keys  # noqa: PLC0415
    from anvil_site.node.processes.running_node import read_running_node  # noqa: PLC0415
    from anvil_site.observability import logs  # noqa: PLC0415
    from anvil_site.observability.tracing import export_traces  # noqa: PLC0415
    from anvil_site.tls.directory import trust_authorities  # noqa: PLC0415
    from dataplane.runtime import failpoints  # noqa: PLC0415

    import_unwrapped_keys(sys.stdin.buffer.read())
    options = load_options(os.environ)
    trust_authorities(options.tls_directory)
    layout = find_layout(options.storage_paths)
    logs.configure(
        options.log_level,
        process=arguments.name,
        access_log=options.access_log,
        form=options.log_format,
        folder=layout.logs,
    )
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "anvil_site.settings")
    os.environ[POOL_VARIABLE] = str(DJANGO_POOL_SIZE)
    django.setup()
    failpoints.arm_from(os.environ)
    node = read_running_node(layout)
    role = importlib.import_module(f"anvil_site.roles.{arguments.role}")
    traces = export_traces(os.environ, node.node_id, node.region) if arguments.role == "worker" else nullcontext()
    with traces, asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        runner.run(role.serve(options, node, arguments))


if __name__ == "__main__":
    main()
