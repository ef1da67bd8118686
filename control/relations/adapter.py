"""Implements `dataplane.relations.port` with Django.

Checks for S3 requests have their own threads, so they never wait behind long lookups. No tenant can take all threads.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from datetime import UTC, datetime
from typing import Final, TypeVar

from django.db import transaction

from control.directory.orm_threads import WAITING_LIMIT, OrmThreadPool
from control.global_copy.link import LINK
from control.models import Tenant
from control.relations import change_log, checks, relationships, schemas
from control.relations.caveat_budget import CaveatBudget, current_budget
from control.services.origin import AuditOrigin
from dataplane.errors import DomainError, NoSuchResource
from dataplane.metadata.journal.change_order import ChangePosition, ChangesDropped, TransactionSample
from dataplane.relations.api_types import (
    CheckRequest,
    FoundSubject,
    RelationshipFilter,
    RelationshipPrecondition,
    RelationshipUpdate,
    UpdateKind,
)
from dataplane.relations.changes import RETENTION, ChangeLogPosition, RelationChange
from dataplane.relations.evaluate import PermissionResult
from dataplane.relations.relationship import ObjectRef, Relationship, Subject
from dataplane.relations.tree import ExpansionTree
from dataplane.runtime.tenant_slots import TenantSlots

T = TypeVar("T")

READ_THREADS: Final = 4
WRITE_THREADS: Final = 2


class _ReadThreads(OrmThreadPool):
    """Threads of which one tenant's checks leave one to the others."""

    def __init__(self, name: str) -> None:
        super().__init__(name, READ_THREADS, repeatable=True)
        self._slots = TenantSlots("a tenant's permission checks", READ_THREADS - 1, max_waiting=2 * WAITING_LIMIT)

    async def run_checks(self, tenant_id: int, function: Callable[..., T], *arguments: object) -> T:
        """Run a function that may evaluate caveats. They share one budget, and stop if this call is cancelled."""
        budget = CaveatBudget()

        def run() -> T:
            LINK.note_relations(tenant_id)
            token = current_budget.set(budget)
            try:
                return function(*arguments)
            finally:
                current_budget.reset(token)

        try:
            async with self._slots.hold(tenant_id):
                return await self.submit(run)
        finally:
            budget.cancel()


