"""Leases and atomically updated documents, for coordinating programs that share a bucket.

These classes are mixins of `Bucket` and `AsyncBucket`.
`make blocking-client` generates the blocking classes from the asyncio classes, so edit only the latter.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator

from anvil.client.operations import leases, manifests
from anvil.client.operations.manifests import AsyncManifestUpdate, ManifestUpdate
from anvil.client.operations.session import ClientSession, iterate_sync, run_sync
from anvil.client.values import Lease, Written


class Coordination:
    _session: ClientSession
    name: str

    def acquire_lease(self, name: str, *, ttl: float = 30.0, owner: str = "") -> Lease:
        """Acquire an exclusive lease. Raises `LeaseHeld` if another client holds it.

        `name`: has the form of a key. Holding the lease requires permission to write the object with this name.
        `ttl`: the duration in seconds, from 1 to 3,600. Renew the lease after a third of it.
        `owner`: a human-readable label, by default the host name and process ID.
        """
        return run_sync(leases.acquire(self._session, self.name, name, ttl, owner))

    def renew_lease(self, lease: Lease, *, ttl: float = 30.0) -> Lease:
        """Extend a lease to `ttl` seconds from now. If this raises `LeaseLost`, stop the work that it protects."""
        return run_sync(leases.renew(self._session, self.name, lease, ttl))

    def release_lease(self, lease: Lease) -> None:
        """Release a lease so that another client can acquire it immediately. Succeeds if it has already ended."""
        run_sync(leases.release(self._session, self.name, lease))

    def leases(self, prefix: str = "") -> Iterator[Lease]:
        """Iterate over the leases that are currently held, sorted by name."""
        return iterate_sync(leases.list_all(self._session, self.name, prefix))

    def update_manifest(
        self, key: str, change: ManifestUpdate, *, content_type: str = "", lease: Lease | None = None
    ) -> Written:
        """Update a document of up to 1 MiB without losing concurrent updates.

        `change`: receives the content, or None if the object does not exist, and returns the new content. After a
        concurrent write it is called again with the latest content. Headers and metadata are preserved, but tags are
        not.
        `lease`: as in `put`.
        """
        updating = manifests.update(self._session, self.name, key, change, content_type=content_type, lease=lease)
        return run_sync(updating)


class AsyncCoordination:
    _session: ClientSession
    name: str

    async def acquire_lease(self, name: str, *, ttl: float = 30.0, owner: str = "") -> Lease:
        """Acquire an exclusive lease. Raises `LeaseHeld` if another client holds it.

        `name`: has the form of a key. Holding the lease requires permission to write the object with this name.
        `ttl`: the duration in seconds, from 1 to 3,600. Renew the lease after a third of it.
        `owner`: a human-readable label, by default the host name and process ID.
        """
        return await leases.acquire(self._session, self.name, name, ttl, owner)

    async def renew_lease(self, lease: Lease, *, ttl: float = 30.0) -> Lease:
        """Extend a lease to `ttl` seconds from now. If this raises `LeaseLost`, stop the work that it protects."""
        return await leases.renew(self._session, self.name, lease, ttl)

    async def release_lease(self, lease: Lease) -> None:
        """Release a lease so that another client can acquire it immediately. Succeeds if it has already ended."""
        await leases.release(self._session, self.name, lease)

    def leases(self, prefix: str = "") -> AsyncIterator[Lease]:
        """Iterate over the leases that are currently held, sorted by name."""
        return leases.list_all(self._session, self.name, prefix)

    async def update_manifest(
        self, key: str, change: AsyncManifestUpdate, *, content_type: str = "", lease: Lease | None = None
    ) -> Written:
        """Update a document of up to 1 MiB without losing concurrent updates.

        `change`: receives the content, or None if the object does not exist, and returns the new content. After a
        concurrent write it is called again with the latest content. Headers and metadata are preserved, but tags are
        not.
        `lease`: as in `put`.
        """
        updating = manifests.update(self._session, self.name, key, change, content_type=content_type, lease=lease)
        return await updating
