"""Converts the stored fields of an `ObjectSeal`, an object's encryption metadata, to and from JSON.

Empty fields are omitted.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping
from typing import Any

from dataplane.contracts.seals import ObjectSeal, SealKind


def seal_fields(seal: ObjectSeal) -> dict[str, Any]:
    fields = {
        "kind": seal.kind.value,
        "server_key": seal.server_key_id,
        "wrapped": base64.b64encode(seal.wrapped_key).decode(),
        "holder": seal.holder_key,
        "holder_version": seal.holder_key_version,
        "context": seal.context,
        "bucket_key": seal.bucket_key,
    }
    return {name: value for name, value in fields.items() if value}


def read_seal(fields: Mapping[str, Any]) -> ObjectSeal:
    return ObjectSeal(
        SealKind(fields["kind"]),
        fields["server_key"],
        base64.b64decode(fields["wrapped"]),
        fields.get("holder", ""),
        fields.get("holder_version", ""),
        fields.get("context", ""),
        fields.get("bucket_key", False),
    )
