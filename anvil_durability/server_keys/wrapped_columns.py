"""Lists every column that the server key encrypts, and rewraps such columns one page of rows at a time.

An update applies only if the row still has the ciphertext that was read, and it skips locked rows. It therefore never
undoes a concurrent write or deadlocks with one. No other column changes, and no journal entry is written.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Sequence, Set
from dataclasses import dataclass, field
from typing import Any, Final

from django.db import connections, router
from django.db.models import Model, Q

from anvil_durability.cluster import secret_sync
from control.models import (
    AdminUser,
    BackupSchedule,
    Credential,
    EncryptionKeyVersion,
    ExternalIdentity,
    Promotion,
    Remote,
    SecretRotation,
    Webhook,
)
from control.models.credential import SERVICE_ACCOUNT_MARKER
from control.models.promotion import URL_CONTEXT
from control.services import backup_schedules
from control.services.accounts import credentials, encryption_keys, remotes, second_factors, webhooks
from control.sign_in import oidc_grants
from dataplane.contracts.storage import Encryption
from dataplane.crypto.content_keys import CONTENT_BINDING
from dataplane.crypto.envelope import INLINE_BINDING, Envelope
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.crypto.object_keys import ObjectKeyRing
from dataplane.errors import EncryptionKeyMissing
from dataplane.metadata.models import (
    BlobRow,
    ObjectVersionRow,
    PersonalDbGroupRow,
    PersonalDbKeyRow,
    TextIndexRow,
    TierRow,
    UploadRow,
    VectorIndexRow,
)
from dataplane.metadata.records.seal_column import read_seal, seal_fields
from dataplane.personaldb import signing
from dataplane.tiers import secrets as tier_secrets

NOT_SERVER_KEYS: Final = (None, "", SERVICE_ACCOUNT_MARKER, encryption_keys.IN_VAULT)
_UPDATE: Final = """
    WITH unchanged AS MATERIALIZED (
        SELECT id, given.new
        FROM unnest(%(ids)s::{id_type}[], %(old)s::{type}[], %(new)s::{type}[]) AS given (id, old, new)
        CROSS JOIN LATERAL (
            SELECT FROM {table} t WHERE t.id = given.id AND t.{column} = given.old FOR NO KEY UPDATE SKIP LOCKED
        ) locked
    )
    UPDATE {table} t SET {assignments} FROM unchanged WHERE t.id = unchanged.id AND t.id = ANY (%(ids)s::{id_type}[])
    """


@dataclass(frozen=True, slots=True)
class WrappedColumn:
    name: str
    key_column: str | None
    """The column with the server key's ID, or None for an object's seal, which is JSON that contains the ID."""
    rewrap: Callable[[KeyRing, Any], Any]
    """A function that returns the column's new value for a row."""

    @property
    def names(self) -> tuple[str, ...]:
        """The columns that hold the value and the ID of its key."""
        return (self.name, self.key_column) if self.key_column else (self.name,)

    def under_other_key(self, key_id: str) -> Q:
        """Return the condition for rows that have a value in this column, under another key than `key_id`."""
        return Q((f"{self.name}__isnull", False)) & ~Q((self.key_column or "seal__server_key", key_id))

    def key_id(self, row: Any) -> Any:
        return getattr(row, self.key_column) if self.key_column else (row.seal or {}).get("server_key")


@dataclass(slots=True)
class PageResult:
    last_id: str | None
    """The position from which to continue, or None at the end of the table."""
    scanned: int
    found: int = 0
    """The number of readable values under other keys, including those that a concurrent write kept from an update."""
    rewrapped: int = 0
    unreadable: Counter[str] = field(default_factory=Counter)
    """The number of values that could not be decrypted, by key ID."""
    unreadable_row: str = ""


