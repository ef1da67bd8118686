"""Converts the identities in `.minio.sys` to the form of `mc admin cluster iam export`."""

from __future__ import annotations

import base64
import hmac
import json
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from jwt.utils import base64url_decode

from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.minio_volume.configuration import VolumeConfiguration
from anvil_cli.minio_volume.errors import USE_MINIO, MissingKmsKey, UnreadableData, parsing, require
from anvil_cli.minio_volume.keys import MinioSecrets
from dataplane.access.minio_admin import BUILT_IN_POLICIES


class _RecordKind(NamedTuple):
    prefix: str
    suffix: str
    fields: tuple[str, ...]
    """The fields that MinIO writes, in lower case and without those that all kinds have."""


RECORD_KINDS: Final = {
    "policies": _RecordKind(
        "config/iam/policies/", "/policy.json", ("policy", "createdate", "updatedate", "statement", "id")
    ),
    "users": _RecordKind("config/iam/users/", "/identity.json", ("credentials",)),
    "groups": _RecordKind("config/iam/groups/", "/members.json", ("status", "members")),
    "svcaccts": _RecordKind("config/iam/service-accounts/", "/identity.json", ("credentials",)),
    "user_mappings": _RecordKind("config/iam/policydb/users/", ".json", ("policy",)),
    "group_mappings": _RecordKind("config/iam/policydb/groups/", ".json", ("policy",)),
    "stsuser_mappings": _RecordKind("config/iam/policydb/sts-users/", ".json", ("policy",)),
}
"""The stored records for each file of the export."""
_CREDENTIAL_FIELDS: Final = (
    *("accesskey", "secretkey", "sessiontoken", "expiration", "status", "parentuser", "groups", "claims"),
    *("name", "description", "comment"),
)
_UNSET_TIME: Final = "0001-01-01T00:00:00Z"
_TOKEN_HASHES: Final = {"HS256": "sha256", "HS384": "sha384", "HS512": "sha512"}
_MAX_TOTAL_BYTES: Final = 256 << 20


@dataclass(slots=True)
class StoredIdentities:
    files: dict[str, dict[str, Any]] = field(default_factory=lambda: {name: {} for name in RECORD_KINDS}, repr=False)
    """The files of the export. A service account that MinIO rejects has the reason in the extra field `rejection`."""
    unreadable: dict[tuple[str, str], str] = field(default_factory=dict)
    """The reason why a record is not in `files`, by file and name."""


def read_identities(configuration: VolumeConfiguration, secrets: MinioSecrets) -> StoredIdentities:
    """Read all records. Raises `UnreadableData` for a problem that is not confined to known records."""
    has_current_format = configuration.read_json_text("config/iam/format.json")
    if not has_current_format and any(key.endswith("/policy.json") for key in configuration.keys("config/iam/users/")):
        raise UnreadableData("they have a format from before August 2019; create them again at the target")
    found, size = StoredIdentities(), 0
    found.files["policies"] = {name: json.loads(text) for name, text in BUILT_IN_POLICIES.items()}
    for file, (prefix, suffix, _) in RECORD_KINDS.items():
        for key in (each for each in configuration.keys(prefix) if each.endswith(suffix)):
            name = key.removeprefix(prefix).removesuffix(suffix)
            try:
                size += len(text := configuration.read_json_text(key) or b"")
                with parsing(f"{SYSTEM_DIRECTORY}/{key}"):
                    found.files[file][name] = _as_exported(file, json.loads(text), secrets)
            except MissingKmsKey:
                raise
            except UnreadableData as error:
                found.unreadable[file, name] = str(error)
            if size > _MAX_TOTAL_BYTES:
                raise UnreadableData(f"they exceed {_MAX_TOTAL_BYTES >> 20} MiB; use --skip identities")
    return found


def _as_exported(file: str, stored: Any, secrets: MinioSecrets) -> Any:
    _require_known_fields(stored, ("version", "updatedat", *RECORD_KINDS[file].fields))
    if file == "policies":
        return dict(stored.get("Policy", stored))  # Older releases store the bare document.
    if file == "groups":
        return {"status": stored["status"], "members": list(map(str, stored.get("members") or ()))}
    if file not in ("users", "svcaccts"):
        return {"policy": stored["policy"].strip()}
    key = stored["credentials"]
    _require_known_fields(key, _CREDENTIAL_FIELDS)
    require(isinstance(key["secretKey"], str) and key["secretKey"])
    exported = {"secretKey": key["secretKey"], "status": "off" if key.get("status") in ("off", "disabled") else "on"}
    return exported if file == "users" else exported | _account_details(key, secrets)


def _require_known_fields(record: Mapping[str, Any], known: tuple[str, ...]) -> None:
    """Refuse a record that a fork has extended. silo, for example, keeps revoked identities and marks them."""
    for name, value in record.items():
        if name.lower() not in known and value and value != _UNSET_TIME:
            raise UnreadableData(f"its record has the unknown field {name[:40]!r}, which may revoke it; {USE_MINIO}")


def _account_details(key: Mapping[str, Any], secrets: MinioSecrets) -> dict[str, Any]:
    claims = json.loads(base64url_decode(key["sessionToken"].split(".")[1]))
    policy = None if claims.get("sa-policy") == "inherited-policy" else claims.get("sessionPolicy")
    return {
        "name": key.get("name"),
        "description": key.get("description") or key.get("comment"),
        "expiration": key.get("expiration"),
        "parent": key["parentUser"],
        "claims": claims,
        "sessionPolicy": None if policy is None else json.loads(base64.b64decode(policy)),
        "rejection": _rejection(key, claims, secrets),
    }


def _rejection(key: Mapping[str, Any], claims: Mapping[str, Any], secrets: MinioSecrets) -> str:
    """Return why MinIO rejects a service account's token, or "". Old releases signed it with the root password."""
    if not _is_signed(key["sessionToken"], key["secretKey"]):
        if not secrets.root_password:
            raise UnreadableData("its token cannot be verified; set MINIO_ROOT_USER and MINIO_ROOT_PASSWORD")
        if not _is_signed(key["sessionToken"], secrets.root_password):
            return "its token is signed with neither its secret key nor this root password"
    if claims.get("parent") != key["parentUser"] or not isinstance(claims.get("sa-policy"), str):
        return "its token does not name its parent and its kind of policy"
    expiry = claims.get("exp")
    return "its token has expired" if isinstance(expiry, int | float) and 0 < expiry < time.time() else ""


def _is_signed(token: str, secret: str) -> bool:
    """Verify a JSON Web Token. PyJWT objects to secrets that are as short as MinIO's."""
    header, payload, signature = token.split(".")
    digest = _TOKEN_HASHES.get(json.loads(base64url_decode(header)).get("alg"))
    return digest is not None and hmac.compare_digest(
        hmac.digest(secret.encode(), f"{header}.{payload}".encode(), digest), base64url_decode(signature)
    )
