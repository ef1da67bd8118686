"""Mandates, which record the identity that requested deferred work such as replication.

A mandate holds no permissions. The identity's grants and policies are looked up each time the work runs, so revoking
them stops the work. Rotating an access key does not, because a mandate names the app or role. A service account is
an identity of its own, so its current policy, expiry and status also apply. The work of a role also stops when the
app or person that assumed the role loses access, and work from the console stops when its administrator does.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from dataplane.access.actions import WILDCARD
from dataplane.access.policy.principals import ROOT_APP
from dataplane.access.sessions import read_source, within_session, write_source
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.identity import PrincipalKind, Session, SessionSource
from dataplane.contracts.principals import Grant, Principal

FORMAT: Final = 1
SERVICE_ACCOUNT_FORMAT: Final = 2
"""Older nodes refuse this format. They would otherwise run the work with all rights of the app."""
ADMINISTRATOR_FORMAT: Final = 3
"""Older nodes refuse this format, whose kind they do not know."""


class MandateKind(enum.StrEnum):
    """The kind of identity behind a mandate. The values are stored."""

    APP = "app"
    ROLE = "role"
    ADMINISTRATOR = "administrator"
    """A console administrator who acts as no app or role."""
    ANONYMOUS = "anonymous"
    """An anonymous caller that a public bucket policy allowed to request the work."""
    BUCKET_OWNER = "bucket-owner"
    """The tenant as a whole. It stands in for the author of work that was stored without a mandate."""
    UNKNOWN = "unknown"
    """A mandate in a newer format. It allows nothing."""


@dataclass(frozen=True, slots=True)
class Mandate:
    mandator: MandateKind
    actor: str
    """The identity as the audit trail names it, for messages."""
    identity_id: int = 0
    """The id of the app or the role. Ids are never reused."""
    tenant_id: int = 0
    tenant_name: str = ""
    kind: PrincipalKind = PrincipalKind.USER
    session: Session | None = None
    """The session that requested the work. Its policies continue to limit the work after it expires."""
    address: str | None = None
    """The address of the original request, for `aws:SourceIp`, or None if unknown."""
    secure: bool = False
    """Whether the original request used TLS, for `aws:SecureTransport`."""
    tls_version: str = ""
    """The version that the original request negotiated with a node, for `s3:TlsVersion`, or "" if there was none."""
    service_account: tuple[str, int] | None = None
    """The access key and credential ID of the service account that requested the work, if any."""

    @property
    def administrator_id(self) -> int:
        """The console administrator who requested the work as the app or role, or 0."""
        return 0 if self.session is None else self.session.source.administrator_id


def mandate_of(principal: Principal | None, *, address: str | None, secure: bool, tls_version: str = "") -> Mandate:
    """Return the mandate of the caller of a request."""
    if principal is None:
        return Mandate(MandateKind.ANONYMOUS, "anonymous", address=address, secure=secure, tls_version=tls_version)
    account = principal.service_account
    mandator = MandateKind.ROLE if principal.kind is PrincipalKind.ROLE else MandateKind.APP
    return Mandate(
        MandateKind.ADMINISTRATOR if principal.is_administrator else mandator,
        principal.actor,
        identity_id=principal.app_id,
        tenant_id=principal.tenant_id,
        tenant_name=principal.tenant_name,
        kind=principal.kind,
        session=principal.session,
        address=address,
        secure=secure,
        tls_version=tls_version,
        service_account=None if account is None else (account.access_key, principal.credential_id),
    )


def owner_mandate(bucket: BucketRecord) -> Mandate:
    """Return the mandate of work that an earlier release stored for `bucket` without recording its author.

    The work has all rights in the bucket's tenant. Bucket policies still apply to it.
    """
    actor = f"tenant:{bucket.tenant_name}"
    return Mandate(
        MandateKind.BUCKET_OWNER, actor, tenant_id=bucket.tenant_id, tenant_name=bucket.tenant_name, secure=True
    )


def owner_principal(mandate: Mandate, *, accountless: bool) -> Principal:
    """Return the principal of an `owner_mandate`. Policies know it as the account's root user."""
    everything = (Grant(WILDCARD, WILDCARD),)
    return Principal(mandate.tenant_id, mandate.tenant_name, 0, ROOT_APP, "", everything, accountless=accountless)


def acting_principal(mandate: Mandate, identity: Principal) -> Principal:
    """Return `identity`, the app or role in its current state, limited by the session that requested the work."""
    if mandate.session is None:
        return identity
    return replace(within_session(identity, mandate.session), kind=mandate.kind)


def write_mandate(mandate: Mandate) -> dict[str, Any]:
    """Return the stored form, a JSON object."""
    stored: dict[str, Any] = {
        "format": ADMINISTRATOR_FORMAT if mandate.mandator is MandateKind.ADMINISTRATOR else FORMAT,
        "mandator": mandate.mandator.value,
        "actor": mandate.actor,
        "identity_id": mandate.identity_id,
        "tenant_id": mandate.tenant_id,
        "tenant_name": mandate.tenant_name,
        "kind": mandate.kind.value,
        "address": mandate.address,
        "secure": mandate.secure,
    }
    if mandate.service_account is not None:
        stored |= {"format": SERVICE_ACCOUNT_FORMAT, "service_account": list(mandate.service_account)}
    if mandate.tls_version:
        stored["tls_version"] = mandate.tls_version
    if (session := mandate.session) is not None:
        stored["session"] = {
            "name": session.name,
            "issued": session.issued_epoch_seconds,
            "expires": session.expires_epoch_seconds,
            "source_identity": session.source_identity,
            "policies": None if session.policies is None else list(session.policies),
            "tags": {key: list(values) for key, values in session.tags.items()},
        }
        is_role = mandate.mandator is MandateKind.ROLE
        if source := write_source(
            session.source if is_role else SessionSource(administrator_id=mandate.administrator_id)
        ):
            stored["session"]["source"] = source
    return stored


def read_mandate(stored: Mapping[str, Any]) -> Mandate:
    """Return the mandate that `write_mandate` stored."""
    account = stored.get("service_account")
    if stored.get("format") not in ((FORMAT, ADMINISTRATOR_FORMAT) if account is None else (SERVICE_ACCOUNT_FORMAT,)):
        return Mandate(MandateKind.UNKNOWN, f"a mandate of format {stored.get('format')}")
    session = stored.get("session")
    return Mandate(
        MandateKind(stored["mandator"]),
        stored["actor"],
        identity_id=stored["identity_id"],
        tenant_id=stored["tenant_id"],
        tenant_name=stored["tenant_name"],
        kind=PrincipalKind(stored["kind"]),
        session=None if session is None else _read_session(session),
        address=stored["address"],
        secure=stored["secure"],
        tls_version=stored.get("tls_version", ""),
        service_account=None if account is None else (account[0], account[1]),
    )


def _read_session(stored: Mapping[str, Any]) -> Session:
    return Session(
        stored["name"],
        stored["issued"],
        stored["expires"],
        stored["source_identity"],
        policies=None if stored["policies"] is None else tuple(stored["policies"]),
        tags={key: tuple(values) for key, values in stored["tags"].items()},
        source=read_source(stored.get("source", {})),
    )
