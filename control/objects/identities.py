"""As whom a person looks into a bucket: an app or a role of its tenant, by a temporary credential of theirs.

Console users have no permissions in S3. What they may do with objects is what the chosen identity may do; for a
read-only viewer a session policy leaves of that the names and the settings, not the contents.
"""

from __future__ import annotations

import json
import secrets
import time
from dataclasses import dataclass

from django.db.models import QuerySet

from control.iam.keys import TEMPORARY_KEY, new_key_id
from control.identities import console_user_stamp
from control.models import AdminUser, Credential, IamRole
from control.objects.signing import SigningKey
from dataplane.access.policy.principals import ROOT_APP
from dataplane.access.sessions import SessionClaims, seal_claims
from dataplane.crypto.keys import KeyRing
from dataplane.errors import NoSuchResource
from dataplane.identity import PrincipalKind, Session

MAX_IDENTITIES = 200
"""Offered in the list; others can be named in the address."""
_LOOKS = json.dumps(
    {
        "Version": "2012-10-17",
        "Statement": [
            {"Effect": "Allow", "Action": ["s3:ListBucket*", "s3:GetBucket*", "s3:Get*Configuration"], "Resource": "*"}
        ],
    },
    separators=(",", ":"),
)
"""At names and settings."""
_NAME_LIMIT = 64
"""Of sessions."""


@dataclass(frozen=True, slots=True)
class Identity:
    kind: PrincipalKind
    name: str
    behind: str
    """An access key of the app, or the role's id."""

    @property
    def value(self) -> str:
        """How forms and addresses name it."""
        return f"{'role' if self.kind is PrincipalKind.ROLE else 'app'}:{self.name}"


def identities_of(tenant_id: int) -> list[Identity]:
    """The app `root` first: it may do everything in its tenant unless its grants were taken away."""
    found: dict[str, Identity] = {}
    for row in _credentials(tenant_id)[: 2 * MAX_IDENTITIES]:
        found.setdefault(row.app.name, Identity(PrincipalKind.USER, row.app.name, row.access_key))
    apps = sorted(found.values(), key=lambda identity: identity.name != ROOT_APP)
    roles = IamRole.objects.filter(tenant_id=tenant_id).order_by("name").values_list("name", "pk")
    return [*apps, *(Identity(PrincipalKind.ROLE, name, str(pk)) for name, pk in roles[:MAX_IDENTITIES])][
        :MAX_IDENTITIES
    ]


def identity_named(tenant_id: int, value: str) -> Identity:
    """Raises `NoSuchResource`: it may have been deleted or disabled since the page was made."""
    kind, _, name = value.partition(":")
    if kind == "role":
        role_id = IamRole.objects.filter(tenant_id=tenant_id, name=name).values_list("pk", flat=True).first()
        if role_id is not None:
            return Identity(PrincipalKind.ROLE, name, str(role_id))
    elif kind == "app":
        credential = _credentials(tenant_id).filter(app__name=name).first()
        if credential is not None:
            return Identity(PrincipalKind.USER, name, credential.access_key)
    raise NoSuchResource("app or role with a usable credential", value[:128])


def signing_key(identity: Identity, user: AdminUser, *, region: str, key_ring: KeyRing, seconds: int) -> SigningKey:
    """Valid for `seconds`, and no longer than the identity and the user's own account and role."""
    now = int(time.time())
    name = user.get_username()[:_NAME_LIMIT]
    claims = SessionClaims(
        access_key=new_key_id(TEMPORARY_KEY),
        secret_key=secrets.token_hex(20),
        kind=identity.kind,
        behind=identity.behind,
        session=Session(name, now, now + seconds, source_identity=name),
        policies=None if user.changes_objects else (_LOOKS,),
        console_user=console_user_stamp(user),
    )
    return SigningKey(claims.access_key, claims.secret_key, seal_claims(key_ring, claims), region)


def _credentials(tenant_id: int) -> QuerySet[Credential]:
    usable = Credential.objects.filter(app__tenant_id=tenant_id, enabled=True, app__enabled=True)
    return usable.select_related("app").order_by("app__name", "pk")
