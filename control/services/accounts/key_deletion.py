"""Deletes a named encryption key once nothing needs it.

Only a region's own nodes can search its objects. So each region that has buckets of the tenant releases the key
separately: it closes the key to new objects, and finds no object under it. The last release deletes the key.
"""

from __future__ import annotations

from xml.etree import ElementTree

from django.db import transaction

from control.models import Bucket, BucketDocument, EncryptionKey
from control.services.accounts import encryption_keys
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.seals import NamedKey, key_reference
from dataplane.errors import Conflict
from dataplane.metadata.buckets import closed_keys


def delete(key: EncryptionKey, *, region: str, origin: AuditOrigin) -> None:
    """Release a disabled key in this node's `region`, and delete it. Raises `Conflict` if it remains."""
    key_id, buckets = str(key.pk), Bucket.objects.filter(tenant_id=key.tenant_id)
    with transaction.atomic():
        _require_no_default(_require_disabled(key))
        closed_at = closed_keys.close(key_id)
    # The search reads all of the tenant's versions, so the key's row is not locked meanwhile.
    names = dict(buckets.filter(region__name=region).values_list("pk", "name"))
    if user := closed_keys.find_user(key_id, names.keys()):
        closed_keys.reopen(key_id)
        raise Conflict(
            f"The encryption key {str(key)!r} is needed by {'an unfinished upload' if user.is_upload else 'a version'} "
            f"of {user.key!r} in the bucket {names[user.bucket_id]!r}. Delete all versions and abort all uploads that "
            "are encrypted with it, or leave it disabled."
        )
    with transaction.atomic():
        row = _require_disabled(key)
        if closed_keys.closed_since(key_id) != closed_at:
            raise Conflict(f"The encryption key {str(key)!r} was used while it was being deleted. Try again.")
        row.released_in = sorted({*(row.released_in or ()), region})
        waiting = sorted(set(buckets.values_list("region__name", flat=True)).difference(row.released_in))
        if not waiting:
            encryption_keys.remove(row, origin=origin)
            return
        row.save(update_fields=["released_in"])
    raise Conflict(
        f"No object in {region} needs the encryption key {str(key)!r}, but its tenant also has buckets in "
        f"{', '.join(waiting)}. Delete the key through a node of each of those regions too. It stays until then."
    )


def reopen_if_enabled(key: NamedKey) -> None:
    """Let this region write under a key again that was enabled after an unfinished deletion, in any region."""
    enabled_again = EncryptionKey.objects.filter(pk=key.id, enabled=True, released_in__isnull=False)
    if enabled_again.exists() and closed_keys.closed_since(key.id):
        with transaction.atomic():
            if enabled_again.select_for_update().first():
                closed_keys.reopen(key.id)


def _require_disabled(key: EncryptionKey) -> EncryptionKey:
    row = encryption_keys.lock(key)
    if row.enabled:
        raise Conflict(f"The encryption key {str(row)!r} is enabled; disable it first, and check that no client fails.")
    return row


def _require_no_default(key: EncryptionKey) -> None:
    documents = BucketDocument.objects.filter(bucket__tenant=key.tenant, kind=DocumentKind.ENCRYPTION.value)
    for bucket, text in documents.values_list("bucket__name", "text").iterator():
        given = ElementTree.fromstring(text).findtext(".//{*}KMSMasterKeyID")  # noqa: S314 - the gateway wrote it
        if given and key_reference(given, key.tenant.name) in (str(key.pk), key.name):
            raise Conflict(
                f"The encryption key {str(key)!r} is the default of the bucket {bucket!r}. Change that bucket's "
                "default encryption first."
            )