@dataclass(frozen=True, slots=True)
class WrappedTable:
    model: type[Model]
    columns: Sequence[WrappedColumn]
    context_columns: Sequence[str] = ()
    """The other columns that the encryption contexts need."""

    @property
    def name(self) -> str:
        return self.model._meta.db_table

    def columns_among(self, names: Set[str]) -> list[WrappedColumn]:
        """Return the columns that can be decrypted in a table of an earlier version, which has only these `names`."""
        return [column for column in self.columns if {*column.names, *self.context_columns} <= names]

    def rewrap_page(self, ring: KeyRing, after: str | None, limit: int) -> PageResult:
        """Rewrap the next `limit` rows, in primary key order, with the ring's current key."""
        names = dict.fromkeys(name for column in self.columns for name in column.names)
        following = self.model._base_manager.filter(Q() if after is None else Q(pk__gt=after)).order_by("pk")
        # The database filters the page, so that the scan outruns clients that keep appending rows.
        last_id = following.values_list("pk", flat=True)[limit - 1 : limit].first()
        if last_id is None:
            page, result = following, PageResult(None, following.count())
        else:
            page, result = following.filter(pk__lte=last_id), PageResult(str(last_id), limit)
        outdated = page.filter(Q(*(each.under_other_key(ring.current_id) for each in self.columns), _connector=Q.OR))
        rows: list[Any] = list(outdated.values_list("pk", *names, *self.context_columns, named=True))
        for column in self.columns:
            changes = []
            for row in rows:
                key_id = column.key_id(row)
                if key_id == ring.current_id or key_id in NOT_SERVER_KEYS:
                    continue
                try:
                    changes.append((row.pk, getattr(row, column.name), column.rewrap(ring, row)))
                except DecryptionError, EncryptionKeyMissing:
                    result.unreadable[key_id] += 1
                    result.unreadable_row = f"{self.name} {row.pk}"
            if changes:
                result.found += len(changes)
                result.rewrapped += self._update(column, ring.current_id, changes)
        return result

    def _update(self, column: WrappedColumn, key_id: str, changes: Sequence[tuple[Any, Any, Any]]) -> int:
        connection = connections[router.db_for_write(self.model)]
        ids, old, new = map(list, zip(*changes, strict=True))
        assignments = f"{column.name} = unchanged.new"
        if column.key_column:
            assignments += f", {column.key_column} = %(key_id)s"
        else:
            old, new = list(map(json.dumps, old)), list(map(json.dumps, new))
        query = _UPDATE.format(
            table=self.name,
            column=column.name,
            assignments=assignments,
            id_type=self.model._meta.pk.rel_db_type(connection),
            type="bytea" if column.key_column else "jsonb",
        )
        with connection.cursor() as cursor:
            cursor.execute(query, {"ids": ids, "old": old, "new": new, "key_id": key_id})
            return int(cursor.rowcount)


def _secret(name: str, key_column: str, context: Callable[[Any], str]) -> WrappedColumn:
    def rewrap(ring: KeyRing, row: Any) -> bytes:
        plain = ring.open(getattr(row, key_column), bytes(getattr(row, name) or b""), context(row))
        return ring.seal(plain, context(row))[1]

    return WrappedColumn(name, key_column, rewrap)


def _data_key(binding: Callable[[Any], bytes]) -> WrappedColumn:
    def rewrap(ring: KeyRing, row: Any) -> bytes:
        stored = Encryption(row.encryption_key_id, bytes(row.wrapped_key or b""))
        return Envelope(ring).rewrap(stored, binding(row)).wrapped_key

    return WrappedColumn("wrapped_key", "encryption_key_id", rewrap)


def _rewrap_seal(ring: KeyRing, row: Any) -> dict[str, Any]:
    return {**row.seal, **seal_fields(ObjectKeyRing(ring).rewrap(read_seal(row.seal)))}


_SEAL: Final = WrappedColumn("seal", None, _rewrap_seal)

WRAPPED_TABLES: Final = (
    WrappedTable(
        Credential,
        [
            _secret("sealed_secret", key_column, lambda row: credentials.secret_context(row.access_key))
            for key_column in ("key_id", "service_key_id")
        ],
        ["access_key"],
    ),
    WrappedTable(
        EncryptionKeyVersion,
        [_secret("sealed_key", "server_key_id", lambda row: encryption_keys.secret_context(row.key_id, row.number))],
        ["key_id", "number"],
    ),
    WrappedTable(Remote, [_secret("sealed_secret", "key_id", remotes.secret_context)], ["tenant_id", "name"]),
    WrappedTable(
        Webhook,
        [
            _secret("sealed_secret", "key_id", webhooks.secret_context),
            _secret("sealed_credential", "credential_key_id", webhooks.credential_context),
            _secret("sealed_url", "url_key_id", webhooks.url_context),
        ],
        ["tenant_id", "name"],
    ),
    WrappedTable(AdminUser, [_secret("otp_sealed_secret", "otp_key_id", second_factors.secret_context)]),
    WrappedTable(ExternalIdentity, [_secret("sealed_grant", "key_id", oidc_grants.secret_context)], ["digest"]),
    WrappedTable(
        BackupSchedule,
        [_secret("sealed_secret", "key_id", lambda row: backup_schedules.secret_context(row.place))],
        ["place"],
    ),
    WrappedTable(Promotion, [_secret("sealed_url", "key_id", lambda _: URL_CONTEXT)]),
    WrappedTable(SecretRotation, [_secret("sealed_secrets", "key_id", lambda _: secret_sync.ENCRYPTION_CONTEXT)]),
    WrappedTable(
        PersonalDbKeyRow,
        [_secret("sealed_key", "server_key_id", lambda row: signing.secret_context(row.name))],
        ["name"],
    ),
    WrappedTable(TierRow, [_secret("sealed_secret", "key_id", tier_secrets.secret_context)], ["name"]),
    *(
        WrappedTable(model, [_data_key(lambda _: CONTENT_BINDING)])
        for model in (PersonalDbGroupRow, TextIndexRow, VectorIndexRow)
    ),
    WrappedTable(UploadRow, [_SEAL]),
    WrappedTable(BlobRow, [_data_key(lambda row: row.pk.bytes)]),
    WrappedTable(ObjectVersionRow, [_data_key(lambda _: INLINE_BINDING), _SEAL]),
)
"""The tables in the order of a pass. Uploads precede versions, because a completed upload passes its seal on."""
