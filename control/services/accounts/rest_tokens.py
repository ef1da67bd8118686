"""Creates, checks, lists and revokes REST tokens, and decides what a caller of the REST API may do.

Nodes before 0.5 keep one token for each user in plain text, in `authtoken_token`. Each such token gets a `RestToken`
when it is first needed, and `hash_plain_tokens` empties the old table once those nodes are gone.
"""

from __future__ import annotations

import hashlib
import secrets
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Final

from django.db import connection, transaction
from django.db.models import CharField, Exists, F, Func, OuterRef, Q, QuerySet
from django.db.models.functions import Coalesce, Concat
from django.utils import timezone
from rest_framework.authtoken.models import Token as PlainToken

from control.compiled_query import CompiledQuery
from control.models import AdminUser, Node, NodeState, RestToken, Role, TokenScope
from control.naming import validate_name
from control.services import audit
from control.services.accounts.second_factors import lock_unchanged
from control.services.origin import AuditOrigin
from dataplane.errors import AccessDenied, AlreadyExists, InvalidArgument, InvalidToken, NoSuchResource, QuotaExceeded

DEFAULT_SECONDS: Final = 90 * 86400
MAX_SECONDS: Final = 365 * 86400
MAX_NAMED: Final = 100
MAX_UNNAMED: Final = 1000
"""A program may sign in on every run. Beyond this number, the user's least recently used unnamed token is deleted."""
_KEPT_AFTER_EXPIRY: Final = timedelta(days=7)
_USE_PRECISION: Final = timedelta(minutes=1)
_ROLE_SCOPES: Final[dict[str, TokenScope]] = {
    Role.SUPER_ADMIN: TokenScope.ADMIN,
    Role.READ_ONLY_VIEWER: TokenScope.READ,
    Role.ONBOARDER: TokenScope.ONBOARD,
    Role.TENANT_ADMIN: TokenScope.ADMIN,
}


class _Digest(Func):
    """The SQL form of `_digest`. Django's SHA256 needs the extension pgcrypto."""

    template = "encode(sha256(convert_to(%(expressions)s, 'UTF8')), 'hex')"
    output_field = CharField()


@dataclass(frozen=True, slots=True)
class IssuedToken:
    """A token with its secret, to be shown once."""

    token: RestToken
    secret: str = field(repr=False)


def effective_scope(user: AdminUser, token: RestToken | None = None) -> TokenScope | None:
    """Return what both the user's current role and the token, if one is used, allow.

    A tenant admin's scope holds only within the tenant. The tokens that earlier releases gave to tenant admins allowed
    nothing and never expire, so they still allow nothing.
    """
    if not user.can_sign_in or (token is not None and token.tenant_id != user.tenant_id):
        return None
    of_role = _ROLE_SCOPES.get(user.role)
    if token is None or token.scope in (TokenScope.ADMIN, of_role):
        return of_role
    return TokenScope(token.scope) if of_role is TokenScope.ADMIN else None


def available_scopes(user: AdminUser, token: RestToken | None = None) -> list[TokenScope]:
    """Return the scopes that the caller's new tokens can have, the widest last."""
    scope = None if user.issuer else effective_scope(user, token)
    offered = TokenScope if user.tenant_id is None else (TokenScope.READ, TokenScope.ADMIN)
    return [each for each in offered if scope in (each, TokenScope.ADMIN)]


def check_eligible(user: AdminUser, token: RestToken | None = None) -> None:
    """Raise `AccessDenied` unless the caller can create any token."""
    if not available_scopes(user, token):
        roles = ", ".join(_ROLE_SCOPES)
        raise AccessDenied(f"Only local accounts with one of the roles {roles} get tokens. Use the console.")


