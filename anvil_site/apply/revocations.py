"""Keeps a file from undoing a revocation, by setting a revoked secret or by enabling what somebody has disabled."""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

from django.db.models import Q

from anvil_site.apply.source import Entry
from control.deployment import get_deployment
from control.models import App, Credential, DisabledBy, RevokedSecret, Successor, Tenant, Webhook
from control.services import audit
from control.services.accounts import credentials, revoked_secrets
from control.services.accounts.revoked_secrets import SecretHolder
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import EncryptionKeyMissing

Identity = Tenant | App | Credential | Webhook
_SUSPECTED: Final = 0
"""The `audit_entry_id` of a secret that was refused because it may be the one of a revocation without a fingerprint."""


@dataclass(slots=True)
class _UnknownRevocations:
    """The revocations of one key or webhook that left no fingerprint, as those of versions up to 0.3.0."""

    successor: str
    entry_ids: list[int] = field(default_factory=list)

    @property
    def is_set_by_file(self) -> bool:
        return self.successor == Successor.FILE


class SecretGuard:
    """Checks the secrets of one run.

    After a revocation that left no fingerprint, any secret may be the revoked one. All are refused and remembered
    until a file has the secret that an administrator has set.
    """

    def __init__(self) -> None:
        self._suspected: dict[SecretHolder, str] = {}

    def check_new(self, entry: Entry, holder: SecretHolder, secret: str) -> str:
        """Raise `StateConflict` if the holder must not get this secret. Otherwise return a warning or ""."""
        revocations, label = revoked_secrets.find(secret), _label(holder.subject)
        own = revocations.filter(_binding_revocations(holder)).order_by("audit_entry_id").last()
        if unknown := self._unknown.get(holder.subject):
            if not unknown.is_set_by_file:
                if own is None:
                    self._suspected[holder] = secret
                raise entry.conflict(
                    f"A secret of {label} was revoked{_occasion(unknown.entry_ids[-1])} without a record of which, so "
                    "it may be this one. Set a new secret with `anvil admin` and put it in the file, or change both "
                    "the name and the secret."
                )
            revoked_secrets.attribute(holder, unknown.entry_ids, None)
        if own:
            verb = "may have been" if own.audit_entry_id == _SUSPECTED else "was"
            raise entry.conflict(
                f"This secret {verb} revoked for {_label(own.subject)}{_occasion(own.audit_entry_id)}, and is never "
                f"set again. Give {label} a new secret, or take it out of the file."
            )
        other = revocations.exclude(audit_entry_id=_SUSPECTED).first()
        return f"The same secret was revoked for {_label(other.subject)}. Choose a new one." if other else ""

    def check_disabled(self, entry: Entry, app: App, access_key: str, secret: str) -> str:
        """Raise `StateConflict` for the secret of a disabled key or app. Return a warning if it is another tenant's."""
        own = _keys_by_secret(Q(app=app, enabled=False))[secret]  # This run may have disabled them.
        keys = own + [key for key in self._disabled[secret] if key.app_id != app.pk]
        if not keys:
            return ""
        key = min(keys, key=lambda each: each.app.tenant_id != app.tenant_id)
        holder = f"app {str(key.app)!r}" if key.enabled else f"key {key.access_key!r}"
        message = f"This is the secret of the disabled {holder}. Give {access_key!r} a new secret."
        if key.app.tenant_id == app.tenant_id:
            raise entry.conflict(message)
        return message

    def check_present(self, entry: Entry, holder: SecretHolder, secret: str) -> str:
        """Raise `StateConflict` if the holder's present secret was revoked. Return a warning if it may have been."""
        own = RevokedSecret.objects.none()
        if holder.subject in self._recorded:
            own = revoked_secrets.find(secret).filter(subject=holder.subject)
        if revoked := own.exclude(audit_entry_id=_SUSPECTED).first():
            raise entry.conflict(
                f"This secret was revoked for {_label(holder.subject)}{_occasion(revoked.audit_entry_id)}, but has "
                "been set again, possibly by a node of an earlier version. Change the secret."
            )
        if (unknown := self._unknown.get(holder.subject)) is None:
            return ""
        if not unknown.is_set_by_file:
            own.delete()
            revoked_secrets.attribute(holder, unknown.entry_ids, None)
            if unknown.successor == Successor.NOBODY or holder.subject in self._recorded:
                return ""
        return (
            f"A secret of {_label(holder.subject)} was revoked{_occasion(unknown.entry_ids[0])}, and an earlier "
            "version of Anvil may have set it again from a file. Change the secret."
        )

    def save_suspected(self) -> None:
        """Remember the refused secrets, even after a failed run."""
        for holder, secret in self._suspected.items():
            revoked_secrets.attribute(holder, [_SUSPECTED], secret)

    @cached_property
    def _disabled(self) -> defaultdict[str, list[Credential]]:
        """The keys that were disabled before this run set its first secret. A locked root user is not revoked."""
        found = _keys_by_secret(Q(enabled=False) | Q(app__enabled=False))
        for keys in found.values():
            keys[:] = [key for key in keys if not credentials.is_locked(key)]
        return found

    @cached_property
    def _recorded(self) -> set[str]:
        """The subjects that have a fingerprint. The secrets of the others need not be hashed."""
        return set(RevokedSecret.objects.exclude(fingerprint="").values_list("subject", flat=True).distinct())

    @cached_property
    def _unknown(self) -> dict[str, _UnknownRevocations]:
        found: dict[str, _UnknownRevocations] = {}
        for row in revoked_secrets.unidentified():
            found.setdefault(row.subject, _UnknownRevocations(row.successor)).entry_ids.append(row.audit_entry_id)
        return found


