"""The IAM attributes of a principal: its kind, identity policies and session."""

from __future__ import annotations

import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol


class PrincipalKind(enum.Enum):
    """The AWS type of a principal. The values appear in ARNs."""

    USER = "user"
    """An app: IAM calls it a user."""
    ROLE = "role"
    """A caller that has assumed a role."""
    FEDERATED = "federated-user"
    """A caller that uses a federation token obtained by an app."""
    WEB_IDENTITY = "oidc-provider"
    """A caller authenticated by an OpenID Connect provider, which can only assume a role."""


class IdentityPolicyResult(enum.Enum):
    """The result of evaluating a request against an identity's own policies."""

    SILENT = "they do not say"
    ALLOWED = "they allow it"
    DENIED = "they deny it"
    CAPPED = "a permissions boundary or session policy does not allow it"


class Entitlements(Protocol):
    """The parsed policies of an identity. `dataplane.access` creates and evaluates them; other code passes them on."""

    def standing(self, question: Any, /, *, below: bool = False) -> IdentityPolicyResult: ...

    def scope(self, question: Any, bucket: str, granted: Any, /) -> Any: ...

    def denied_keys(self, question: Any, bucket: str, /) -> Any: ...

    def needs_existing_tags(self, actions: Sequence[str]) -> bool: ...

    def needs_request_tags(self, actions: Sequence[str]) -> bool: ...


@dataclass(frozen=True, slots=True)
class SessionSource:
    """The identity that obtained a session. Chained sessions inherit it, and all of them end when its access does.

    The field names are stored in tokens and mandates. Fields that do not apply are empty.
    """

    app_id: int = 0
    access_key: str = ""
    credential_id: int = 0
    secret_version: int = 0
    provider_id: int = 0
    """The OpenID Connect provider of a web identity."""
    person: str = ""
    """The stamp of a person whom an LDAP directory or an OpenID Connect provider authenticated."""
    chain_expires_epoch_seconds: int = 0
    """The time beyond which role chaining cannot extend the session."""
    administrator_id: int = 0
    """The console administrator who acts as the app or role. Work that they request stops when they lose access."""
    administrator_secret_version: str = ""
    """The version of their password. A new one ends the session, but not the work that it requested.

    It is separate from the user's stamp, which nodes of 0.4.0 must be able to compute.
    """
    has_narrow_trust: bool = False
    """Whether the web identity was admitted by a statement that excludes strangers. Releases up to 0.4.0 omit it."""


@dataclass(frozen=True, slots=True)
class Session:
    """The session attributes of a temporary credential."""

    name: str
    """The name of the role session or federated user, or "" for an app's own session."""
    issued_epoch_seconds: int
    expires_epoch_seconds: int
    source_identity: str = ""
    """The source identity, which is set once and inherited by chained sessions."""
    transitive_tags: tuple[str, ...] = ()
    """The keys of the tags that chained sessions inherit."""
    policies: tuple[str, ...] | None = field(default=None, compare=False)
    """The session policies, which together limit its permissions, or None for no limit."""
    tags: Mapping[str, tuple[str, ...]] = field(default_factory=dict, compare=False)
    """The session's own tags, which override those of the app or role."""
    console_user: str = field(default="", compare=False)
    """The stamp of the console user from whom the session derives, if any. Chained sessions inherit it."""
    source: SessionSource = field(default=SessionSource(), compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class ServiceAccount:
    """The service account that signed a request, or from which its session derives."""

    access_key: str
    has_policy: bool
    expires_epoch_seconds: float | None


@dataclass(slots=True)
class ExternalCaller:
    """The person behind an unsigned STS call, for the audit trail. It is empty until the call authenticates them."""

    actor: str = ""
    tenant: str = ""
    issuer: str = ""
    subject: str = ""
