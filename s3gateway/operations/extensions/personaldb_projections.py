"""Handles Anvil's S3 extensions PutPersonalDbProjections and GetPersonalDbProjections.

A projection is a file derived from a PersonalDB group. `dataplane/personaldb/projections.py` describes its definition.
"""

from __future__ import annotations

from anvil.personaldb.format.entries import MAX_INLINE_BYTES
from dataplane.access.actions import OBJECT_READ, OBJECT_WRITE
from dataplane.access.mandates import read_mandate, write_mandate
from dataplane.errors import NoSuchKey
from dataplane.personaldb.postgres.group_rows import GroupRows, PersonalDbGroup
from dataplane.personaldb.projections import is_file_of, read_definition
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.operations.extensions.search import json_response
from s3gateway.routing.addressing import check_key


async def put_personal_db_projections(call: Call) -> Response:
    """Replace the group's projection definitions. The body `{}` removes them all, but keeps their existing files.

    The caller must be allowed to read the group and to write the files, now and each time that the files are written.
    """
    rows = _rows(call)
    definition = read_definition(await call.body.read_all(MAX_INLINE_BYTES))
    await call.authorization.require(ResourceAccess(OBJECT_READ, ("s3:GetObject",), call.bucket, call.key))
    for key in definition:
        if not key:
            raise invalid_argument("key", key, "The key of a projection cannot be empty.")
        check_key(key)
        await call.authorization.require(ResourceAccess(OBJECT_WRITE, ("s3:PutObject",), call.bucket, key))
    group = await rows.find(call.bucket.id, call.key)
    for key in definition.keys() - (await rows.projections.get(group.id)).definition.keys():
        await _require_free(call, group, key)
    await rows.projections.set(group.id, definition, write_mandate(call.mandate))
    await call.audit("personaldb.project", {"files": sorted(definition)})
    return await _status_response(rows, group)


async def get_personal_db_projections(call: Call) -> Response:
    """Return the group's projections, the last entry that their files include, and the group's last entry."""
    rows = _rows(call)
    return await _status_response(rows, await rows.find(call.bucket.id, call.key))


async def _require_free(call: Call, group: PersonalDbGroup, key: str) -> None:
    """Raise InvalidArgument if writing to `key` would overwrite anything but a projection file of the group."""
    try:
        found = await call.objects.head(call.bucket, key)
    except NoSuchKey:
        return
    if not is_file_of(group, found):
        raise invalid_argument("key", key, "Another object has this key. Delete it first, or choose another key.")


async def _status_response(rows: GroupRows, group: PersonalDbGroup) -> Response:
    found = await rows.projections.get(group.id)
    author = None if found.mandate is None else read_mandate(found.mandate).actor
    progress = {"index": found.index, "head": group.head_index, "fault": found.fault}
    return json_response({"projections": found.definition, **progress, "author": author})


def _rows(call: Call) -> GroupRows:
    if call.services.personal_dbs is None:
        raise S3Error("NotImplemented", "PersonalDB needs the package apsw on the node")
    return call.services.personal_dbs.rows
