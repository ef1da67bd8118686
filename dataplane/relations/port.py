"""The protocols for reading, writing and checking relationships.

`control/relations/adapter.py` implements them on the global database, so results are current in every region.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Sequence
from typing import Protocol

from dataplane.errors import DomainError
from dataplane.metadata.journal.change_order import ChangePosition, TransactionSample
from dataplane.relations.api_types import (
    CheckRequest,
    FoundSubject,
    RelationshipFilter,
    RelationshipPrecondition,
    RelationshipUpdate,
)
from dataplane.relations.changes import ChangeLogPosition, RelationChange
from dataplane.relations.evaluate import PermissionResult
from dataplane.relations.relationship import ObjectRef, Relationship, Subject
from dataplane.relations.tree import ExpansionTree


class RelationshipStore(Protocol):
    async def read_schema(self, tenant_id: int) -> str:
        """Return the tenant's schema text, or an empty string if it has none."""
        ...

    async def write_schema(self, tenant_id: int, text: str, *, actor: str) -> ChangeLogPosition:
        """Replace the tenant's schema and return the change's position. Raises `InvalidArgument` or `SchemaInUse`."""
        ...

    async def write(
        self,
        tenant_id: int,
        updates: Sequence[RelationshipUpdate],
        conditions: Sequence[RelationshipPrecondition] = (),
        *,
        actor: str,
    ) -> ChangeLogPosition:
        """Apply updates atomically and return the change's position.

        Raises `InvalidArgument`, `PreconditionFailed` or `RelationshipExists`.
        """
        ...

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
        """Delete the relationships that match a filter.

        Return their number, whether all matches were deleted, and the change's position. Unless `partly` is set, the
        call fails if more than `limit` match.
        """
        ...

    async def read(
        self, tenant_id: int, which: RelationshipFilter, *, limit: int, after: Relationship | None = None
    ) -> list[Relationship]: ...

    async def check(self, tenant_id: int, questions: Sequence[CheckRequest]) -> list[PermissionResult | DomainError]:
        """Return a result or an error for each permission check."""
        ...

    def resources(
        self, tenant_id: int, type_name: str, question: CheckRequest, *, after: str
    ) -> AsyncIterator[list[tuple[str, PermissionResult]]]:
        """Yield pages of the objects of a type on which the subject has the permission, sorted by ID."""
        ...

    async def subjects(self, tenant_id: int, question: CheckRequest) -> list[FoundSubject]:
        """Return the subjects that have the permission, sorted by ID.

        The subject in `question` gives the type and relation to look for.
        """
        ...

    async def expand(self, tenant_id: int, thing: ObjectRef, name: str) -> ExpansionTree: ...

    async def latest(self, tenant_id: int) -> ChangeLogPosition:
        """Return the current change log position. Subsequent reads include at least all changes up to it."""
        ...

    # These methods expose the changes of all tenants to a `ChangeFeed`.

    async def look(self) -> tuple[TransactionSample, str]: ...

    def changes(
        self, after: ChangePosition, last: int, bucket_ids: Sequence[int]
    ) -> AsyncIterator[tuple[int, list[RelationChange]]]:
        """Yield batches of the changes after `after` up to `last`. `bucket_ids` holds tenant IDs."""
        ...


class PermissionSource(Protocol):
    """The permission checks used by bucket and object requests.

    A permission is not held if the schema does not define it, or if it depends on caveat context that was not stored.
    The names in `inheritance.EXCLUSIONS` are held even if they depend on such context.
    """

    async def held(
        self, tenant_id: int, subject: Subject, things: Sequence[ObjectRef], names: Collection[str]
    ) -> list[frozenset[str]]:
        """Return, for each object, those of `names` that the subject has on it. Raises `OverLimit`."""
        ...

    async def permitted_objects(
        self, tenant_id: int, subject: Subject, name: str, *, types: Sequence[str], id_prefix: str, limit: int
    ) -> list[ObjectRef]:
        """Return the objects of the given types on which the subject has the permission.

        Raises `OverLimit` if there are more than `limit`.
        """
        ...
