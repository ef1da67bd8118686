"""Everything that a node answers of what it holds, by the released APIs: asked before and after an upgrade.

Sections, each a function of the world; the answers are plain values. Must not know what was stored.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Callable, Iterable, Iterator
from datetime import datetime
from typing import Any

from botocore.exceptions import ClientError

from tests.conformance.test_customer_keys import MINE
from tests.upgrade.stored_buckets import LOGS, OTHER_TENANTS_LOGS
from tests.upgrade.stored_objects import CUSTOMER
from tests.upgrade.world import World

_OF_THE_REPLY = frozenset({"ResponseMetadata", "IsTruncated", "Marker"})
_LEFT_OUT = frozenset({"ListBuckets", "GetBucketNotification", "GetBucketLifecycle"})
"""The last two are what boto3 had before others took their place."""
REST_LISTS = (
    "apps",
    "buckets",
    "cells",
    "credentials",
    "encryption-keys",
    "regions",
    "tenants",
    "users",
    "webhooks",
)


def plain(value: Any) -> Any:
    """Without what belongs to the reply; times to the second, as S3 shows them."""
    if isinstance(value, dict):
        return {name: plain(each) for name, each in value.items() if name not in _OF_THE_REPLY}
    if isinstance(value, list):
        return [plain(each) for each in value]
    if isinstance(value, datetime):
        return value.replace(microsecond=0).isoformat()
    return value


def _answer(call: Callable[..., Any], **arguments: Any) -> Any:
    """The reply, or the code of the error."""
    try:
        return plain(call(**arguments))
    except ClientError as error:
        return {"Error": error.response["Error"]["Code"]}


def buckets(world: World) -> Any:
    s3 = world.s3
    found = plain(s3.list_buckets())
    return {"all": found, **{each["Name"]: _bucket(s3, each["Name"]) for each in found["Buckets"]}}


def _bucket(s3: Any, name: str) -> Any:
    """By every operation that reads what belongs to a bucket and asks for its name alone."""
    model = s3.meta.service_model
    asked = {}
    for python, operation in s3.meta.method_to_api_mapping.items():
        shape = model.operation_model(operation).input_shape
        reads = operation.startswith(("GetBucket", "GetPublic", "GetObjectLock", "ListBucket"))
        if reads and operation not in _LEFT_OUT and shape.required_members == ["Bucket"]:
            asked[operation] = _answer(getattr(s3, python), Bucket=name)
    return {operation: reply for operation, reply in asked.items() if reply != {"Error": "NotImplemented"}}


def listings(world: World) -> Any:
    """List every bucket except the one to which access logs arrive at any time. `objects` still reads those logs."""
    s3 = world.s3
    found = {}
    for bucket in sorted(set(_names(s3)) - {LOGS}):
        for method in ("list_objects", "list_objects_v2", "list_object_versions", "list_multipart_uploads"):
            found[f"{bucket} {method}"] = _answer(getattr(s3, method), Bucket=bucket)
        found[f"{bucket} by folder"] = _answer(s3.list_objects_v2, Bucket=bucket, Delimiter="/", FetchOwner=True)
    return found


def objects(world: World) -> Any:
    """Each version of each object: its bytes, and all that is known of it."""
    s3 = world.s3
    return {
        f"{bucket} {version['Key']!r} {version['VersionId']}": _version(s3, bucket, version)
        for bucket in _names(s3)
        for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket)
        for version in page.get("Versions", ())
        if not version["Key"].startswith("_anvil/")  # A released projection could write there, but nobody can read it.
    }


def _version(s3: Any, bucket: str, version: Any) -> Any:
    named = {"Bucket": bucket, "Key": version["Key"], "VersionId": version["VersionId"]}
    key = MINE if bucket == CUSTOMER else {}
    read = s3.get_object(**named, **key, ChecksumMode="ENABLED")
    body = read.pop("Body").read()
    wanted = ["ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize"]
    return {
        "bytes": hashlib.sha256(body).hexdigest(),
        "get": plain(read),
        "metadata": read["Metadata"],
        "attributes": _answer(s3.get_object_attributes, **named, **key, ObjectAttributes=wanted),
        "range": _range(s3, named | key, len(body)),
        "tags": _answer(s3.get_object_tagging, **named),
        "acl": _answer(s3.get_object_acl, **named),
        "retention": _answer(s3.get_object_retention, **named),
        "hold": _answer(s3.get_object_legal_hold, **named),
    }


def _range(s3: Any, named: dict[str, Any], size: int) -> str:
    if size < 3:
        return ""
    return hashlib.sha256(s3.get_object(**named, Range=f"bytes={size // 2}-{size - 2}")["Body"].read()).hexdigest()


def identities(world: World) -> Any:
    """By every operation of IAM that lists or describes, for whatever the lists name."""
    iam = world.main.client("iam")
    model, mapping = iam.meta.service_model, iam.meta.method_to_api_mapping
    found: dict[str, Any] = {}
    names: dict[str, set[str]] = {}

    def ask(python: str, arguments: dict[str, str]) -> None:
        reply = _answer(getattr(iam, python), **arguments)
        if reply not in ({"Error": "InvalidAction"}, {"Error": "NoSuchEntity"}):
            found[f"{mapping[python]} {arguments}"] = reply
            for name, value in _texts(reply):
                names.setdefault(name, set()).add(value)

    reading = {
        python: model.operation_model(operation).input_shape
        for python, operation in mapping.items()
        if operation.startswith(("Get", "List")) and "Report" not in operation and "LastAccessed" not in operation
    }
    required = {python: shape.required_members if shape else [] for python, shape in reading.items()}
    for python in (python for python, members in required.items() if not members):
        ask(python, {})
    for member in ("UserName", "GroupName", "RoleName", "OpenIDConnectProviderArn"):
        of_lists = set(names.get(member.replace("OpenIDConnectProviderArn", "Arn"), ()))
        for python in (python for python, members in required.items() if members == [member]):
            for name in sorted(of_lists):
                ask(python, {member: name})
    for arn in sorted(name for name in names.get("Arn", ()) if ":default:policy/" in name):
        for python in (python for python, members in required.items() if members == ["PolicyArn"]):
            ask(python, {"PolicyArn": arn})
        for version in ("v1", "v2"):
            ask("get_policy_version", {"PolicyArn": arn, "VersionId": version})
    return found


def _texts(value: Any) -> Iterator[tuple[str, str]]:
    if isinstance(value, dict):
        for name, each in value.items():
            if isinstance(each, str):
                yield name, each
            yield from _texts(each)
    elif isinstance(value, list):
        for each in value:
            yield from _texts(each)


def control(world: World) -> Any:
    """Return the REST API's lists, without the usage of the buckets to which access logs arrive at any time."""
    lists = {name: _rows(world, f"/api/v1/{name}/") for name in REST_LISTS}
    lists["grants"] = _rows(world, world.grants_path)
    for bucket in lists["buckets"]:
        if bucket["name"] in (LOGS, OTHER_TENANTS_LOGS):
            bucket.update(stored_bytes=0, stored_versions=0)
    return lists


