"""The protocols for reading, writing and checking relationships.

`control/relations/adapter.py` implements them on the global database, so results are current in every region.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Sequence
from typing import Protocol

from dataplane.errors import DomainError
from dataplane.metadata.journal.change_order import ChangePlace, Look
from dataplane.relations.api_types import Condition, Filter, FoundSubject, Question, Update
from dataplane.relations.changes import Moment, RelationChange
from dataplane.relations.evaluate import Answer
from dataplane.relations.relationship import Relationship, Subject, Thing
from dataplane.relations.tree import Tree


class Relations(Protocol):
    async def read_schema(self, tenant_id: int) -> str:
        """Return the tenant's schema text, or an empty string if it has none."""
        ...

    async def write_schema(self, tenant_id: int, text: str, *, actor: str) -> Moment:
        """Replace the tenant's schema and return the change's position. Raises `InvalidArgument` or `SchemaInUse`."""
        ...

    async def write(
        self, tenant_id: int, updates: Sequence[Update], conditions: Sequence[Condition] = (), *, actor: str
    ) -> Moment:
        """Apply updates atomically and return the change's position.

        Raises `InvalidArgument`, `PreconditionFailed` or `RelationshipExists`.
        """
        ...

    async def delete(
        self,
        tenant_id: int,
        which: Filter,
        conditions: Sequence[Condition] = (),
        *,
        limit: int | None,
        partly: bool,
        actor: str,
    ) -> tuple[int, bool, Moment]:
        """Delete the relationships that match a filter.

        Return their number, whether all matches were deleted, and the change's position. Unless `partly` is set, the
        call fails if more than `limit` match.
        """
        ...

    async def read(
        self, tenant_id: int, which: Filter, *, limit: int, after: Relationship | None = None
    ) -> list[Relationship]: ...

    async def check(self, tenant_id: int, questions: Sequence[Question]) -> list[Answer | DomainError]:
        """Return a result or an error for each permission check."""
        ...

    def resources(
        self, tenant_id: int, type_name: str, question: Question, *, after: str
    ) -> AsyncIterator[list[tuple[str, Answer]]]:
        """Yield pages of the objects of a type on which the subject has the permission, sorted by ID."""
        ...

    async def subjects(self, tenant_id: int, question: Question) -> list[FoundSubject]:
        """Return the subjects that have the permission, sorted by ID.

        The subject in `question` gives the type and relation to look for.
        """
        ...

    async def expand(self, tenant_id: int, thing: Thing, name: str) -> Tree: ...

    async def latest(self, tenant_id: int) -> Moment:
        """Return the current change log position. Subsequent reads include at least all changes up to it."""
        ...

    # These methods expose the changes of all tenants to a `Feed`.

    async def look(self) -> tuple[Look, str]: ...

    def changes(
        self, after: ChangePlace, last: int, bucket_ids: Sequence[int]
    ) -> AsyncIterator[tuple[int, list[RelationChange]]]:
        """Yield batches of the changes after `after` up to `last`. `bucket_ids` holds tenant IDs."""
        ...


class HeldPermissions(Protocol):
    """The permission checks used by bucket and object requests.

    A permission is not held if the schema does not define it, or if it depends on caveat context that was not stored.
    """

    async def held(
        self, tenant_id: int, subject: Subject, things: Sequence[Thing], names: Collection[str]
    ) -> list[frozenset[str]]:
        """Return, for each object, those of `names` that the subject has on it. Raises `OverLimit`."""
        ...

    async def things_with(
        self, tenant_id: int, subject: Subject, name: str, *, types: Sequence[str], id_prefix: str, limit: int
    ) -> list[Thing]:
        """Return the objects of the given types on which the subject has the permission.

        Raises `OverLimit` if there are more than `limit`.
        """
        ...
