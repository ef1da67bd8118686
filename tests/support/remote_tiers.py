"""Helpers for tests that move objects to a tier in a real S3 store."""

from __future__ import annotations

import secrets
from typing import Any

import requests

from tests.support.crashes.crash_load import content
from tests.support.crashes.drive_node import DriveNode
from tests.support.metadata import rows
from tests.support.packs import PACK_AT_ONCE
from tests.support.programs.other_stores import OtherStore
from tests.support.waiting import wait_until

OPTIONS = PACK_AT_ONCE | {
    "EMBEDDED_DATABASE_MIRRORS": "off",
    "METADATA_SNAPSHOT_INTERVAL_SECONDS": "0",
    "LIFECYCLE_DAY_SECONDS": "1",
}
PART_BYTES = 5 << 20
BODIES = {
    "small": b"the walrus sleeps " * 300,
    "medium": content("medium", 200_000),
    "large": b"the walrus sleeps " * 150_000,
    "parts": content("parts", PART_BYTES + 70_000),
}
_LOCAL = """
    SELECT FROM object_version v LEFT JOIN version_part p ON p.version_row_id = v.id
        LEFT JOIN blob b ON b.id = coalesce(v.blob_id, v.pack_id, p.blob_id)
    WHERE v.size > 1024 AND v.key LIKE %s AND b.stores IS DISTINCT FROM '{}'
    """


class Tier:
    """A new bucket in `store`, which `create` makes a tier of `node`."""

    def __init__(self, node: DriveNode, store: OtherStore, name: str = "") -> None:
        self.node, self.store, self.remote = node, store, store.s3()
        self.bucket = f"cold-{secrets.token_hex(4)}"
        self.name = name or self.bucket.upper()
        self.remote.create_bucket(Bucket=self.bucket)

    @property
    def settings(self) -> dict[str, str]:
        keys = {"access_key": self.store.access_key, "secret_key": self.store.secret_key}
        return {"name": self.name, "url": self.store.url, "bucket": self.bucket, "prefix": "a b/ü", **keys}

    def create(self) -> Tier:
        reply = rest(self.node, "POST", "tiers/", **self.settings)
        assert reply.status_code == 201, reply.text
        return self

    def request(self, method: str, **fields: Any) -> requests.Response:
        return rest(self.node, method, f"tiers/{self.name}/", **fields)

    def object_keys(self) -> list[str]:
        return [each["Key"] for each in self.remote.list_objects_v2(Bucket=self.bucket).get("Contents", [])]

    def read(self, key: str) -> bytes:
        return bytes(self.remote.get_object(Bucket=self.bucket, Key=key)["Body"].read())

    def wait_until_empty(self) -> None:
        copies = "SELECT FROM tier_copy c JOIN tier t ON t.id = c.tier_id WHERE t.name = %s"
        wait_until(lambda: not rows(self.node.databases.regional_url, copies, [self.name]), "all copies are deleted")
        assert self.object_keys() == []


def rest(node: DriveNode, method: str, path: str, **fields: Any) -> requests.Response:
    given, base = node.credentials, f"{node.admin_url}/api/v1/"
    if "token" not in given:
        login = {"username": given["ANVIL_ADMIN_USER"], "password": given["ANVIL_ADMIN_PASSWORD"]}
        given["token"] = requests.post(f"{base}token/", json=login, timeout=60).json()["token"]
    headers = {"Authorization": f"Token {given['token']}"}
    return requests.request(method, base + path, json=fields or None, headers=headers, timeout=60)


def fill(s3: Any, bucket: str, **attributes: str) -> None:
    for key in BODIES.keys() - {"parts"}:
        s3.put_object(Bucket=bucket, Key=key, Body=BODIES[key], **attributes)
    upload = {"Bucket": bucket, "Key": "parts"}
    upload["UploadId"] = s3.create_multipart_upload(**upload, **attributes)["UploadId"]
    pieces = enumerate((BODIES["parts"][:PART_BYTES], BODIES["parts"][PART_BYTES:]), 1)
    parts = [{"PartNumber": n, "ETag": s3.upload_part(**upload, PartNumber=n, Body=body)["ETag"]} for n, body in pieces]
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})


def read_all(s3: Any, bucket: str) -> dict[str, bytes]:
    keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    return {key: s3.get_object(Bucket=bucket, Key=key)["Body"].read() for key in keys}


def delete_all(s3: Any, bucket: str) -> None:
    for each in s3.list_object_versions(Bucket=bucket).get("Versions", []):
        s3.delete_object(Bucket=bucket, Key=each["Key"], VersionId=each["VersionId"])


def transition(s3: Any, bucket: str, storage_class: str) -> None:
    rule = {
        "Status": "Enabled",
        "Filter": {"ObjectSizeGreaterThan": 1},
        "Transitions": [{"Days": 0, "StorageClass": storage_class}],
        "NoncurrentVersionTransitions": [{"NoncurrentDays": 1, "StorageClass": storage_class}],
    }
    s3.put_bucket_lifecycle_configuration(Bucket=bucket, LifecycleConfiguration={"Rules": [rule]})


def is_remote(node: DriveNode, key: str = "%") -> bool:
    return not rows(node.databases.regional_url, _LOCAL, [key])


def wait_until_remote(node: DriveNode) -> None:
    wait_until(lambda: is_remote(node), "all objects are on their tier", pause_seconds=0.1)


def is_restored(s3: Any, bucket: str, key: str) -> bool:
    return 'ongoing-request="false"' in s3.head_object(Bucket=bucket, Key=key)["Restore"]


def expire_restores(node: DriveNode) -> None:
    """Let all restores end in a second, so that the task that is queued for their expiry does the work."""
    soon = "UPDATE object_version SET restored_until = now() + interval '1 s' WHERE restored_until > now() RETURNING 1"
    assert rows(node.databases.regional_url, soon)
