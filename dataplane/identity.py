"""What a principal has besides its grants: what it is to AWS, what its policies say, its session. Pure values."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol


class PrincipalKind(enum.Enum):
    """What a principal is to AWS. The values stand in its ARN."""

    USER = "user"
    """An app: IAM calls it a user."""
    ROLE = "role"
    """Somebody who assumed a role."""
    FEDERATED = "federated-user"
    """Somebody whom an app got a token for."""
    WEB_IDENTITY = "oidc-provider"
    """Somebody whom an OpenID Connect provider vouches for. Asks for nothing but a role."""


class Standing(enum.Enum):
    """What an identity's own policies say of a request."""

    SILENT = "they do not say"
    ALLOWED = "they allow it"
    DENIED = "they deny it"
    CAPPED = "a permissions boundary or session policy does not allow it"


class Entitlements(Protocol):
    """The policies of an identity, ready to be asked; made and asked by `dataplane.access`, carried by all others."""

    def standing(self, question: Any, /, *, below: bool = False) -> Standing: ...

    def scope(self, question: Any, bucket: str, granted: Any, /) -> Any: ...

    def needs_existing_tags(self, actions: Sequence[str]) -> bool: ...

    def needs_request_tags(self, actions: Sequence[str]) -> bool: ...


@dataclass(frozen=True, slots=True)
class Session:
    """What a temporary credential says besides whom it stands for."""

    name: str
    """The role session's or federated user's; "" where an app got itself a session."""
    issued_epoch_seconds: int
    expires_epoch_seconds: int
    source_identity: str = ""
    """Who is behind it, as was said once: sessions that are made from it keep that."""
    transitive_tags: tuple[str, ...] = ()
    """The keys of the tags that they keep too."""
    policies: tuple[str, ...] | None = field(default=None, compare=False)
    """The session policies, which together limit it. None means that nothing does."""
    tags: Mapping[str, tuple[str, ...]] = field(default_factory=dict, compare=False)
    """The session's own tags, which override those of the app or role."""