def create(
    user: AdminUser,
    *,
    origin: AuditOrigin,
    name: str | None = None,
    scope: TokenScope | None = None,
    seconds: int | None = None,
    parent: RestToken | None = None,
) -> IssuedToken:
    """Create a token, by default with the caller's scope. `parent` is the token with which the caller asks for it.

    While older nodes remain, a request without name, scope and lifetime gets the plain token that they accept too.
    They refuse tenant admins anyway.
    """
    if name is not None:
        validate_name(name, argument="token name")
    with transaction.atomic():
        row = lock_unchanged(user)  # A concurrent revocation or password change must not miss the new token.
        if parent is not None and not _valid().filter(pk=parent.pk).exists():
            raise AccessDenied("The token of this request was revoked in the meantime.")
        granted, expires_at = _checked_scope(row, scope, parent), _expiry(seconds, parent)
        if all(each is None for each in (name, scope, seconds, parent, row.tenant_id)) and has_nodes_before_0_5():
            plain = PlainToken.objects.get_or_create(user=row)[0]
            return IssuedToken(_adopt(plain), plain.key)
        secret = secrets.token_hex(20)
        _make_room(row, name)
        token = RestToken.objects.create(
            user=row,
            **_identity(secret, name),
            scope=granted,
            tenant_id=row.tenant_id,
            account_stamp=row.token_stamp,
            parent=parent if parent and parent.expires_at else None,
            expires_at=expires_at,
        )
        if name is not None:  # The others are recorded as sign-ins, whose number is limited.
            audit.record(origin, "token.create", str(token), tenant=row.tenant_name, after=_snapshot(token))
    return IssuedToken(token, secret)


@CompiledQuery
def _with_digest(digest: str) -> QuerySet[RestToken]:
    return _valid().filter(digest=digest)


def authenticate(secret: str) -> RestToken:
    """Return the token with this secret, and note its use. Raises `InvalidToken`."""
    token = _with_digest.first(_digest(secret))
    if token is None and secret.isalnum() and (plain := _plain().filter(key=secret).first()):
        token = _adopt(plain)
    if token is None or not token.user.can_sign_in:
        raise InvalidToken("it is unknown or revoked, or its user is inactive")
    if token.is_expired:
        raise InvalidToken(f"it expired at {token.expires_at:%Y-%m-%dT%H:%M:%SZ}; create a new one")
    now = timezone.now()
    if token.last_used_at is None or abs(now - token.last_used_at) >= _USE_PRECISION:
        RestToken.objects.filter(pk=token.pk).update(last_used_at=now)
    return token


def all_tokens() -> QuerySet[RestToken]:
    """Return the tokens of all users that are not revoked, including recently expired ones."""
    _adopt_all()
    return _valid()


def managed_by(user: AdminUser, token: RestToken | None = None) -> QuerySet[RestToken]:
    """Return the tokens that a caller may list and revoke.

    A token that is narrower than its user's role reaches only itself and the tokens that it created.
    """
    scope = effective_scope(user, token)
    if scope is TokenScope.ADMIN and user.tenant_id is None:
        return all_tokens()
    if token is None or scope is effective_scope(user):
        return all_tokens().filter(user=user)
    return _valid().filter(Q(pk=token.pk) | Q(parent=token))


def find(user: AdminUser, name: str) -> RestToken:
    token = all_tokens().filter(user=user, name=name).first()
    if token is None:
        raise NoSuchResource("token", f"{user.username}/{name}")
    return token


def revoke(token: RestToken, *, origin: AuditOrigin) -> None:
    """Delete a token and those that it created. All of them stop working at once."""
    with transaction.atomic():
        AdminUser.objects.select_for_update().filter(pk=token.user_id).first()
        PlainToken.objects.alias(digest=_Digest("key")).filter(user=token.user_id, digest=token.digest).delete()
        if RestToken.objects.filter(pk=token.pk).delete()[0]:
            audit.record(origin, "token.revoke", str(token), tenant=token.user.tenant_name, before=_snapshot(token))


def describe(token: RestToken) -> dict[str, Any]:
    """Return the fields that the commands show."""
    times = audit.snapshot(token, "created_at", "expires_at", "last_used_at")
    return {"id": token.pk, "username": token.user.username, "name": token.name, "scope": str(token.scope), **times}


def delete_ended() -> None:
    """Delete the rows of tokens that expired some time ago, or that ended with a change of their account."""
    RestToken.objects.filter(expires_at__lt=timezone.now() - _KEPT_AFTER_EXPIRY).delete()
    RestToken.objects.filter(~Exists(_valid().filter(pk=OuterRef("pk")))).delete()


def has_nodes_before_0_5() -> bool:
    """Return whether a node of any region needs plain tokens and sessions. All regions share the global database."""
    return Node.objects.exclude(state=NodeState.REMOVED).filter(version__regex=r"^0\.[1-4]\.").exists()


