"""Describes puts and deletes as the JSON requests that the database function `change_keys` decides.

The function tests for the presence of fields, so those that do not apply are left out.
"""

from __future__ import annotations

import json
from datetime import datetime
from typing import Any

from dataplane.contracts.guards import ObservedVersion, WriteGuards, import_of, original_version_id
from dataplane.contracts.objects import DeleteItem, NewVersion, WriteConditions
from dataplane.metadata.records.version_ids import id_timestamp, random_suffix
from dataplane.metadata.tasks.kinds import ReplicationStatus
from dataplane.metadata.versions.preconditions.group_payloads import payload_check
from dataplane.metadata.versions.preconditions.guards import guard_fields, token_receipt

ARRIVED = "CASE WHEN moment < statement_timestamp() THEN clock_timestamp() END"
"""The SQL for the column `arrived` of a version that `change_keys` has decided."""

encode_json = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=datetime.isoformat).encode


def encode_requests(requests: list[dict[str, Any]], *, is_deferrable: bool) -> str:
    return encode_json([request | {"is_deferrable": True} for request in requests] if is_deferrable else requests)


def put_request(new: NewVersion, conditions: WriteConditions, upload_id: str | None) -> dict[str, Any]:
    request = _request(new.bucket_id, new.key, conditions)
    imported = import_of(conditions)
    if new.attributes.retain_until is not None or (imported is not None and imported.skips_default_retention):
        request["skips_default_retention"] = True
    if payload := payload_check(new.key, new):
        request["payload"] = payload
    if conditions.has_preconditions:
        excluded = _present(absent=conditions.if_none_match, other_etag=conditions.if_none_match_etag)
        request |= _present(conditions=_match(conditions) | excluded, needs_object=conditions.if_match is not None)
    if upload_id is not None:
        parts = {part.number: str(part.blob.id) for part in new.parts}
        request["upload"] = {"id": upload_id, "etag": new.etag, "parts": parts}
        return request
    if new.shared:
        request["shared"] = [str(blob.id) for blob in new.blobs]
    if isinstance(conditions, WriteGuards) and conditions.token is not None:
        request["receipt"] = token_receipt(new, conditions.token)
    return request


def delete_request(bucket_id: int, item: DeleteItem) -> dict[str, Any]:
    conditions = item.conditions
    return _request(bucket_id, item.key, conditions) | _present(
        delete=True,
        named=item.version_id,
        conditions=_match(conditions) if conditions.has_preconditions else None,
        needs_object=bool(conditions) and original_version_id(conditions) is None,
        bypass_governance=item.bypass_governance,
        payload=payload_check(item.key),
    )


def replication_status(conditions: WriteConditions) -> str | None:
    """Return the status with which a new version begins."""
    if isinstance(conditions, WriteGuards) and conditions.imported is None:
        return None if conditions.replica_of is None else ReplicationStatus.REPLICA
    return None


def _request(bucket_id: int, key: str, conditions: WriteConditions) -> dict[str, Any]:
    request = {"bucket": bucket_id, "key": key, "id_suffix": random_suffix()}
    if isinstance(conditions, WriteGuards):
        request |= _chosen_identity(conditions) | _present(guards=_present(**guard_fields(conditions)) or None)
    return request


def _match(conditions: WriteConditions) -> dict[str, Any]:
    return _present(etag=conditions.if_match, modified=conditions.if_match_last_modified, size=conditions.if_match_size)


def _chosen_identity(guards: WriteGuards) -> dict[str, Any]:
    """Return the fields of a version whose ID and time the database does not choose."""
    if (imported := guards.imported) is not None:
        current, replaces = _observed(imported.current), _observed(imported.replaces)
        seen = _present(current=current, replaces=replaces, is_noncurrent=imported.is_noncurrent)
        return {"version_id": imported.version_id, "created": imported.created, "import": seen}
    if guards.replica_of is not None:
        return _present(version_id=guards.replica_of, created=id_timestamp(guards.replica_of))
    if guards.reservation is not None and (announced := guards.reservation.version_id) is not None:
        return {"version_id": announced, "created": id_timestamp(announced), "is_announced": True}
    return {}


def _observed(version: ObservedVersion | None) -> dict[str, Any] | None:
    return None if version is None else {"modified": version.modified, "etag": version.etag}


def _present(**fields: Any) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None and value is not False}
