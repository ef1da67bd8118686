"""Issues temporary credentials with which a console user accesses a bucket.

Administrators act as one of the tenant's apps or roles, or as themselves with every grant in that tenant. For read-only
viewers, a session policy restricts access to listings and settings, excluding object contents. Members always act as
their app.
"""

from __future__ import annotations

import json
import secrets
import time
from dataclasses import dataclass

from django.db.models import QuerySet

from control.directory.identities import console_user_stamp
from control.iam.keys import TEMPORARY_KEY_PREFIX, new_key_id
from control.models import AdminUser, Credential, IamRole
from control.object_access.signing import SigningKey
from dataplane.access.policy.principals import ROOT_APP
from dataplane.access.sessions import SessionClaims, seal_claims
from dataplane.contracts.identity import PrincipalKind, Session, SessionSource
from dataplane.crypto.keys import KeyRing
from dataplane.errors import AccessDenied, NoSuchResource

MAX_IDENTITIES = 200
"""The maximum number of identities offered for selection. Others can be specified in the URL."""
_VIEWER_POLICY = json.dumps(
    {
        "Version": "2012-10-17",
        "Statement": [
            {"Effect": "Allow", "Action": ["s3:ListBucket*", "s3:GetBucket*", "s3:Get*Configuration"], "Resource": "*"}
        ],
    },
    separators=(",", ":"),
)
"""The session policy for read-only viewers, which allows only listing and reading bucket settings."""
_ADMINISTRATOR = "administrator"
_NAME_LIMIT = 64
"""The maximum length of a session name."""


@dataclass(frozen=True, slots=True)
class ActingIdentity:
    kind: PrincipalKind
    name: str
    behind: str
    """An access key of the app, or the role's id. It is empty if `app_id` or `tenant_id` is set."""
    app_id: int = 0
    """The ID of a member's app, which needs no access key."""
    credential_id: int = 0
    tenant_id: int = 0
    """The tenant in which an administrator acts as no app or role."""

    @property
    def is_administrator(self) -> bool:
        return bool(self.tenant_id)

    @property
    def value(self) -> str:
        """The string that represents the identity in forms and URLs."""
        if self.is_administrator:
            return _ADMINISTRATOR
        return f"{'role' if self.kind is PrincipalKind.ROLE else 'app'}:{self.name}"


def member_identity(member: AdminUser) -> ActingIdentity:
    assert member.app is not None, "a member without an app cannot sign in"
    if member.credential is not None:
        return _key_identity(member.credential)
    return ActingIdentity(PrincipalKind.USER, member.app.name, "", member.app.pk)


def administrator_identity(tenant_id: int) -> ActingIdentity:
    return ActingIdentity(PrincipalKind.USER, _ADMINISTRATOR, "", tenant_id=tenant_id)


def default_identity(tenant_id: int) -> ActingIdentity:
    """Return the app `root`, which stands for the tenant, or the administrator if it has no usable key."""
    root = _credentials(tenant_id).filter(app__name=ROOT_APP).first()
    return administrator_identity(tenant_id) if root is None else _key_identity(root)


def list_identities(tenant_id: int) -> list[ActingIdentity]:
    """Return the identities that an administrator can choose in a tenant, the default first."""
    found = {each.value: each for each in (default_identity(tenant_id), administrator_identity(tenant_id))}
    for identity in map(_key_identity, _credentials(tenant_id)[: 2 * MAX_IDENTITIES]):
        found.setdefault(identity.value, identity)
    roles = IamRole.objects.filter(tenant_id=tenant_id).order_by("name").values_list("name", "pk")[:MAX_IDENTITIES]
    return [*found.values(), *(ActingIdentity(PrincipalKind.ROLE, name, str(pk)) for name, pk in roles)][
        :MAX_IDENTITIES
    ]


def get_identity(tenant_id: int, value: str) -> ActingIdentity:
    """Return the identity for a form or URL value, or the default one for an empty value.

    Raises `NoSuchResource` if there is none, for example because it was deleted or disabled after the page was
    rendered.
    """
    if not value:
        return default_identity(tenant_id)
    if value == _ADMINISTRATOR:
        return administrator_identity(tenant_id)
    kind, _, name = value.partition(":")
    if kind == "role":
        role_id = IamRole.objects.filter(tenant_id=tenant_id, name=name).values_list("pk", flat=True).first()
        if role_id is not None:
            return ActingIdentity(PrincipalKind.ROLE, name, str(role_id))
    elif kind == "app":
        credential = _credentials(tenant_id).filter(app__name=name).first()
        if credential is not None:
            return _key_identity(credential)
    raise NoSuchResource("app or role with a usable credential", value[:128])


def signing_key(
    identity: ActingIdentity, user: AdminUser, *, region: str, key_ring: KeyRing, seconds: int, read_only: bool = False
) -> SigningKey:
    """Issue a temporary credential for the identity.

    It is valid for `seconds`, but does not outlive the identity or the user's account, role and password.
    With `read_only`, it has only the rights of a read-only viewer.
    """
    if identity.is_administrator and not (user.is_staff and user.tenant_id in (None, identity.tenant_id)):
        raise AccessDenied(f"{user.get_username()} is not an administrator of this bucket's tenant.")
    now = int(time.time())
    # Policies can test the source identity, and a member may have chosen their user name at a provider.
    name = (identity.name if user.is_member else user.get_username())[:_NAME_LIMIT]
    source = SessionSource()
    if not user.is_member:
        source = SessionSource(administrator_id=user.pk, administrator_secret_version=user.secret_version)
    claims = SessionClaims(
        access_key=new_key_id(TEMPORARY_KEY_PREFIX),
        secret_key=secrets.token_hex(20),
        kind=identity.kind,
        behind=identity.behind,
        session=Session(name, now, now + seconds, source_identity=name, source=source),
        policies=None if user.can_change_objects and not read_only else (_VIEWER_POLICY,),
        console_user=console_user_stamp(user),
        app_id=identity.app_id,
        credential_id=identity.credential_id,
        tenant_id=identity.tenant_id,
    )
    return SigningKey(claims.access_key, claims.secret_key, seal_claims(key_ring, claims), region)


def _key_identity(key: Credential) -> ActingIdentity:
    return ActingIdentity(PrincipalKind.USER, key.app.name, key.access_key, credential_id=key.pk)


def _credentials(tenant_id: int) -> QuerySet[Credential]:
    usable = Credential.objects.filter(app__tenant_id=tenant_id, enabled=True, app__enabled=True, service_account=False)
    return usable.select_related("app").order_by("app__name", "pk")
