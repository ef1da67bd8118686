"""Applies the rules of the destination bucket to the versions that are about to be restored into it.

A restore copies encrypted bytes and keeps version ids, so it cannot go through PutObject. Where PutObject would encrypt
or lock an object differently, the restore is refused, because neither choice can be undone.
"""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from anvil_durability.backup.bucket.objects import VERSIONS, BucketRestoreReport, exclude_versions
from anvil_durability.backup.bucket.rows import SavedBucket
from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.targets.base import BackupFailed
from control.models import Bucket, EncryptionKey
from control.services.buckets import bucket_documents
from dataplane.access.acl import Ownership, is_public, read_acl, without_public, write_acl
from dataplane.access.rules import NO_BLOCK, PublicAccessBlock, read_public_access
from dataplane.contracts.buckets import DocumentKind, Versioning
from dataplane.contracts.seals import SealKind
from dataplane.metadata.models import BucketStateRow
from s3gateway.http.errors import S3Error
from s3gateway.routing.addressing import check_key
from s3gateway.shapes.default_encryption import SSE_S3_DEFAULT, DefaultEncryption, read_default_encryption

_INVALID_KEY: Final = "its key is reserved or invalid"
_DEFAULT_LOCK: Final = ("default_lock_mode", "default_lock_days", "default_lock_years")
_OVERRIDE: Final = "To restore them as they were, add --ignore-new-defaults."


@dataclass(frozen=True, slots=True)
class _Conflict:
    condition: str
    """SQL that selects the versions which the bucket does not accept."""
    reason: str


class BucketRules:
    """The destination bucket's restrictions on restored versions.

    The constructor reads the bucket's settings through Django. The methods operate on the temporary tables.
    """

    def __init__(self, saved: SavedBucket, bucket: Bucket, *, ignore_new_defaults: bool) -> None:
        state = BucketStateRow.objects.get(bucket_id=bucket.pk)
        self._name = bucket.name
        self._has_old_number = bucket.pk == saved.id
        self._conflicts = list(_structural_conflicts(state))
        if not ignore_new_defaults:
            self._conflicts += _default_conflicts(
                saved, state, bucket_documents.get(bucket.pk, DocumentKind.ENCRYPTION)
            )
        # Grants that had no effect in the saved bucket must not take effect in another one.
        is_other = not saved.is_same_as(bucket)
        self._owner = bucket.tenant.name
        self._drops_acls = is_other and saved.document(DocumentKind.OWNERSHIP) == Ownership.ENFORCED
        self._why_not_public = ""
        if _block(bucket_documents.get(bucket.pk, DocumentKind.PUBLIC_ACCESS_BLOCK)).block_public_acls:
            self._why_not_public = "the bucket blocks public ACLs"
        elif is_other and _block(saved.document(DocumentKind.PUBLIC_ACCESS_BLOCK)).ignore_public_acls:
            self._why_not_public = "the bucket in the backup ignored public ACLs"
        self._key_ids = [
            str(key) for key in EncryptionKey.objects.filter(tenant=bucket.tenant).values_list("pk", flat=True)
        ]

    def apply_to_all(self, connection: Connection, report: BucketRestoreReport) -> None:
        """Exclude versions that would be unreadable in this bucket.

        Raise `BackupFailed` if any remaining version conflicts with the bucket's settings.
        """
        exclude_versions(connection, "key = ''", {}, _INVALID_KEY, report)
        if not self._has_old_number:
            exclude_versions(
                connection, "seal IS NOT NULL", {}, "SSE-C and SSE-KMS bind it to the original bucket", report
            )
        lost_key = "regexp_replace(seal ->> 'holder', '.*/', '') <> ALL (%(ids)s::text[]) AND seal ? 'holder'"
        exclude_versions(connection, lost_key, {"ids": self._key_ids}, "its SSE-KMS key has been deleted", report)
        for conflict in self._conflicts:
            query = f"SELECT count(*), min(key) FROM {VERSIONS} WHERE {conflict.condition}"
            [(count, key)] = connection.execute(query).fetchall()
            if count:
                raise BackupFailed(
                    f"Nothing was restored into {self._name!r}. {count:,} of the versions, such as {key!r}, "
                    f"{conflict.reason}"
                )
        if self._drops_acls:
            query = f"""
                UPDATE {VERSIONS} SET acl = NULL, owner = NULL WHERE acl IS NOT NULL OR owner <> %s
                RETURNING key, version_id
                """
            for key, version_id in connection.cursor().stream(query, [self._owner]):
                report.record_acl_change(
                    key, version_id, "its ACL and owner: the bucket in the backup had ACLs disabled"
                )
            connection.commit()

    def apply_to_keys(self, connection: Connection, keys: Sequence[str], report: BucketRestoreReport) -> None:
        """Leave out invalid keys, and remove the public grants that are blocked or had no effect."""
        if invalid := [key for key in keys if not _is_valid(key)]:
            exclude_versions(connection, "key = ANY (%(keys)s)", {"keys": invalid}, _INVALID_KEY, report)
        if self._why_not_public:
            query = f"SELECT id, key, version_id, acl FROM {VERSIONS} WHERE key = ANY (%s) AND acl IS NOT NULL"
            for row_id, key, version_id, text in connection.execute(query, [list(keys)]).fetchall():
                if is_public(acl := read_acl(text, "")):
                    kept = write_acl(without_public(acl), "")
                    connection.execute(f"UPDATE {VERSIONS} SET acl = %s WHERE id = %s", [kept, row_id])
                    report.record_acl_change(key, version_id, f"its public grants: {self._why_not_public}")
        connection.commit()


