"""Sets up the steward's job for buckets with a standby, and the workers' endpoint that other regions call."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from typing import Any, Final

from django.db import Error
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response, StreamingResponse
from starlette.types import Receive, Scope, Send

from anvil_durability.databases.in_thread import in_thread
from anvil_site.configuration.options import Options
from anvil_site.node.engine import Engine
from control.deployment import get_deployment
from control.global_copy.link import LINK
from control.global_copy.source import Source, using
from control.services.accounts import key_deletion
from control.services.standbys import roles, status
from control.services.topology import regions
from dataplane.contracts.paused_regions import PAUSED
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import EncryptionKeyMissing, StorageFull
from dataplane.standby.clearance import find_unreadable
from dataplane.standby.client import CallFailed, RegionClient
from dataplane.standby.contents import ContentFetcher
from dataplane.standby.partner import PartnerRegion
from dataplane.standby.provider import StandbyProvider
from dataplane.standby.puller import PullerDependencies
from dataplane.tasks.lease_state import HeldLease
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.periodic import log_failure
from dataplane.tasks.registry import LONG_IDLE_INTERVAL_SECONDS, PeriodicJob
from dataplane.tasks.waiting import cancel_and_wait
from dataplane.telemetry import metrics

NAME: Final = "standbys"
_START_SECONDS: Final = 2.0
_ROLES_SECONDS: Final = 0.5
_REVIEW_SECONDS: Final = 10.0
"""The shortest interval at which all pairs are reviewed although no standby has changed, as after a restore."""
_REVIEW_SHARE: Final = 0.02


class StandbyEndpoint:
    """The ASGI application for `dataplane.standby.channel.PATH`."""

    def __init__(self, options: Options, engine: Engine) -> None:
        envelope = Envelope(KeyRing(*options.secret_keys))
        self._provider = StandbyProvider(engine.metadata.pool, engine.shard_reader, engine.tiers, envelope)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            response: Response = StreamingResponse(await self._provider.accept(Request(scope, receive).stream()))
        except DecryptionError, EncryptionKeyMissing, ClientDisconnect:
            response = Response(status_code=403)
        await response(scope, receive, send)


class StandbyJob:
    """Keeps the region's roles current. The holder of the lease also pulls the other regions' changes."""

    def __init__(self, options: Options, engine: Engine) -> None:
        self._region = options.region
        self._engine = engine
        self._envelope = Envelope(KeyRing(*options.secret_keys))
        self._digest: dict[str, Any] | None = None
        self._review_at = 0.0
        self._partners: set[str] = set()
        self._is_exported = False

    def periodic_job(self, keeper: LeaseManager) -> PeriodicJob:
        return keeper.periodic(
            NAME, self._run, _START_SECONDS, is_due=self._review, rest_seconds=LONG_IDLE_INTERVAL_SECONDS
        )

    async def _review(self) -> bool:
        """Update the roles if that is due, and return whether there is work."""
        return await in_thread(self._update_roles)

    def _update_roles(self) -> bool:
        if LINK.region is None and self._digest is not None and not self._digest["count"]:
            return False  # A single node has no other region until it is restarted as a cluster.
        is_due, began = time.monotonic() >= self._review_at, time.monotonic()
        if not LINK.is_cut_off:  # The copy may lack a standby that this region has already.
            with using(Source.ORIGINAL):
                if (digest := roles.digest(self._region)) != self._digest or is_due:
                    roles.reconcile(self._region)
                    self._digest, is_due = digest, True
        if is_due:
            self._partners = roles.partners()
            self._look_after_pairs()
            self._review_at = time.monotonic() + max(_REVIEW_SECONDS, (time.monotonic() - began) / _REVIEW_SHARE)
        return bool(self._partners or (self._digest and self._digest["count"]))

    def _look_after_pairs(self) -> None:
        roles.forget_old_rows()
        if self._partners or self._is_exported:
            self._is_exported = bool(self._partners)
            delay = status.longest_delay(self._region) if self._partners else metrics.ENDED
            metrics.STANDBY_DELAY.labels(self._region).set(delay)
        if self._partners and not LINK.is_cut_off:
            key_deletion.reopen_restored()  # No client enables a key again in the region of a standby.

    async def _run(self, _lease: HeldLease) -> None:
        """Run until no bucket has a standby. Rounds are fenced by their numbers, so they need no token."""
        running: dict[str, asyncio.Task[None]] = {}
        upkeep = [asyncio.create_task(self._drop_removed()), asyncio.create_task(self._clear_removed())]
        try:
            while await self._has_work():
                await cancel_and_wait(*(running.pop(name) for name in running.keys() - self._partners))
                for name in self._partners - running.keys():
                    running[name] = asyncio.create_task(self._partner(name).run(), name=f"standbys-{name}")
                await asyncio.sleep(_ROLES_SECONDS)
        finally:
            await cancel_and_wait(*upkeep, *running.values())

    async def _has_work(self) -> bool:
        try:
            return await self._review()
        except Error:  # The rounds go on without the global database.
            return True

    async def _drop_removed(self) -> None:
        while True:
            try:
                if await in_thread(roles.drop_some, self._region):
                    continue
            except Exception as error:
                log_failure(roles.logger, "Cannot delete a removed standby", error)
            await asyncio.sleep(_START_SECONDS)

    async def _clear_removed(self) -> None:
        retry_at: dict[int, float] = {}
        while True:
            try:
                for pair in await in_thread(roles.awaiting_clearance):
                    if (began := time.monotonic()) < retry_at.get(pair.pk, 0) and pair.problem:
                        continue
                    key = await find_unreadable(self._engine.metadata.pool, self._engine.shard_reader, pair.pk)
                    await in_thread(roles.record_clearance, pair, key)
                    retry_at[pair.pk] = began + max(_REVIEW_SECONDS, (time.monotonic() - began) / _REVIEW_SHARE)
            except Exception as error:
                log_failure(roles.logger, "Cannot verify a bucket whose standby has been removed", error)
            await asyncio.sleep(_START_SECONDS)

    def _partner(self, name: str) -> PartnerRegion:
        client, pool = RegionClient(name, self._endpoints, self._envelope), self._engine.metadata.pool
        contents = ContentFetcher(client, pool, self._engine.shard_writer, self._envelope, self._require_space)
        own_names = [self._region, *get_deployment().regional.former_names]
        return PartnerRegion(PullerDependencies(pool, client, contents), own_names)

    async def _endpoints(self, name: str) -> Sequence[str]:
        if name in await in_thread(regions.paused):
            raise CallFailed(PAUSED)
        return (await in_thread(lambda: regions.endpoints(exclude=self._region))).get(name, ())

    async def _require_space(self) -> None:
        await self._engine.shard_writer.require_room()
        if await self._engine.is_database_full():
            raise StorageFull(0, subject="the metadata of a standby")
