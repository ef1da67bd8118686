"""Sets up a worker's change watches, which read the journal in the regional database."""

from __future__ import annotations

from datetime import timedelta

from anvil_site.configuration.options import Options
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.journal.journal_tail import JournalTail
from dataplane.watch.watches import WatchManager


def open_watches(options: Options, pool: MetadataPool) -> WatchManager:
    assert options.jwt_secret is not None  # The secret is either configured or generated.
    tail = JournalTail(pool, retention=timedelta(seconds=options.journal_retention_seconds))
    return WatchManager(tail, options.jwt_secret, limit=options.max_watches)
