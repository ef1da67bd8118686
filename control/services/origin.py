"""The actor, reason and request ID of a change, which every service records in the audit trail."""

from __future__ import annotations

from dataclasses import dataclass

from dataplane.errors import InvalidArgument

REASON_LIMIT_CHARACTERS = 1_000
NODE_ACTOR_PREFIX = "node:"


@dataclass(frozen=True, slots=True)
class AuditOrigin:
    """The source of a change.

    `actor` is `user:NAME`, `app:TENANT/NAME`, `role:TENANT/NAME/SESSION`, `command:SYSTEM USER` or `node:ID`.
    """

    actor: str
    reason: str = ""
    request_id: str = ""

    @property
    def is_node(self) -> bool:
        return self.actor.startswith(NODE_ACTOR_PREFIX)

    def __post_init__(self) -> None:
        if not self.actor:
            raise ValueError("a change needs an actor")
        if len(self.reason) > REASON_LIMIT_CHARACTERS:
            raise InvalidArgument(
                "reason", self.reason[:64] + "...", f"at most {REASON_LIMIT_CHARACTERS} characters are allowed."
            )