def _block(document: str | None) -> PublicAccessBlock:
    return NO_BLOCK if document is None else read_public_access(document)


def _is_valid(key: str) -> bool:
    try:
        check_key(key)
    except S3Error:
        return False
    return True


def _structural_conflicts(state: BucketStateRow) -> Iterator[_Conflict]:
    if state.versioning == Versioning.UNVERSIONED:
        yield _Conflict("version_id <> '' OR delete_marker", "need versioning. Enable it for the bucket.")
    if not state.object_lock:
        yield _Conflict("legal_hold OR retain_until > now()", "are locked. Enable object lock for the bucket.")


def _default_conflicts(saved: SavedBucket, state: BucketStateRow, encryption: str | None) -> Iterator[_Conflict]:
    """Yield a conflict for each encryption or retention default that is new since the backup.

    Unchanged defaults are ignored, because the versions already coexisted with them.
    """
    now, then = _encryption(encryption), _encryption(saved.document(DocumentKind.ENCRYPTION))
    if now.algorithm != SSE_S3_DEFAULT.algorithm and (now.algorithm, now.key) != (then.algorithm, then.key):
        reason = f"are not encrypted with {now.algorithm}, which is the bucket's default now. {_OVERRIDE}"
        yield _Conflict("seal IS NULL AND NOT delete_marker", reason)
    if now.refuses_customer_keys and not then.refuses_customer_keys:
        reason = f"are encrypted with SSE-C, which the bucket blocks now. {_OVERRIDE}"
        yield _Conflict(f"seal ->> 'kind' = '{SealKind.CUSTOMER}'", reason)
    is_new = any(str(getattr(state, column) or "") != (saved.state[column] or "") for column in _DEFAULT_LOCK)
    if state.default_lock_mode and is_new:
        reason = f"have no retention, but the bucket has a default of {state.default_lock_mode} now. {_OVERRIDE}"
        yield _Conflict("retain_until IS NULL AND NOT delete_marker", reason)


def _encryption(document: str | None) -> DefaultEncryption:
    return SSE_S3_DEFAULT if document is None else read_default_encryption(document)