def _binding_revocations(holder: SecretHolder) -> Q:
    """Select the holder's revocations. A key also obeys those of its tenant, because a file can rename its app."""
    own = Q(subject=holder.subject) | Q(owner=holder.owner)
    if not holder.subject.startswith("key:"):
        return own
    tenant = holder.owner.partition("/")[0]
    return own | (Q(subject__startswith="key:", owner__startswith=f"{tenant}/") & ~Q(audit_entry_id=_SUSPECTED))


def _keys_by_secret(condition: Q) -> defaultdict[str, list[Credential]]:
    found = defaultdict(list)
    for key in Credential.objects.filter(condition).select_related("app__tenant"):
        with suppress(EncryptionKeyMissing, DecryptionError):  # An unreadable key must not block all new ones.
            found[credentials.decrypt_secret(key, key_ring=get_deployment().key_ring)].append(key)
    return found


def _label(subject: str) -> str:
    kind, _, name = subject.partition(":")
    return f"the {kind} {name!r}"


def _occasion(entry_id: int) -> str:
    return audit.occasion(pk=entry_id)


def record_deactivation(row: Identity, cause: DisabledBy = DisabledBy.FILE) -> None:
    """Note that a file wants the row disabled, as it is now."""
    type(row).objects.filter(pk=row.pk, enabled=False).exclude(disabled_by=DisabledBy.ROOT_LOCK).update(
        disabled_by=cause
    )


def is_pruned(row: Identity) -> bool:
    return not row.enabled and row.disabled_by == DisabledBy.PRUNING


def require_disabled_by_file(setting: Entry, row: Identity) -> None:
    """Raise `StateConflict` unless a file has disabled the row, or has since said that it is disabled."""
    if isinstance(row, Credential) and credentials.is_locked(row):
        raise setting.conflict(
            f"{str(row)!r} is locked out by root_access=off, and a file does not undo that. Take `enabled` out, or "
            "start with MINIO_API_ROOT_ACCESS=on."
        )
    is_personal = isinstance(row, App) and row.console_users.filter(credential=None, is_active=False).exists()
    if not is_personal and row.disabled_by in (DisabledBy.FILE, DisabledBy.PRUNING):
        return
    kind, target = row._meta.model_name, f"{row.app}/{row}" if isinstance(row, Credential) else str(row)
    occasion = audit.occasion(action=f"{kind}.update", target=target, before__enabled=True, after__enabled=False)
    raise setting.conflict(
        f"{str(row)!r} was disabled{occasion}, and a file does not undo that. Write `enabled: false`, or run "
        f"`anvil admin {kind}s enable`."
    )