def audit(world: World) -> Any:
    """What was done before; an upgrade may add to it."""
    return {str(row["id"]): row for row in _rows(world, "/api/v1/audit/")}


COMMANDS = (
    "apps_list", "audit_list", "buckets_list", "cluster_status", "config", "credentials_list", "keys_list",
    "leases_list", "nodes_list", "policies_list", "regions_list", "repair_status", "stores_list", "tenants_list",
    "users_list", "webhooks_list",
)  # fmt: skip
_MEASURED = ("read_latency_seconds", "utilization")
"""Fields that are null until a node has run long enough to measure them."""


def commands(world: World) -> Any:
    """Which fields scripts find in what commands print, and of which types."""
    found = {}
    for name in COMMANDS:
        if name == "cluster_status" and not world.clustered:  # 0.1.0 refuses it then
            continue
        done = world.node.command(name, "--format", "json", check=False)
        assert done.stdout, f"{name} printed nothing but: {done.stderr}"
        printed = json.loads(done.stdout)
        if name == "audit_list":
            # The keys of these two fields depend on the action, and the upgrade logs the node's new version.
            printed[0].update({field: {} for field in ("before", "after") if field in printed[0]})
        found[name] = {"exit": done.returncode, "printed": _shape(printed)}
    return found


def _shape(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _shape(0.0 if each is None and name in _MEASURED else each) for name, each in value.items()}
    if isinstance(value, list):
        return [_shape(value[0])] if value else []
    return type(value).__name__


def _rows(world: World, path: str) -> list[Any]:
    page = world.rest("GET", path)
    rows = page["results"]
    while page["next"]:
        page = world.rest("GET", page["next"])
        rows += page["results"]
    return list(rows)


def _names(s3: Any) -> list[str]:
    return [each["Name"] for each in s3.list_buckets()["Buckets"]]


SECTIONS: dict[str, Callable[[World], Any]] = {
    each.__name__: each for each in (buckets, listings, objects, identities, control, audit)
}
SLOW_SECTIONS = {"commands": commands}
"""Each command is a process that takes seconds to start."""


def observe(world: World, names: Iterable[str]) -> dict[str, Any]:
    sections = SECTIONS | SLOW_SECTIONS
    return {name: sections[name](world) for name in names}
