"""Maps buckets, folders, objects and callers to the types and IDs of a tenant's relationship schema.

    bucket:photos   folder:photos/2026   object:photos/2026/cat=2Ejpg   user:uploader   role:reader

A permission on a bucket or folder applies to everything in it, up to an exclusion. See `inheritance.py`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from dataplane.contracts.identity import PrincipalKind
from dataplane.contracts.principals import Principal
from dataplane.relations.relationship import MAX_ID_CHARACTERS, ObjectRef, Subject

BUCKET: Final = "bucket"
FOLDER: Final = "folder"
OBJECT: Final = "object"
LIST: Final = "list"
"""The permission to list keys. On an object, it makes only that object appear in listings."""
PERMISSIONS: Final = ("read", "write", "delete", LIST)
MAX_FOLDERS: Final = 20
"""The maximum number of a key's parent folders that are checked, counting from the bucket."""

_DEFINITION: Final = """\
definition {} {{
    relation reader: user | user:* | role | group#member
    relation writer: user | role | group#member
    permission list = reader + writer
    permission read = reader + writer
    permission write = writer
    permission delete = writer
}}
"""
DEFAULT_SCHEMA: Final = """\
definition user {}
definition role {}
definition group {
    relation member: user | role | group#member
}
""" + "".join(map(_DEFINITION.format, (BUCKET, FOLDER, OBJECT)))
"""The built-in schema for tenants that have not defined their own."""

_ESCAPED: Final = re.compile(rb"[^a-zA-Z0-9/_|+-]")
_ESCAPE: Final = re.compile(rb"=([0-9A-F]{2})")


def object_id(name: str) -> str:
    """Encode a name as an object ID. Disallowed UTF-8 bytes, and `=` itself, are escaped in the form `=2E`."""
    return _ESCAPED.sub(lambda found: b"=%02X" % found[0][0], name.encode()).decode()


def decode_object_id(identity: str) -> str | None:
    """Decode an ID produced by `object_id`, or return None if `object_id` could not have produced it."""
    try:
        name = _ESCAPE.sub(lambda found: bytes.fromhex(found[1].decode()), identity.encode()).decode()
    except UnicodeDecodeError:
        return None
    return name if object_id(name) == identity else None


def folders_and_keys(refs: Iterable[ObjectRef], start: str) -> tuple[set[str], set[str]]:
    """Return the folder names and object keys, without the ID prefix `start`. Folder names end with a slash."""
    named = [(ref.type, name) for ref in refs if (name := decode_object_id(ref.id[len(start) :])) is not None]
    return {f"{name}/" for kind, name in named if kind == FOLDER}, {name for kind, name in named if kind == OBJECT}


def subject_of(principal: Principal) -> Subject:
    """Return the relationship subject for the principal's app or role, ignoring any session name."""
    kind = "role" if principal.kind is PrincipalKind.ROLE else "user"
    return Subject(kind, object_id(principal.app_name))


def ancestor_refs(bucket: str, key: str) -> list[ObjectRef]:
    """Return the bucket and the folders that contain a key or prefix."""
    found = [ObjectRef(BUCKET, object_id(bucket))]
    end = key.find("/")
    while end >= 0 and len(found) <= MAX_FOLDERS:
        found.append(ObjectRef(FOLDER, object_id(f"{bucket}/{key[:end]}")))
        end = key.find("/", end + 1)
    return [ref for ref in found if len(ref.id) <= MAX_ID_CHARACTERS]


def refs_for_key(bucket: str, key: str) -> list[ObjectRef]:
    """Return the bucket and the folders that contain a key, followed by the object itself."""
    ref = ObjectRef(OBJECT, object_id(f"{bucket}/{key}"))
    return [*ancestor_refs(bucket, key), *([ref] if len(ref.id) <= MAX_ID_CHARACTERS else [])]


def containers_of(ref: ObjectRef) -> list[ObjectRef]:
    """Return the bucket and then the folders that contain an object or folder; nothing for any other type or id."""
    name = decode_object_id(ref.id) if ref.type in (FOLDER, OBJECT) else None
    bucket, slash, key = (name or "").partition("/")
    return ancestor_refs(bucket, key) if bucket and slash else []
