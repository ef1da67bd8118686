"""Gives and removes access to a bucket or folder. Changes reach all workers within a second.

An entry adds grants to an app's principal, so the usual access decision applies, including every Deny.
"""

from __future__ import annotations

import enum
import hashlib
import re
import secrets
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any, Final

from django.db import transaction
from django.db.models import QuerySet
from django.urls import get_script_prefix
from django.utils import timezone

from control.models import AccessLevel, AdminUser, Bucket, BucketAccess, BucketPhase, Role, Tenant
from control.services import audit
from control.services.accounts import admin_users
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.lookup import get_app
from control.services.origin import AuditOrigin
from dataplane.errors import AccessDenied, InvalidArgument, NoSuchBucket, NoSuchResource, QuotaExceeded

ENTRIES_PER_RECIPIENT_LIMIT: Final = 250
INVITATION_LIFETIME: Final = timedelta(days=7)
INVITATION_PATH: Final = "/admin/control/bucket/invitation/"
_MAX_FOLDER_BYTES: Final = 1_024
_MAX_GROUP: Final = 512
_MAX_NAME: Final = 150
_CONTROL_CHARACTERS: Final = re.compile(r"[\x00-\x1f\ud800-\udfff]")


class RecipientKind(enum.StrEnum):
    USER = "user"
    NEW_USER = "new-user"
    APP = "app"
    GROUP = "group"
    INVITATION = "invitation"


@dataclass(frozen=True, slots=True)
class GivenAccess:
    """An entry with the secret that was generated for it, if any. The secret cannot be retrieved later."""

    entry: BucketAccess
    password: str = field(default="", repr=False)
    invitation_path: str = field(default="", repr=False)
    """The invitation link, without the console's origin and prefix."""

    @property
    def invitation_location(self) -> str:
        """The invitation's path on the console's host, which a proxy may serve below a prefix."""
        return get_script_prefix() + self.invitation_path.removeprefix("/")


def give(
    bucket: Bucket, kind: RecipientKind, name: str, *, folder: str = "", level: AccessLevel, origin: AuditOrigin
) -> GivenAccess:
    """Give access, or change the level of the recipient's entry for the folder. An invitation gets a new link."""
    folder, password, path = normalize_folder(folder), "", ""
    _validate_name(kind, name)
    with transaction.atomic():
        _lock(bucket)
        if kind is RecipientKind.NEW_USER:
            password = secrets.token_urlsafe(18)
            user = admin_users.create(name, password=password, role=Role.MEMBER, tenant=bucket.tenant, origin=origin)
            AdminUser.objects.filter(pk=user.pk).update(must_change_password=True)
            name = user.username
        changes: dict[str, Any] = {"level": level.value}
        if kind is RecipientKind.INVITATION:
            token = secrets.token_urlsafe(32)
            path = f"{INVITATION_PATH}?token={token}"
            changes |= {"invitation_hash": _hash(token), "invitation_expires_at": timezone.now() + INVITATION_LIFETIME}
        entry = _save(bucket, folder, _recipient_fields(bucket.tenant, kind, name), changes, origin)
    return GivenAccess(entry, password, path)


def find(bucket: Bucket, kind: RecipientKind, name: str, *, folder: str = "") -> BucketAccess:
    """Return the recipient's entry for exactly this folder. Raises `NoSuchResource`."""
    folder = normalize_folder(folder)
    _validate_name(kind, name)
    entry = entries().filter(bucket=bucket, folder=folder, **_recipient_fields(bucket.tenant, kind, name)).first()
    if entry is None:
        raise NoSuchResource(f"access entry of the {kind} {name!r} for", f"{bucket.name}/{folder}")
    return entry


def remove(entry: BucketAccess, *, origin: AuditOrigin) -> None:
    with transaction.atomic():
        _lock(entry.bucket)
        if not BucketAccess.objects.filter(pk=entry.pk).delete()[0]:
            raise NoSuchResource("access entry", str(entry.pk))
        _announce(origin, "access.remove", entry, before=_snapshot(entry))


def get_invitation(token: str, user: AdminUser) -> BucketAccess:
    """Return the open invitation that the user can accept. Raises `AccessDenied` with the reason otherwise."""
    if not user.is_member or user.credential_id:
        raise AccessDenied("Only a person with the role Member can accept an invitation. Sign in as that person.")
    valid = entries().filter(bucket__tenant=user.tenant, invitation_expires_at__gt=timezone.now())
    entry = valid.filter(invitation_hash=_hash(token)).first()
    if entry is None:
        raise AccessDenied(
            "This invitation was used or withdrawn, has expired, or is for another tenant. Ask for a new one."
        )
    return entry


def accept_invitation(token: str, user: AdminUser, *, origin: AuditOrigin) -> BucketAccess:
    """Replace an invitation with an entry for the user. It never reduces the access that the user already has."""
    with transaction.atomic():
        _lock(get_invitation(token, user).bucket)
        invitation = get_invitation(token, user)  # Another request may have used it before the lock was taken.
        bucket, folder = invitation.bucket, invitation.folder
        _announce(origin, "access.accept_invitation", invitation, before=_snapshot(invitation))
        invitation.delete()
        writable = bucket.access_entries.filter(app=user.app, folder=folder, level=AccessLevel.READ_WRITE).first()
        return writable or _save(bucket, folder, {"app": user.app}, {"level": invitation.level}, origin)


