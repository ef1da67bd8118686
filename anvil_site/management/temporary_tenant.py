"""Creates and removes the temporary tenant of `anvil smoke` and `anvil speedtest`."""

from __future__ import annotations

import os
import signal
from collections.abc import Callable

from django.core.management.base import CommandError

from anvil_site.configuration.option_sources import load_options
from anvil_site.management.local_node import client_url
from anvil_site.smoke.context import SmokeContext, remove_all
from anvil_site.smoke.runner import SmokeCheck, SmokeStatus, run_checks
from control.management.output import EXIT_USAGE


def new_context(url: str | None) -> SmokeContext:
    """Name a tenant that will be used through `url`, or else through the local node."""
    url = (url or client_url()).rstrip("/")
    if not url.startswith(("http://", "https://")):
        raise CommandError(f"{url!r} is not http://HOST:PORT or https://HOST", returncode=EXIT_USAGE)
    return SmokeContext(url, load_options(os.environ).region)


def remove_tenant(context: SmokeContext, warn: Callable[[str], None]) -> bool:
    """Delete the tenant and its resources, ignoring further signals. Return whether that succeeded."""
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)

    def remove(which: SmokeContext) -> str:
        return ", ".join(remove_all(which.url, which.region, which.name))

    [outcome] = run_checks([SmokeCheck("remove", remove)], context)
    if outcome.state is SmokeStatus.FAIL:
        warn(
            f"anvil: The tenant {context.name} could not be removed: {outcome.reason}. The next run after an hour "
            "tries again."
        )
    return outcome.state is not SmokeStatus.FAIL
