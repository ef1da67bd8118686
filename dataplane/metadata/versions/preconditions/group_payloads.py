"""Protects the objects that hold the payloads of large PersonalDB log entries.

A PersonalDB group shares a SQLite database through a log, and stores large changesets, schemas and snapshots under the
keys `GROUP/KIND-SHA256`. While an entry of the group refers to such a key, its current object can be replaced only by
the same content and cannot be deleted. The check runs in the committing transaction under the key's lock, so it covers
every API and job. Writes and deletes of these keys must therefore never be batched.
"""

from __future__ import annotations

import base64
import re
from typing import Final

from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm
from dataplane.contracts.objects import NewVersion
from dataplane.contracts.seals import SealKind
from dataplane.crypto.object_keys import ObjectCipher
from dataplane.errors import ObjectLocked
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import PERSONALDB_ENTRY, PERSONALDB_GROUP, statement
from dataplane.metadata.versions.key_lock import LockedKey

_PAYLOAD_KEY: Final = re.compile(r"(?P<group>.+)/(?P<kind>changeset|schema|snapshot)-(?P<hash>[0-9a-f]{64})", re.DOTALL)

# A statement is a JSON array in which the payload's hash directly follows the kind.
IS_REFERENCED = statement(
    f"""
    SELECT FROM {PERSONALDB_GROUP} g JOIN {PERSONALDB_ENTRY} e ON e.group_id = g.id
    WHERE g.bucket_id = %(bucket_id)s::bigint AND g.name = %(group)s::text
        AND e.payload IS NULL AND strpos(e.statement, %(reference)s::text) > 0
    LIMIT 1
    """
)


def is_payload_key(key: str) -> bool:
    """Return whether the key has the form `GROUP/KIND-SHA256`. A quick check avoids the regex for most keys."""
    return key[-65:-64] == "-" and _PAYLOAD_KEY.fullmatch(key) is not None


async def require_unreferenced(connection: Connection, held: LockedKey, replacement: NewVersion | None = None) -> None:
    """Raise `ObjectLocked` if a group needs the key's current object and `replacement` is not equivalent to it."""
    current = held.current
    if current is None or current.delete_marker or (match := _PAYLOAD_KEY.fullmatch(held.key)) is None:
        return
    if replacement is not None and _is_ordinary(replacement):
        is_repeated = (replacement.etag, replacement.size) == (current.etag, current.size)
        if is_repeated or _has_sha256(replacement, match["hash"]):
            return
    reference = f'"{match["kind"]}","{match["hash"]}"'
    parameters = {"bucket_id": held.bucket_id, "group": match["group"], "reference": reference}
    if (await connection.execute(IS_REFERENCED, parameters)).rowcount:
        raise ObjectLocked(
            held.key,
            current.version_id,
            f"{held.key!r} is part of the history of the PersonalDB group {match['group']!r}. It cannot be changed or "
            "deleted until the group is deleted.",
        )


def _is_ordinary(new: NewVersion) -> bool:
    """Return whether PersonalDB clients can read the version with a plain GetObject."""
    attributes = new.attributes
    needs_customer_key = attributes.seal is not None and attributes.seal.kind is SealKind.CUSTOMER
    return attributes.storage_class == "STANDARD" and not attributes.user_metadata and not needs_customer_key


def _has_sha256(new: NewVersion, digest: str) -> bool:
    seal = new.attributes.seal
    checksum = new.checksum if seal is None else ObjectCipher(seal.object_key).show(new.checksum)
    return checksum == Checksum(ChecksumAlgorithm.SHA256, base64.b64encode(bytes.fromhex(digest)).decode())
