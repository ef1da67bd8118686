"""Generates the OpenAPI document's examples from its schemas. They all describe one consistent, small deployment."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

Schemas = Mapping[str, Mapping[str, Any]]

_TIME: Final = "2026-01-31T09:30:00Z"
_NODE: Final = "6f1b7c9e52d84a0b9c3d1e7f8a2b4c6d"
_REGION: Final = {"name": "eu-west-1", "state": "up", "versions": ["0.5.0"], "endpoints": ["http://10.0.0.7:50051"]}

_VALUES: Final[dict[str, Any]] = {
    "action": "object:read",
    "app": 7,
    "app_id": 7,
    "api_address": "http://10.0.0.7:50051",
    "access_key": "app_5f0c1d2e3a4b5c6d7e8f9a0b1c2d3e4f",
    "app_name": "web",
    "bucket": "photos",
    "bucket_limit": 100,
    "capacity_bytes": 4_000_787_030_016,
    "cell": "rack-1",
    "client_id": "app_5f0c1d2e3a4b5c6d7e8f9a0b1c2d3e4f",
    "client_secret": "shown only here",
    "content_type": "image/jpeg",
    "detail": "The request has invalid fields.",
    "email": "ops@example.com",
    "enabled": True,
    "etag": "5d41402abc4b2a76b9719d911017c592",
    "fields": {"nmae": ["Unknown field; choose from name."]},
    "filter": {"team": "blue", "size": {"$gte": 1024}},
    "free_bytes": 3_100_000_000_000,
    "holder": _NODE,
    "hostname": "node-1",
    "id": 7,
    "identity": "app:web",
    "is_active": True,
    "key": "2026/cat.jpg",
    "key_id": "primary",
    "node": _NODE,
    "node_id": _NODE,
    "object_lock": False,
    "otp": "492039",
    "password": "correct-horse-battery",
    "prefix": "2026/",
    "profile": "4+2",
    "quota_bytes": 1_099_511_627_776,
    "recipient": "photographers",
    "region": "us-east-1",
    "request_id": "5F0C1D2E3A4B5C6D",
    "resource": "photos/*",
    "secret": "shown only here",
    "size": 183_204,
    "status": 400,
    "store_id": "0d9e8f7a6b5c4d3e2f1a0b9c8d7e6f5a",
    "storage_class": "STANDARD",
    "stores": [0, 1],
    "tenant": "acme",
    "title": "Invalid request",
    "token": "9944b09199c62bcf9418ad846dd0e4bbdfc6ee4b",
    "type": "urn:anvil:problem:invalid-request",
    "vault_key": "anvil-payroll",
    "without_vault": False,
    "url": "https://events.example.com/anvil",
    "username": "ada",
    "version": "0.1.0",
}
"""The default example values, by field name."""

_POLICY: Final = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::photos/*"}],
}
_TRUST: Final = {
    "Version": "2012-10-17",
    "Statement": [{"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::acme:user/web"}, "Action": "sts:AssumeRole"}],
}
_OWNER: Final = {"path": "/", "policies": ["aws/AmazonS3ReadOnlyAccess"], "inline_policies": {"read-photos": _POLICY}}

_SCHEMA_VALUES: Final[dict[str, dict[str, Any]]] = {
    "Access": {"folder": "2026/", "recipient_type": "group"},
    "App": {"name": "web"},
    "AuditEntry": {
        "action": "bucket.create", "target": "photos", "actor": "user:ada", "reason": "ticket 42", "before": None,
        "after": {"name": "photos"}, "client_address": "192.0.2.7", "summary": "name: photos",
    },
    "Bucket": {"name": "photos", "id": 12, "state": "ready", "stored_bytes": 183_204, "stored_versions": 1},
    "Cell": {"name": "rack-1"},
    "ClusterNode": {"name": "node-1", "state": "active", "member": "alive", "held_shards": 120, "held_bytes": 900_000},
    "ClusterStatus": {"well": True, "troubles": [], "lost_stores": []},
    "ClusterCertificate": {"name": "node"},
    "ClusterDatabase": {
        "primary": "anvil1", "summary": "The database tolerates the failure of 1 node.", "strict": True,
        "tolerated_failures": 1, "not_survived": [], "problems": [],
    },
    "DatabaseMember": {
        "name": "anvil2", "address": "10.0.0.8", "role": "standby", "synchronous": True, "lag_bytes": 0, "voter": True,
    },
    "DatabaseMirror": {"path": "/data/d2", "state": "current", "size_bytes": 83_000_000},
    "EmbeddedDatabase": {"path": "/data/d1", "wanted_mirrors": 1, "current_mirrors": 1, "problems": [], "notices": []},
    "Credential": {"app": "acme/web", "name": "", "policy": "", "service_account": False, "expires_at": None},
    "EncryptionKey": {"name": "payroll", "id": "0c5e8a52-1d1f-4c0e-9a53-1f1f4f7f7e0b"},
    "Grant": {"app": "acme/web"},
    "IamGroup": {"name": "developers", **_OWNER},
    "IamPolicy": {"name": "read-photos", "path": "/", "document": _POLICY, "version": 1, "tags": {}},
    "IamPolicyVersion": {"version": 1, "document": _POLICY},
    "IamRole": {
        "name": "backup", "trust_policy": _TRUST, "tags": {}, "permissions_boundary": None, "max_session_seconds": 3600,
        **_OWNER,
    },
    "IamUser": {"name": "web", "tags": {}, "permissions_boundary": None, "groups": ["developers"], **_OWNER},
    "InlinePolicy": {"name": "read-photos", "document": _POLICY},
    "InlinePolicyName": {"name": "read-photos"},
    "Kind": {"kind": "RepairBlob"},
    "Lease": {"name": "lifecycle", "cursor": None},
    "Member": {"user": "web"},
    "PolicyName": {"policy": "aws/AmazonS3ReadOnlyAccess"},
    "Region": _REGION,
    "RegionStatus": _REGION,
    "Remote": {
        "name": "offsite", "url": "https://s3.example.com", "access_key": "AKIAIOSFODNN7EXAMPLE",
        "secret_key": "never shown again",
    },
    "Store": {"path": "/data/d1", "health": "ok", "database": "primary", "drive_type": "ssd"},
    "StoreRepair": {"path": "/data/d1"},
    "Task": {"kind": "RepairBlob", "key": "blob:42", "payload": {}, "last_error": ""},
    "Tenant": {"name": "acme"},
    "Tier": {
        "name": "COLD", "url": "https://s3.example.com", "bucket": "archive", "prefix": "anvil/", "remote_class": "",
        "access_key": "AKIAIOSFODNN7EXAMPLE", "secret_key": "never shown again", "problem": "",
    },
    "UnusualStores": {"full": [], "away": [], "leaving": [], "read_only": []},
    "User": {"tenant": None},
    "UserChange": {"tenant": None},
    "Webhook": {"name": "thumbnails", "credential": "never shown", "minio_arn": "arn:minio:sqs::thumbnails:webhook"},
}  # fmt: skip
"""Example values for specific schemas, keyed by schema name without `Patched`, `Change` and `Request`."""

_FIXED_EXAMPLES: Final[dict[str, dict[str, Any]]] = {
    "PatchedBucketChangeRequest": {"public_read": True, "quota_bytes": 1_099_511_627_776},
    "PatchedTenantChangeRequest": {"quota_bytes": 1_099_511_627_776, "requests_per_second": 500},
    "PatchedTierChangeRequest": {"paused": True},
    "PatchedUserChangeRequest": {"role": "ReadOnlyViewer"},
    "PatchedRemoteChangeRequest": {"access_key": "AKIAIOSFODNN7EXAMPLE", "secret_key": "never shown again"},
    "PatchedWebhookChangeRequest": {"url": "https://events.example.com/new"},
    "PatchedIamGroupChangeRequest": {"name": "engineers"},
    "PatchedIamPolicyChangeRequest": {"document": _POLICY},
    "PatchedIamRoleChangeRequest": {"max_session_seconds": 7200},
    "PatchedIamUserChangeRequest": {"permissions_boundary": "acme/read-photos"},
    "PatchedStoreRequest": {"read_only": True},
    "EndAccessRequest": {"disable_created_keys": False},
    "PatchedCredentialRequest": {"enabled": False},
    "AppRequest": {"tenant": "acme", "name": "web"},
    "CredentialRequest": {"app": "acme/web"},
    "SecretResetRequest": {"client_secret": "replace with your own secret"},
    "RepairRunRequest": {"stores": [0, 1]},
    "SearchRequest": {"bucket": "photos", "prefix": "2026/", "filter": {"size": {"$gte": 1024}}, "limit": 10},
}
"""Fixed examples for requests in which clients usually send only some of the fields."""


def example_of(name: str, schemas: Schemas) -> Any:
    """Return an example for the component schema `name`."""
    if name in _FIXED_EXAMPLES:
        return _FIXED_EXAMPLES[name]
    schema = schemas[name]
    if "enum" in schema:
        return schema["enum"][0]
    subject = name.removeprefix("Patched").removesuffix("Request").removesuffix("Change")
    overrides = _SCHEMA_VALUES.get(subject, {})
    return {field: _value(field, overrides, each, schemas) for field, each in schema.get("properties", {}).items()}


def _value(field: str, overrides: Mapping[str, Any], schema: Mapping[str, Any], schemas: Schemas) -> Any:
    for each in (schema, *schema.get("allOf", ())):
        if "$ref" in each:
            whole = example_of(each["$ref"].rpartition("/")[2], schemas)
            return overrides.get(field, whole)
    for known in (overrides, _VALUES):
        if field in known and _matches_schema(known[field], schema):
            return known[field]
    if schema.get("type") == "array":
        return [_value("", {}, schema["items"], schemas)]
    return _default_for_type(schema)


def _matches_schema(value: Any, schema: Mapping[str, Any]) -> bool:
    if value is None or "enum" in schema:
        return bool(schema.get("nullable", "type" not in schema)) if value is None else value in schema["enum"]
    kinds = {"string": str, "integer": int, "boolean": bool, "number": (int, float), "array": list, "object": dict}
    return isinstance(value, kinds.get(schema.get("type", ""), object))  # type: ignore[arg-type]


def _default_for_type(schema: Mapping[str, Any]) -> Any:
    if "enum" in schema:
        return schema["enum"][0]
    if schema.get("nullable"):
        return None
    if schema.get("format") == "date-time":
        return _TIME
    return {"string": "", "integer": 0, "number": 0.0, "boolean": False}.get(schema.get("type", ""), {})