def hash_plain_tokens() -> bool:
    """Keep only the hashes of the plain tokens, and return whether there were any.

    TRUNCATE also removes dead rows and index entries. Raises `OperationalError` if the table is in use.
    """
    if not PlainToken.objects.exists():
        return False
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("LOCK TABLE authtoken_token NOWAIT")
        for plain in _plain():
            RestToken.objects.filter(pk=_adopt(plain).pk).update(is_plain=False, account_stamp=plain.user.token_stamp)
        cursor.execute("TRUNCATE authtoken_token")
    return True


def _valid() -> QuerySet[RestToken]:
    """Return the tokens that are not revoked. The stamp is the SQL form of `AdminUser.token_stamp`."""
    stamp = _Digest(Concat("user__generation", "user__password", output_field=CharField()))
    has_plain_row = Exists(
        PlainToken.objects.alias(digest=_Digest("key")).filter(user=OuterRef("user"), digest=OuterRef("digest"))
    )
    current = Q(is_plain=False, account_stamp=stamp) | Q(has_plain_row, is_plain=True)
    return RestToken.objects.select_related("user").filter(current)


def _plain() -> QuerySet[PlainToken]:
    return PlainToken.objects.select_related("user")


def _adopt_all() -> None:
    for plain in _plain():
        _adopt(plain)


def _adopt(plain: PlainToken) -> RestToken:
    """Return the row that stands for a plain token. As before, that token follows its user's role and never expires."""
    values = _identity(plain.key, None) | {"user": plain.user, "scope": TokenScope.ADMIN, "created_at": plain.created}
    return RestToken.objects.get_or_create(digest=values.pop("digest"), defaults=values | {"is_plain": True})[0]


def _checked_scope(user: AdminUser, scope: TokenScope | None, parent: RestToken | None) -> TokenScope:
    check_eligible(user, parent)
    available = available_scopes(user, parent)
    if scope is not None and scope not in available:
        limit = "the role of its user, or the token that creates it" if parent else f"the role {user.role}"
        raise AccessDenied(f"A token with the scope {scope} would exceed {limit}. Choose {available[-1]}.")
    return scope or available[-1]


def _expiry(seconds: int | None, parent: RestToken | None) -> datetime:
    if seconds is not None and not 1 <= seconds <= MAX_SECONDS:
        raise InvalidArgument("lifetime", seconds, f"1 to {MAX_SECONDS} seconds (365 days) are allowed.")
    expires_at = timezone.now() + timedelta(seconds=seconds or DEFAULT_SECONDS)
    if parent is None or parent.expires_at is None or expires_at <= parent.expires_at:
        return expires_at
    if seconds is None:
        return parent.expires_at
    raise AccessDenied(
        f"A token cannot outlive the one that creates it, which expires at {parent.expires_at:%Y-%m-%dT%H:%M:%SZ}. "
        "Choose a shorter lifetime, or create it with the password."
    )


def _make_room(user: AdminUser, name: str | None) -> None:
    """Check or enforce the limits on a user's tokens. Ended tokens do not count, and their names are free."""
    live = _valid().filter(user=user).exclude(expires_at__lte=timezone.now())
    if name is None:
        unnamed = live.filter(is_named=False, expires_at__isnull=False)
        surplus = unnamed.order_by(Coalesce(F("last_used_at"), F("created_at")).desc())[MAX_UNNAMED - 1 :]
        user.rest_tokens.filter(pk__in=surplus.values("pk")).delete()
    elif live.filter(name=name).exists():
        raise AlreadyExists("token", f"{user.username}/{name}")
    elif live.filter(is_named=True).count() >= MAX_NAMED:
        raise QuotaExceeded("The number of named tokens of a user", MAX_NAMED)
    else:
        user.rest_tokens.filter(name=name).delete()


def _identity(secret: str, name: str | None) -> dict[str, Any]:
    digest = _digest(secret)
    return {"digest": digest, "name": name or f"unnamed-{digest[:12]}", "is_named": name is not None}


def _digest(secret: str) -> str:
    """A fast hash without salt is enough for 160 random bits."""
    return hashlib.sha256(secret.encode()).hexdigest()


def _snapshot(token: RestToken) -> dict[str, Any]:
    return {"scope": token.scope, "expires_at": token.expires_at and token.expires_at.isoformat()}