def entries() -> QuerySet[BucketAccess]:
    """Return all entries, with the related rows that `describe` reads."""
    return BucketAccess.objects.select_related("bucket__tenant", "app").prefetch_related("app__console_users")


def people_of(tenant: Tenant) -> QuerySet[AdminUser]:
    """Return the tenant's members, without the accounts of access keys."""
    return AdminUser.objects.filter(role=Role.MEMBER, tenant=tenant, credential=None, app__isnull=False)


def describe(entry: BucketAccess) -> dict[str, Any]:
    """Return an entry as the console, the commands and the REST API show it."""
    return {
        "id": entry.pk,
        "bucket": entry.bucket.name,
        "folder": entry.folder,
        **_snapshot(entry),
        "expires_at": entry.invitation_expires_at,
        "created_at": entry.created_at,
    }


def normalize_folder(text: str) -> str:
    """Return the folder with a trailing slash, so that `team` does not cover `team-secrets/`."""
    folder = text if not text or text.endswith("/") else f"{text}/"
    if _CONTROL_CHARACTERS.search(folder) or len(folder.encode()) > _MAX_FOLDER_BYTES:
        reason = f"at most {_MAX_FOLDER_BYTES} bytes without control characters are allowed."
    elif "*" in folder:
        reason = "wildcards are not supported. A folder such as reports/2026/ includes everything below it."
    elif folder.startswith(("/", "./", "s3://", "arn:")):
        reason = "write the path within the bucket, such as reports/2026/, or nothing for the whole bucket."
    else:
        return folder
    raise InvalidArgument("folder", text[:100], reason)


def _validate_name(kind: RecipientKind, name: str) -> None:
    limit = _MAX_GROUP if kind is RecipientKind.GROUP else _MAX_NAME
    if not name.strip() or len(name) > limit or _CONTROL_CHARACTERS.search(name):
        raise InvalidArgument("name", name[:100], f"1 to {limit} characters without control characters are allowed.")


def _recipient_fields(tenant: Tenant, kind: RecipientKind, name: str) -> dict[str, Any]:
    if kind is RecipientKind.GROUP:
        return {"provider_group": name}
    if kind is RecipientKind.INVITATION:
        return {"invitee": name}
    if kind is RecipientKind.APP:
        return {"app": get_app(name, tenant_name=tenant.name)}
    person = people_of(tenant).filter(username=name).first()
    if person is None:
        advice = "Create a new user, or invite a person who has not yet signed in through the provider."
        raise InvalidArgument("user", name, f"the tenant {tenant.name} has no such member. {advice}")
    return {"app": person.app}


def _save(
    bucket: Bucket, folder: str, recipient: dict[str, Any], changes: dict[str, Any], origin: AuditOrigin
) -> BucketAccess:
    own = BucketAccess.objects.filter(bucket__tenant=bucket.tenant, **recipient)
    before = own.filter(bucket=bucket, folder=folder).first()
    if before is None and own.count() >= ENTRIES_PER_RECIPIENT_LIMIT:
        raise QuotaExceeded("The number of access entries of a recipient", ENTRIES_PER_RECIPIENT_LIMIT)
    if before is not None and audit.snapshot(before, *changes) == changes:
        return before
    entry, _ = BucketAccess.objects.update_or_create(bucket=bucket, folder=folder, **recipient, defaults=changes)
    _announce(origin, "access.give", entry, before=_snapshot(before) if before else None, after=_snapshot(entry))
    return entry


def _lock(bucket: Bucket) -> None:
    """Serialize the changes to a bucket's entries with each other and with its deletion."""
    rows = Bucket.objects.select_for_update(no_key=True).exclude(state=BucketPhase.CREATING)
    if rows.filter(pk=bucket.pk).first() is None:
        raise NoSuchBucket(bucket.name)


def _snapshot(entry: BucketAccess) -> dict[str, Any]:
    if entry.app is not None:
        people = [user for user in entry.app.console_users.all() if user.is_member and not user.credential_id]
        kind, name = (RecipientKind.USER, people[0].username) if people else (RecipientKind.APP, entry.app.name)
    elif entry.provider_group:
        kind, name = RecipientKind.GROUP, entry.provider_group
    else:
        kind, name = RecipientKind.INVITATION, entry.invitee
    return {"recipient_type": kind.value, "recipient": name, "access": entry.level}


def _announce(origin: AuditOrigin, action: str, entry: BucketAccess, **states: dict[str, Any] | None) -> None:
    """Audit a change and invalidate the cached principals that it affects."""
    bucket = entry.bucket
    audit.record(origin, action, f"{bucket.name}/{entry.folder}", tenant=bucket.tenant.name, **states)
    if entry.app_id is not None:
        publish_invalidation(InvalidationKind.APP, entry.app_id)
    elif entry.provider_group:
        publish_invalidation(InvalidationKind.TENANT, bucket.tenant_id)


def _hash(token: str) -> str:
    return hashlib.sha256(token.encode(errors="replace")).hexdigest()
