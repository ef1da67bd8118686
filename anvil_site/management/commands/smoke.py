"""Runs smoke tests of the user-facing features after a deployment."""

from __future__ import annotations

import os
import signal
import sys
from argparse import ArgumentParser
from typing import Any, Final

from django.core.management.base import CommandError
from django.db import connections

from control.management.output import EXIT_FAILURE, EXIT_USAGE, ControlCommand

_COLUMNS: Final = ("number", "check", "state", "seconds", "reason")
_INTERRUPTED: Final = 130


class Command(ControlCommand):
    help = (
        "Try what users depend on, with a tenant that is removed afterwards: S3, native API, searches, relationships, "
        "watches, metrics. Exit 0 if no check failed. Run it on a node after each deployment."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "--url", help="where clients reach the nodes, for example your proxy; default: the node on STORAGE_PATH"
        )

    def run(self, **options: Any) -> None:
        from anvil_site.management.temporary_tenant import new_context, remove_tenant
        from anvil_site.management.verification import progress_line
        from anvil_site.smoke.checks import CHECKS
        from anvil_site.smoke.runner import SmokeStatus, run_checks

        trial = new_context(options["url"])
        if trial.url.startswith("https://") and os.environ.get("AWS_CA_BUNDLE"):
            _trust_client_authorities()
        progress, outcomes, interrupted = progress_line(), [], False

        def interrupt(*_: object) -> None:
            # The node may complete the request of an aborted check after the cleanup, so only a second signal aborts.
            nonlocal interrupted
            if interrupted:
                raise KeyboardInterrupt
            interrupted = True
            os.write(2, b"anvil: Stopping after this check. Interrupt again to stop at once.\n")

        for number in (signal.SIGINT, signal.SIGTERM):
            signal.signal(number, interrupt)
        try:
            progress(f"1 of {len(CHECKS)}: {CHECKS[0].name}")
            for outcome in run_checks(CHECKS, trial):
                outcomes.append(outcome)
                if interrupted:
                    break
                if outcome.number < len(CHECKS):
                    progress(f"{outcome.number + 1} of {len(CHECKS)}: {CHECKS[outcome.number].name}")
        except KeyboardInterrupt:
            connections.close_all()  # The signal may have arrived inside a transaction.
        finally:
            progress("")
            removed = remove_tenant(trial, self.stderr.write)
        self.list([outcome.row for outcome in outcomes], columns=_COLUMNS)
        if interrupted:
            sys.exit(_INTERRUPTED)
        if not removed or any(outcome.state is SmokeStatus.FAIL for outcome in outcomes):
            sys.exit(EXIT_FAILURE)


def _trust_client_authorities() -> None:
    """Make every check trust AWS_CA_BUNDLE, which otherwise only the S3 client reads."""
    from anvil.client.connection.config import trusted_certificates
    from dataplane.net.trust_store import add_authorities

    try:
        add_authorities(trusted_certificates(None, os.environ) or b"")
    except (OSError, ValueError) as error:
        raise CommandError(str(error), returncode=EXIT_USAGE) from None
