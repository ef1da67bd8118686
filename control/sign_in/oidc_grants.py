"""Stores the refresh tokens with which the background check asks an OpenID Connect provider about a person."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from typing import Any, Final

from django.utils import timezone

from control.deployment import get_deployment
from control.models import ExternalIdentity
from control.services.accounts import external_identities
from control.services.accounts.external_users import ExternalPerson
from dataplane.errors import Unavailable

FORMAT: Final = 1


@dataclass(frozen=True, slots=True, kw_only=True)
class RefreshGrant:
    token: str = field(repr=False)
    client_id: str
    claims: dict[str, Any]
    """The claims of the first ID token that later ones must repeat."""
    is_offline: bool
    """Whether the token outlives the person's session at the provider, so that a refusal means a revocation."""
    has_groups_in_id_token: bool


def store(person: ExternalPerson, grant: RefreshGrant | None) -> None:
    """Replace the person's grant with that of a new sign-in."""
    identity, now = external_identities.ensure(person.issuer, person.subject), timezone.now()
    rows = ExternalIdentity.objects.filter(pk=identity.pk)
    rows.update(attempted_at=now, checked_at=now, problem="", unconfirmed_since=None, **_columns(identity, grant))


def swap(identity: ExternalIdentity, grant: RefreshGrant | None) -> bool:
    """Replace the grant that `identity` was loaded with. Return False if a sign-in has replaced it since."""
    rows, columns = ExternalIdentity.objects.filter(pk=identity.pk), _columns(identity, grant)
    if rows.filter(sealed_grant=identity.sealed_grant).update(**columns):
        return True
    # Rewrapping with a new server key changes the ciphertext, but it must not cause a rotated token to be lost.
    rewrapped = rows.exclude(key_id__in=("", identity.key_id)).first()
    if rewrapped is None or load(rewrapped) != load(identity):
        return False
    return bool(rows.filter(sealed_grant=rewrapped.sealed_grant).update(**columns))


def load(identity: ExternalIdentity) -> RefreshGrant:
    sealed = bytes(identity.sealed_grant or b"")
    stored = json.loads(get_deployment().key_ring.open(identity.key_id, sealed, secret_context(identity)))
    if (version := stored.pop("format")) != FORMAT:
        raise Unavailable(f"The refresh token is stored in format {version}. Upgrade this node.")
    return RefreshGrant(**stored)


def _columns(identity: ExternalIdentity, grant: RefreshGrant | None) -> dict[str, Any]:
    if grant is None:
        return {"key_id": "", "sealed_grant": None}
    plain = json.dumps({"format": FORMAT, **asdict(grant)}).encode()
    key_id, sealed = get_deployment().key_ring.seal(plain, secret_context(identity))
    return {"key_id": key_id, "sealed_grant": sealed}


def secret_context(identity: ExternalIdentity) -> str:
    return f"refresh-token:{identity.digest}"
