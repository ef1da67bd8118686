"""Takes over the versions that a superseded database has added to encryption keys."""

from __future__ import annotations

import logging
from collections import defaultdict
from collections.abc import Iterable, Iterator
from datetime import datetime
from typing import Final, NamedTuple

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.promotion import row_edits
from anvil_durability.promotion.comparison import Row
from anvil_durability.promotion.row_merge import Outcome, outcome_of
from anvil_durability.snapshots.introspection import has_table
from control.deployment import get_deployment
from control.models import EncryptionKey, EncryptionKeyVersion
from control.services.accounts import encryption_keys
from dataplane.crypto.keys import DecryptionError
from dataplane.crypto.vault import require_vault
from dataplane.errors import EncryptionKeyMissing, VaultUnavailable

logger = logging.getLogger("anvil_durability.promotion.key_versions")

_READ: Final = """
    SELECT to_jsonb(k), to_jsonb(v) FROM control_encryptionkey k JOIN control_encryptionkeyversion v ON v.key_id = k.id
    """


class Adoption(NamedTuple):
    key_id: str
    target: str
    outcome: Outcome
    is_postponed: bool = False
    """Whether a later attempt may succeed, once Vault or a server key is available."""


def read(former: Connection) -> list[tuple[Row, Row]]:
    """Return each version of a former database or of a copy, after its key."""
    return former.execute(_READ).fetchall() if has_table(former, EncryptionKeyVersion._meta.db_table) else []


def adopt(versions: Iterable[tuple[Row, Row]]) -> Iterator[Adoption]:
    """Insert the missing versions of the keys that the global database has. Call this in a transaction."""
    is_vault_down = False
    for theirs, rows in _missing(versions):
        # The lock keeps the key from being wrapped in another way meanwhile.
        if (ours := EncryptionKey.objects.select_for_update(no_key=True).filter(pk=theirs["id"]).first()) is None:
            continue
        is_postponed, usable = is_vault_down and ours.vault_key != theirs["vault_key"], []
        try:
            usable = [] if is_postponed else _wrapped_like(ours, theirs, rows)
        except (VaultUnavailable, EncryptionKeyMissing, DecryptionError) as error:
            is_postponed, is_vault_down = True, isinstance(error, VaultUnavailable) and error.is_transient
            logger.error(
                "Objects under a version of an encryption key from before a promotion cannot be read yet. Remove the "
                "cause, and restart a node of the region that has returned",
                extra={"key": str(ours), "reason": str(error)},
            )
        inserted = {row["number"] for row in usable if row_edits.insert(EncryptionKeyVersion, row)}
        for row in rows:
            target = f"version {row['number']} of the encryption key {theirs['name']} ({theirs['id']})"
            yield Adoption(theirs["id"], target, outcome_of(row["number"] in inserted), is_postponed)


def _missing(versions: Iterable[tuple[Row, Row]]) -> list[tuple[Row, list[Row]]]:
    """Return keys with their missing versions. Those have no IDs, which a restored database may have used again."""
    own = EncryptionKeyVersion.objects.values_list("key_id", "number", "created_at")
    present = {(str(key_id), number, created_at) for key_id, number, created_at in own}
    keys: dict[str, Row] = {}
    found: dict[str, list[Row]] = defaultdict(list)
    for key, row in versions:
        if (key["id"], row["number"], datetime.fromisoformat(row["created_at"])) not in present:
            keys[key["id"]] = key
            found[key["id"]].append({name: value for name, value in row.items() if name != "id"})
    return [(keys[key_id], found[key_id]) for key_id in sorted(keys)]


def _wrapped_like(ours: EncryptionKey, theirs: Row, rows: list[Row]) -> list[Row]:
    """Return the rows so that they fit `ours`, because all versions of a key must be wrapped in the same way."""
    if ours.vault_key == theirs["vault_key"]:
        return rows
    deployment = get_deployment()
    sealed = [
        (bytes.fromhex(row["sealed_key"].removeprefix("\\x")), encryption_keys.secret_context(ours.pk, row["number"]))
        for row in rows
    ]
    if theirs["vault_key"]:
        wrapped = [(text.decode("ascii", "replace"), context) for text, context in sealed]
        secrets = require_vault(deployment.vault).unwrap(theirs["vault_key"], wrapped)
    else:
        ring = deployment.key_ring
        secrets = [ring.open(row["server_key_id"], *each) for row, each in zip(rows, sealed, strict=True)]
    plain = {str(row["number"]): secret for row, secret in zip(rows, secrets, strict=True)}
    made = encryption_keys.wrap(ours, plain, deployment.key_ring, deployment.vault)
    return [
        row | {"server_key_id": new.server_key_id, "sealed_key": f"\\x{bytes(new.sealed_key).hex()}"}
        for row, new in zip(rows, made, strict=True)
    ]
