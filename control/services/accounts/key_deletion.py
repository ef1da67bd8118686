"""Deletes a named encryption key once nothing needs it.

Only a region's own nodes can search its objects. So each region that has buckets of the tenant releases the key
separately: it closes the key to new objects, and finds no object under it. The last release deletes the key.
"""

from __future__ import annotations

from collections.abc import Iterator
from xml.etree import ElementTree

from django.db import transaction
from django.db.models import Q

from control.models import Bucket, BucketDocument, BucketStandby, EncryptionKey, Region
from control.naming import first_names
from control.services.accounts import encryption_keys
from control.services.origin import AuditOrigin
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.seals import NamedKey, key_reference
from dataplane.errors import Conflict
from dataplane.metadata.buckets import closed_keys
from dataplane.metadata.models import BucketStateRow, ClosedKeyRow


def delete(key: EncryptionKey, *, region: str, origin: AuditOrigin) -> None:
    """Release a disabled key in this node's `region`, and delete it. Raises `Conflict` if it remains."""
    key_id = str(key.pk)
    with transaction.atomic():
        _require_no_default(key)
        _require_disabled(key)
        closed_at = closed_keys.close(key_id)
    # The search reads all of the tenant's versions, so the key's row is not locked meanwhile.
    try:
        _require_unused(key, region)
    except Conflict:
        closed_keys.reopen(key_id)
        raise
    with transaction.atomic():
        row = _require_disabled(key)
        if closed_keys.closed_since(key_id) != closed_at:
            raise Conflict(f"The encryption key {str(key)!r} was used while it was being deleted. Try again.")
        row.released_in = sorted({*(row.released_in or ()), region})
        with_standbys = BucketStandby.objects.filter(bucket__tenant_id=key.tenant_id).values("region_id")
        is_user = Q(buckets__tenant_id=key.tenant_id) | Q(pk__in=with_standbys)
        regions = Region.objects.filter(is_user | Q(has_unclaimed_buckets=True))
        waiting = sorted(set(regions.values_list("name", flat=True).distinct()).difference(row.released_in))
        if not waiting:
            encryption_keys.remove(row, origin=origin)
            return
        row.save(update_fields=["released_in"])
    raise Conflict(
        f"No object in {region} needs the encryption key {str(key)!r}, but its tenant may also have buckets in "
        f"{', '.join(waiting)}. Delete the key through a node of each of those regions too. It stays until then."
    )


def check_deletable(key: EncryptionKey, *, region: str) -> None:
    """Raise the `Conflict` for which `delete` would not release the key in this region. Nothing is changed."""
    _require_no_default(key)
    with transaction.atomic():
        _require_disabled(key)
    _require_unused(key, region)


def buckets_with_default(key: EncryptionKey) -> Iterator[str]:
    """Yield the names of the buckets whose default encryption names the key."""
    documents = BucketDocument.objects.filter(bucket__tenant=key.tenant, kind=DocumentKind.ENCRYPTION.value)
    for bucket, text in documents.order_by("bucket__name").values_list("bucket__name", "text"):
        given = ElementTree.fromstring(text).findtext(".//{*}KMSMasterKeyID")  # noqa: S314 - the gateway wrote it
        if given and key_reference(given, key.tenant.name) in (str(key.pk), key.name):
            yield bucket


def disabling_warning(key: EncryptionKey) -> str:
    """Name the buckets whose uploads fail while the key is disabled. Return an empty string if there are none."""
    names = first_names(buckets_with_default(key))
    return names and f"The key is the default of these buckets, whose uploads fail while it is disabled: {names}."


def reopen_if_enabled(key: NamedKey) -> None:
    """Let this region write under a key again that was enabled after an unfinished deletion, in any region."""
    enabled_again = EncryptionKey.objects.filter(pk=key.id, enabled=True, released_in__isnull=False)
    if enabled_again.exists() and closed_keys.closed_since(key.id):
        _reopen([key.id])


def reopen_restored() -> None:
    """Let this region write under the deleted keys that an older copy of the global database has brought back."""
    _reopen(list(ClosedKeyRow.objects.values_list("pk", flat=True)))


def _reopen(key_ids: list[str]) -> None:
    with transaction.atomic():
        for row in EncryptionKey.objects.filter(pk__in=key_ids, enabled=True).order_by("pk").select_for_update():
            if row.released_in:  # A node of 0.4.0 has enabled the key, and left the releases in place.
                EncryptionKey.objects.filter(pk=row.pk).update(released_in=[])
            closed_keys.reopen(str(row.pk))


def _label_buckets(tenant_id: int, region: str) -> dict[int, str]:
    """Describe the region's buckets that may be the tenant's by ID, including those that the global database lacks."""
    states = BucketStateRow.objects.filter(Q(tenant_id=tenant_id) | Q(tenant_id=None), deleted=False)
    known = Bucket.objects.filter(Q(region__name=region) | Q(standby__region__name=region), tenant_id=tenant_id)
    return {pk: f"the unclaimed bucket {name or str(pk)!r}" for pk, name in states.values_list("pk", "name")} | {
        pk: f"the bucket {name!r}" for pk, name in known.values_list("pk", "name")
    }


def _require_unused(key: EncryptionKey, region: str) -> None:
    labels = _label_buckets(key.tenant_id, region)
    if user := closed_keys.find_user(str(key.pk), labels.keys()):
        raise Conflict(
            f"The encryption key {str(key)!r} is needed by {'an unfinished upload' if user.is_upload else 'a version'} "
            f"of {user.key!r} in {labels[user.bucket_id]}. Delete all versions and abort all uploads that "
            "are encrypted with it, or leave it disabled."
        )


def _require_disabled(key: EncryptionKey) -> EncryptionKey:
    row = encryption_keys.lock(key)
    if row.enabled:
        raise Conflict(f"The encryption key {str(row)!r} is enabled; disable it first, and check that no client fails.")
    return row


def _require_no_default(key: EncryptionKey) -> None:
    if bucket := next(buckets_with_default(key), None):
        raise Conflict(
            f"The encryption key {str(key)!r} is the default of the bucket {bucket!r}. Change that bucket's "
            "default encryption first."
        )
