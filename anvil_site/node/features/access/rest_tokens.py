"""The job that deletes ended REST tokens, and protects the tokens, sessions and webhook URLs of earlier releases.

It is not a migration, because nodes of those releases need the plain values until the last of them is upgraded. It
also converts the tokens that the restore of an older backup brings.
"""

from __future__ import annotations

import logging
from functools import partial
from typing import Final

from django.db import OperationalError, connection
from psycopg.errors import LockNotAvailable

from anvil_durability.databases import wal
from anvil_durability.databases.in_thread import in_thread
from anvil_durability.databases.mirrors.mirror import MIN_WAL_BYTES
from control.deployment import get_deployment
from control.services.accounts import console_sessions, rest_tokens, webhooks
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob

logger = logging.getLogger("anvil_site.node.features.access.rest_tokens")

INTERVAL_SECONDS: Final = 60.0


def rest_tokens_job(*, is_embedded: bool) -> PeriodicJob:
    run = partial(in_thread, partial(clean_up, is_embedded=is_embedded))
    return PeriodicJob("rest-tokens", run, INTERVAL_SECONDS, LONG_IDLE_INTERVAL_SECONDS)


def clean_up(*, is_embedded: bool) -> None:
    rest_tokens.delete_ended()
    if rest_tokens.has_nodes_before_0_5():
        return
    has_converted = False
    seal_urls = partial(webhooks.seal_plain_urls, get_deployment().key_ring)
    for convert in (rest_tokens.hash_plain_tokens, console_sessions.hash_plain_sessions, seal_urls):
        try:
            has_converted |= convert()
        except OperationalError as error:
            if not isinstance(error.__cause__, LockNotAvailable):  # Otherwise the next run tries again.
                raise
    if has_converted:
        logger.info("Hashed or encrypted the REST tokens, console sessions and webhook URLs of an earlier release")
        if is_embedded:
            _renew_mirrors()


def _renew_mirrors() -> None:
    """Skip enough WAL that the mirrors take a new base backup, and delete the files that hold the plain values.

    Mirrors of a larger database do so later, once the WAL exceeds its size.
    """
    with connection.cursor() as cursor:
        for _ in range(MIN_WAL_BYTES // wal.SEGMENT_BYTES + 1):
            cursor.execute("SELECT pg_current_xact_id()")  # A switch has no effect on an empty segment.
            cursor.execute("SELECT pg_switch_wal()")