class DjangoRelations:
    """The asynchronous interface to stored relationships.

    It is bound to the event loop that first uses it. Call `close()` at shutdown.
    """

    def __init__(self, require_space: Callable[[], Awaitable[None]] | None = None) -> None:
        """`require_space` raises `StorageFull` if the database takes no new rows. Deletions do not call it."""
        self._require_space = require_space
        self._readers = _ReadThreads("relations-read")
        self._writers = OrmThreadPool("relations-write", WRITE_THREADS, repeatable=False)

    def close(self) -> None:
        self._readers.close()
        self._writers.close()

    async def read_schema(self, tenant_id: int) -> str:
        return await self._readers.submit(schemas.read, tenant_id)

    async def write_schema(self, tenant_id: int, text: str, *, actor: str) -> ChangeLogPosition:
        return (await self._change(tenant_id, lambda tenant: schemas.write(tenant, text, origin=AuditOrigin(actor))))[1]

    async def write(
        self,
        tenant_id: int,
        updates: Sequence[RelationshipUpdate],
        conditions: Sequence[RelationshipPrecondition] = (),
        *,
        actor: str,
    ) -> ChangeLogPosition:
        def write(tenant: Tenant) -> None:
            relationships.write(tenant, updates, conditions, origin=AuditOrigin(actor))

        if self._require_space is not None and any(each.change is not UpdateKind.DELETE for each in updates):
            await self._require_space()
        return (await self._change(tenant_id, write))[1]

    async def delete(
        self,
        tenant_id: int,
        which: RelationshipFilter,
        conditions: Sequence[RelationshipPrecondition] = (),
        *,
        limit: int | None,
        partly: bool,
        actor: str,
    ) -> tuple[int, bool, ChangeLogPosition]:
        def delete(tenant: Tenant) -> tuple[int, bool]:
            return relationships.delete(
                tenant, which, conditions, limit=limit, partly=partly, origin=AuditOrigin(actor)
            )

        (count, complete), moment = await self._change(tenant_id, delete)
        return count, complete, moment

    async def read(
        self, tenant_id: int, which: RelationshipFilter, *, limit: int, after: Relationship | None = None
    ) -> list[Relationship]:
        return await self._readers.submit(lambda: relationships.read(tenant_id, which, limit=limit, after=after))

    async def check(self, tenant_id: int, questions: Sequence[CheckRequest]) -> list[PermissionResult | DomainError]:
        return await self._readers.run_checks(tenant_id, checks.check_all, tenant_id, questions)

    async def resources(
        self, tenant_id: int, type_name: str, question: CheckRequest, *, after: str
    ) -> AsyncIterator[list[tuple[str, PermissionResult]]]:
        found = checks.ResourceLookup(tenant_id, type_name, question, after=after)
        while page := await self._readers.run_checks(tenant_id, found.page):
            yield page

    async def subjects(self, tenant_id: int, question: CheckRequest) -> list[FoundSubject]:
        return await self._readers.run_checks(tenant_id, checks.lookup_subjects, tenant_id, question)

    async def expand(self, tenant_id: int, thing: ObjectRef, name: str) -> ExpansionTree:
        return await self._readers.run_checks(tenant_id, checks.expand_permission, tenant_id, thing, name)

    async def latest(self, tenant_id: int) -> ChangeLogPosition:
        return await self._readers.submit(change_log.latest, tenant_id)

    async def look(self) -> tuple[TransactionSample, str]:
        return await self._readers.submit(change_log.read_horizon)

    async def changes(
        self, after: ChangePosition, last: int, bucket_ids: Sequence[int]
    ) -> AsyncIterator[tuple[int, list[RelationChange]]]:
        """Yield batches of the changes after `after` up to `last`, each with the position reached.

        Raises `ChangesDropped` if `after` is older than the retention period.
        """
        if after.since < (kept_since := datetime.now(UTC) - RETENTION):
            raise ChangesDropped(kept_since)
        number = after.number
        while number < last:
            found = await self._readers.submit(change_log.changes_after, bucket_ids, number, last)
            number = last if len(found) < change_log.BATCH_SIZE else found[-1].id
            yield number, found

    async def _change(self, tenant_id: int, change: Callable[[Tenant], T]) -> tuple[T, ChangeLogPosition]:
        def run() -> tuple[T, ChangeLogPosition]:
            with transaction.atomic():
                return change(_tenant(tenant_id)), change_log.latest(tenant_id)

        return await self._writers.submit(run)


class DjangoPermissions:
    """The asynchronous permission checker for S3 requests.

    It is bound to the event loop that first uses it. Call `close()` at shutdown.
    """

    def __init__(self) -> None:
        self._threads = _ReadThreads("permissions")

    def close(self) -> None:
        self._threads.close()

    async def held(
        self, tenant_id: int, subject: Subject, things: Sequence[ObjectRef], names: Collection[str]
    ) -> list[frozenset[str]]:
        return await self._threads.run_checks(tenant_id, checks.held_permissions, tenant_id, subject, things, names)

    async def permitted_objects(
        self, tenant_id: int, subject: Subject, name: str, *, types: Sequence[str], id_prefix: str, limit: int
    ) -> list[ObjectRef]:
        def find() -> list[ObjectRef]:
            return checks.permitted_objects(tenant_id, subject, name, types=types, id_prefix=id_prefix, limit=limit)

        return await self._threads.run_checks(tenant_id, find)


def _tenant(tenant_id: int) -> Tenant:
    """Return the tenant whose relationships this thread is about to change."""
    LINK.note_relations(tenant_id)
    tenant = Tenant.objects.filter(pk=tenant_id).first()
    if tenant is None:
        raise NoSuchResource("tenant", str(tenant_id))
    return tenant
