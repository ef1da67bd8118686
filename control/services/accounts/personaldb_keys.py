"""Rotates and revokes the keys that sign PersonalDB entries."""

from __future__ import annotations

from django.db import transaction
from django.db.models.functions import Now

from control.services import audit
from control.services.origin import AuditOrigin
from dataplane.crypto.keys import KeyRing
from dataplane.errors import NoSuchResource
from dataplane.metadata.models import PersonalDbKeyRow
from dataplane.personaldb.signing import new_key


def rotate(*, key_ring: KeyRing, origin: AuditOrigin) -> PersonalDbKeyRow:
    """Create a new signing key. Entries signed by older keys remain valid."""
    new = new_key(key_ring)
    with transaction.atomic():
        row = PersonalDbKeyRow.objects.create(
            name=new.name, public_key=new.public_key, server_key_id=new.server_key_id, sealed_key=new.sealed_key
        )
        audit.record(origin, "personaldb_key.create", new.name)
    row.refresh_from_db()
    return row


def revoke(name: str, *, key_ring: KeyRing, origin: AuditOrigin) -> PersonalDbKeyRow:
    """Revoke a compromised key. Another key takes over within seconds, and vouches for what this one has signed."""
    with transaction.atomic(), transaction.atomic(using="regional"):
        row = PersonalDbKeyRow.objects.select_for_update().filter(name=name).first()
        if row is None:
            raise NoSuchResource("PersonalDB key", name)
        if row.revoked is None:
            if not PersonalDbKeyRow.objects.filter(revoked=None).exclude(pk=row.pk).exists():
                rotate(key_ring=key_ring, origin=origin)
            PersonalDbKeyRow.objects.filter(pk=row.pk).update(revoked=Now())
            audit.record(origin, "personaldb_key.revoke", name)
    row.refresh_from_db()
    return row
