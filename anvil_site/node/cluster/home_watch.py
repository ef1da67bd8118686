"""Makes a member follow the promotion of a region: its own cluster becomes the home, or it becomes another's guest.

The node hears of a promotion from other clusters, or from the global database on its own cluster's server. It changes
its files only while it has no workers, so that no process ever sees two global databases.
"""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import Final

import psycopg

from anvil_durability.cluster import home_claims
from anvil_durability.cluster.database.state import DatabaseFiles, primary_url
from anvil_durability.cluster.home import HomeRecord, refresh_home, require_admission
from anvil_durability.cluster.home_claims import HomeClaim
from anvil_durability.cluster.membership import HomeFiles, MembershipRecord, require_membership
from anvil_durability.cluster.protocol import ClusterUnavailable
from anvil_durability.databases.postgres import GLOBAL_DATABASE
from anvil_durability.promotion import fence
from anvil_durability.storage_layout import StorageError, StorageLayout
from control.global_copy.transfer import drop_copy
from control.services.origin import AuditOrigin
from control.services.topology import guest_clusters
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome

logger = logging.getLogger("anvil_site.node.cluster.home_watch")

_DATABASE_SECONDS: Final = 1.5
_PEER_SECONDS: Final = 3.0
_FIRST_ANSWERS_SECONDS: Final = 5.0
_RETRY_SECONDS: Final = 1.0
_LOG_SECONDS: Final = 15.0


class HomeWatch:
    def __init__(self, layout: StorageLayout) -> None:
        self._layout = layout
        self._promotion = require_membership(layout).promotion
        """The generation with which the node has registered."""
        self._fenced_for = 0
        self._claims: dict[str, HomeClaim] = {}
        """The latest claim from each source."""
        self._has_asked = threading.Event()
        self._retry_at = self._log_at = 0.0
        self._threads = [
            PeriodicThread(
                name,
                partial(self._listen, name, source),
                seconds,
                logger=logger,
                failure_message="Cannot find out whether a region has been promoted",
                count=lambda *_: None,
            )
            for name, source, seconds in (
                ("watch-other-regions", self._ask_peers, _PEER_SECONDS),
                ("watch-own-region", self._read_database, _DATABASE_SECONDS),
            )
        ]

    @property
    def has_news(self) -> bool:
        return any(claim.promotion > self._promotion for claim in self._claims.copy().values())

    def start(self) -> None:
        """Start the threads. Raises `ClusterError` for a guest that its home has shut out."""
        if require_membership(self._layout).is_guest and HomeRecord.load(self._layout).refusal:
            if claim := home_claims.ask_peers(self._layout):
                home_claims.follow(self._layout, claim)
            require_admission(self._layout)
        for thread in self._threads:
            thread.start(immediately=True)

    def stop(self) -> None:
        for thread in self._threads:
            thread.stop()

    def settle(self) -> MembershipRecord | None:
        """Follow the latest promotion. Return the record, or None while a guest has no route to its home yet.

        Call this while the cluster's own database is available. Raises `ClusterError` or a database error.
        """
        if self._has_other_regions():
            if not require_membership(self._layout).is_guest:
                self._has_asked.wait(_FIRST_ANSWERS_SECONDS)  # A former home must not serve what was revoked since.
            claims = filter(None, [self._read_database(), *self._claims.copy().values()])
            claim = max(claims, key=lambda each: each.promotion, default=None)
            if claim is not None and home_claims.follow(self._layout, claim):
                logger.warning("A region has been promoted", extra={"cluster": claim.home["cluster_id"]})
        record = require_membership(self._layout)
        if record.is_guest and record.promotion != self._fenced_for:
            with fence.connect(_local_url(self._layout)) as local:
                fence.install(local, home_claims.own_claim(self._layout)._asdict())
            self._fenced_for = record.promotion
        self._promotion = record.promotion
        return record if not record.is_guest or self._has_route() else None

    def _has_route(self) -> bool:
        cluster = HomeRecord.load(self._layout).cluster
        if not HomeFiles(self._layout).certificate.exists() and time.monotonic() >= self._retry_at:
            self._retry_at = time.monotonic() + _RETRY_SECONDS
            try:
                refresh_home(self._layout, cluster)
            except ClusterUnavailable as error:
                if time.monotonic() >= self._log_at:
                    self._log_at = time.monotonic() + _LOG_SECONDS
                    logger.warning(
                        "Waiting for the region that has the global database. Its ports must be open to this machine",
                        extra={"reason": str(error)},
                    )
        try:
            return DatabaseFiles(self._layout).home_route.read_text() == cluster
        except FileNotFoundError:
            return False

    def _has_other_regions(self) -> bool:
        return bool(home_claims.load_peers(self._layout)) or HomeFiles(self._layout).record.exists()

    def _listen(self, name: str, source: Callable[[], HomeClaim | None]) -> RunOutcome:
        # Other parts of the node report a failed store or database.
        with contextlib.suppress(OSError, StorageError, psycopg.OperationalError):
            if self._has_other_regions() and (claim := source()) is not None:
                self._claims[name] = claim
        if source == self._ask_peers:
            self._has_asked.set()
        return RunOutcome.DONE

    def _ask_peers(self) -> HomeClaim | None:
        return home_claims.ask_peers(self._layout)

    def _read_database(self) -> HomeClaim | None:
        record = require_membership(self._layout)
        with fence.connect(_local_url(self._layout)) as local:
            if (found := fence.read(local)) is not None:
                return HomeClaim(**found.successor)
            promotions = fence.promotions_in(local)
        # A home that was restored onto new machines has the promotions of another cluster.
        if promotions and (promotions[-1].cluster == record.cluster_id or not record.is_guest):
            return HomeClaim(promotions[-1].generation, {"cluster_id": record.cluster_id})
        return None


def finish_promotion(layout: StorageLayout, region: str, origin: AuditOrigin) -> None:
    """Do what a promotion has left to a registering member, before that reads any rights from the global database."""
    record = require_membership(layout)
    if record.is_guest:
        from anvil_durability.promotion import rejoining  # noqa: PLC0415 - only with several regions

        with fence.connect(_local_url(layout)) as local:
            rejoining.merge_database(local, region, origin)
        return
    drop_copy()
    if HomeFiles(layout).record.exists():  # The database may have been recovered from before the promotion.
        guest_clusters.exchange_home(record.cluster_id, HomeRecord.load(layout).cluster)


def _local_url(layout: StorageLayout) -> str:
    return primary_url(DatabaseFiles(layout).sockets, GLOBAL_DATABASE)
