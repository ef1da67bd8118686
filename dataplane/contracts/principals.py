"""The callers of requests, with their credentials and grants."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Final

from dataplane.contracts.identity import Entitlements, PrincipalKind, ServiceAccount, Session
from dataplane.contracts.tenant_limits import RateLimits

ADMINISTRATOR: Final = "(administrator)"
"""The app name of a console administrator who acts as no app. No app can have it, and no ARN in a policy names it."""


@dataclass(frozen=True, slots=True)
class Grant:
    """An app's permission to perform an action on a resource. Each can be exact, end in `*`, or be `*`.

    Actions are listed in `dataplane/access/actions.py` and can be grouped by family (`object:*`). A resource is a
    bucket name, `bucket/key` or, for relationships, an object type.
    """

    action: str
    resource: str


@dataclass(frozen=True, slots=True)
class Principal:
    """An authenticated app or assumed role with its current permissions. It is replaced when they change."""

    tenant_id: int
    tenant_name: str
    app_id: int  # For an assumed role, this and `app_name` identify the role.
    app_name: str
    access_key: str
    grants: tuple[Grant, ...] = ()
    kind: PrincipalKind = PrincipalKind.USER
    path: str = "/"
    """The IAM path in the ARN, such as `/` or `/division/team/`."""
    tags: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    policies: Entitlements | None = None
    """The identity policies, or None if the principal has only grants."""
    session: Session | None = None
    """The session of a temporary credential, or None for a long-term credential."""
    accountless: bool = False
    """Whether ARNs leave out the account (the tenant), as Ceph's do."""
    rates: RateLimits | None = None
    quota_bytes: int | None = None  # The tenant's quota applies to writes outside buckets.
    regions: tuple[str, ...] | None = None
    """The only regions in which the tenant may keep data, or None for all."""
    credential_id: int = field(default=0, compare=False)
    """The ID of the long-term credential, or 0 if there is none. Unlike an access key, it is never reused."""
    service_account: ServiceAccount | None = None
    secret_version: int = field(default=0, compare=False)
    """A number that changes when the secret of the long-term credential is reset."""

    @property
    def has_credential_policy(self) -> bool:
        """Whether the policy of a service account or session limits the rights of the app or role."""
        account, session = self.service_account, self.session
        return (account is not None and account.has_policy) or (session is not None and session.policies is not None)

    def may_store_in(self, *names: str) -> bool:
        """Return whether the tenant may keep data in the region that has, or had, these names."""
        return self.regions is None or any(name in self.regions for name in names)

    @property
    def is_administrator(self) -> bool:
        return self.app_name == ADMINISTRATOR

    @property
    def account(self) -> str:
        """The tenant as it appears in the account field of ARNs."""
        return "" if self.accountless else self.tenant_name

    @property
    def actor(self) -> str:
        """The principal's name in the audit trail, such as `app:acme/uploader` or `role:acme/reader/ann`."""
        if self.is_administrator and self.session is not None:
            return f"user:{self.session.name}"
        session = f"/{self.session.name}" if self.session is not None and self.session.name else ""
        kind = "role" if self.kind is PrincipalKind.ROLE else "app"
        return f"{kind}:{self.tenant_name}/{self.app_name}{session}"


@dataclass(frozen=True, slots=True)
class Credential:
    """An enabled access key with its principal and plaintext secret, which is never stored or logged."""

    access_key: str
    secret_key: str = field(repr=False)
    principal: Principal = field(repr=False)
