"""Lets a real MinIO write a volume, and records what a store answers about it."""

from __future__ import annotations

import base64
import hashlib
import os
import random
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from anvil.s3.path_ranges import expand_path_ranges
from anvil.s3.protocol import content_md5
from anvil_cli.minio_volume.keys import MinioSecrets
from anvil_cli.minio_volume.source import MinioVolume
from tests.support.node_process import ROOT
from tests.support.programs.import_command import public_policy
from tests.support.programs.minio_access import UNTIL, admin_session, document, rule
from tests.support.programs.other_stores import OtherStore, minio_server
from tests.support.s3_node import App

MIB = 1 << 20
ROOT_KEY = {"MINIO_ROOT_USER": "minio-admin", "MINIO_ROOT_PASSWORD": "the-root-password"}
KMS_KEY = {"MINIO_KMS_SECRET_KEY": f"my-key:{base64.b64encode(bytes(range(32))).decode()}"}
ONLY_MINIO = {"MINIO_REGION": "", "MINIO_DEFAULT_BUCKETS": ""}
COMPRESSION = {"MINIO_COMPRESSION_ENABLE": "on", "MINIO_COMPRESSION_ALLOW_ENCRYPTION": "on"}
KEYS = ("alice", "bob", "disabled", "alice-app", "root-app")
"""The access keys that `add_identities` creates."""
_OLD_MINIO = ROOT / ".cache" / "old-minio" / "bin" / "minio"
OBJECT_FIELDS = (
    *("ContentLength", "ETag", "LastModified", "ContentType", "ContentEncoding", "ContentLanguage", "CacheControl"),
    *("ContentDisposition", "ExpiresString", "Metadata", "TagCount", "SSEKMSKeyId", "ObjectLockMode"),
    *("ObjectLockRetainUntilDate", "ObjectLockLegalHoldStatus"),
)


@dataclass(frozen=True)
class Volume:
    directory: Path
    drives: Sequence[str] = ("data",)
    is_old: bool = False
    has_kms: bool = True

    @property
    def variables(self) -> dict[str, str]:
        return ROOT_KEY | (KMS_KEY if self.has_kms else {})

    @property
    def arguments(self) -> list[str]:
        return [str(self.directory / each) for each in self.drives]

    @property
    def paths(self) -> list[Path]:
        return [Path(path) for each in self.arguments for path in expand_path_ranges(each)]

    def open(self, **variables: str) -> MinioVolume:
        """Open the volume as an import with these additional variables does."""
        given = self.variables | variables
        secrets = MinioSecrets.parse(*(given.get(name, "") for name in ROOT_KEY | KMS_KEY))
        return MinioVolume(self.paths, secrets, given)

    @contextmanager
    def minio(self, **variables: str) -> Iterator[App]:
        if self.is_old and not _OLD_MINIO.exists():
            pytest.skip("the old MinIO is not installed: run `make test-tools`, which needs micromamba")
        self.directory.mkdir(exist_ok=True)
        settings, executable = self.variables | COMPRESSION | variables, str(_OLD_MINIO) if self.is_old else ""
        with minio_server(self.directory, settings, drives=self.drives, executable=executable) as store:
            yield as_app(store)


def as_app(store: OtherStore) -> App:
    return App(store.url, store.region, store.access_key, store.secret_key)


def file_states(directory: Path, *, without: str = ".anvil") -> dict[str, tuple[int, ...]]:
    """Return the size, time, mode and owner of everything below a directory. Any write would change them."""
    found = {}
    for parent, folders, files in os.walk(directory):
        folders[:] = [name for name in folders if name != without]
        for path in (Path(parent, name) for name in (*folders, *files)):
            status = path.lstat()
            found[str(path)] = (status.st_size, status.st_mtime_ns, status.st_mode, status.st_uid)
    return found


def log_lines(size: int, seed: int = 0) -> bytes:
    """Return text with short and long repetitions and random runs, which needs every element of a compressor."""
    chance, text = random.Random(seed), bytearray()
    while len(text) < size:
        text += b"%d GET /photos/%d.jpg 200\n" % (len(text), chance.randrange(1000))
        if chance.random() < 0.001:
            count = 2 ** chance.randrange(18)
            text += chance.choice((chance.randbytes(count), bytes(count), text[:count]))
    return bytes(text[:size])


def put_parts(s3: Any, place: dict[str, str], parts: dict[int, bytes], **attributes: str) -> None:
    checksum = {name: value for name, value in attributes.items() if name == "ChecksumAlgorithm"}
    named = place | {"UploadId": s3.create_multipart_upload(**place, **attributes)["UploadId"]}
    sent = []
    for number, body in parts.items():
        reply = s3.upload_part(**named, PartNumber=number, Body=body, **checksum)
        fields = ("ETag", *(f"Checksum{algorithm}" for algorithm in checksum.values()))
        sent.append({"PartNumber": number} | {name: reply[name] for name in fields})
    s3.complete_multipart_upload(**named, MultipartUpload={"Parts": sent})


def add_objects(s3: Any, *, has_kms: bool = True) -> None:
    """Write every kind of object. MinIO compresses the keys that end in `.log`."""
    noise, text = random.Random(1).randbytes(6 * MIB), log_lines(6 * MIB)
    s3.meta.events.register("before-call.s3", add_content_md5)
    s3.create_bucket(Bucket="logs")  # Anvil has a directory of this name.
    s3.create_bucket(Bucket="empty")
    encryptions = {"plain": {}}
    if has_kms:
        encryptions |= {"s3": {"ServerSideEncryption": "AES256"}, "kms": {"ServerSideEncryption": "aws:kms"}}
    for folder, encryption in encryptions.items():
        for suffix, content in (("bin", noise), ("log", text)):
            for size in (0, 1, 5000, 65536, MIB, 2 * MIB + 1):
                s3.put_object(Bucket="logs", Key=f"{folder}/{size}.{suffix}", Body=content[:size], **encryption)
            place = {"Bucket": "logs", "Key": f"{folder}/parts.{suffix}"}
            put_parts(s3, place, {1: content[: 5 * MIB + 3], 3: content[-70000:]}, **encryption)
        place = {"Bucket": "logs", "Key": f"{folder}/checksum"}
        s3.put_object(**place, Body=noise[:999], ChecksumAlgorithm="SHA256", **encryption)
        place["Key"] += "-parts"
        put_parts(s3, place, {1: noise[: 5 * MIB], 2: noise[:9]}, ChecksumAlgorithm="CRC32", **encryption)
    for key in ("folder/", "folder/file", "a b/ü+%&.txt", "a-b", "a/b", "a/xl.meta.txt"):
        s3.put_object(Bucket="logs", Key=key, Body=b"" if key.endswith("/") else key.encode())
    s3.put_object(
        Bucket="logs",
        Key="described",
        Body=b"{}",
        Tagging="team=red&a%20b=c%2Bd",
        ContentType="application/json",
        CacheControl="max-age=60",
        ContentLanguage="de",
        ContentDisposition='attachment; filename="a b"',
        ContentEncoding="identity",
        Expires=UNTIL,
        Metadata={"camera-model": "X 100", "n": "1"},
    )
    s3.put_bucket_policy(Bucket="logs", Policy=public_policy("logs"))
    s3.put_bucket_tagging(Bucket="logs", Tagging={"TagSet": [{"Key": "owner", "Value": "ops"}]})
    expiry = {"ID": "old", "Status": "Enabled", "Filter": {"Prefix": "tmp/"}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(Bucket="logs", LifecycleConfiguration={"Rules": [expiry]})
    _add_versions(s3, noise)


def add_content_md5(params: dict[str, Any], **_: Any) -> None:
    """The old MinIO requires this header for settings and locks, and boto3 no longer sends it."""
    if params["method"] == "PUT":
        body = params["body"] if isinstance(params["body"], bytes) else params["body"].getvalue()
        params["headers"]["Content-MD5"] = content_md5(body)["content-md5"]


def _add_versions(s3: Any, noise: bytes) -> None:
    s3.create_bucket(Bucket="history")
    s3.put_object(Bucket="history", Key="report", Body=b"before versioning")
    s3.put_bucket_versioning(Bucket="history", VersioningConfiguration={"Status": "Enabled"})
    for key, body in (("report", noise[:300000]), ("report", b"latest"), ("deleted", b"gone"), ("folder/", b"")):
        s3.put_object(Bucket="history", Key=key, Body=body)
    s3.delete_object(Bucket="history", Key="deleted")
    erased = s3.put_object(Bucket="history", Key="report", Body=b"erased")["VersionId"]
    s3.delete_object(Bucket="history", Key="report", VersionId=erased)
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    s3.put_object(Bucket="locked", Key="held", Body=b"held", ObjectLockLegalHoldStatus="ON")
    s3.put_object(Bucket="locked", Key="kept", Body=b"k", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=UNTIL)
    s3.put_object(Bucket="locked", Key="later", Body=b"later")
    s3.put_object_retention(Bucket="locked", Key="later", Retention={"Mode": "GOVERNANCE", "RetainUntilDate": UNTIL})
    default = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 3}}}
    s3.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration=default)


def add_identities(root: App) -> None:
    with admin_session(root) as admin:
        admin.policy("no-history", rule("Allow", "*"), rule("Deny", "GetObject", "history/*"))
        admin.user("alice", "no-history")
        admin.user("bob")
        admin.group("readers", "bob", policies="readonly")
        admin.user("disabled", "readwrite")
        admin.set_status("disabled", "disabled")
        admin.account("alice-app", "alice", policy=document(rule("Allow", "GetObject", "locked/* history/*")))
        admin.account("root-app")
        admin.set_quota("logs", 1 << 30)


def answers(root: App, *, with_keys: bool = True) -> dict[str, Any]:
    """Return what a store says about its buckets and versions, and what each of `KEYS` may read."""
    s3, found = root.s3(), {}
    for bucket in (each["Name"] for each in s3.list_buckets()["Buckets"]):
        found[bucket] = bucket_settings(s3, bucket)
        for page in s3.get_paginator("list_object_versions").paginate(Bucket=bucket):
            for each in (*page.get("Versions", ()), *page.get("DeleteMarkers", ())):
                place = {"Bucket": bucket, "Key": each["Key"], "VersionId": each["VersionId"]}
                listed = (each["IsLatest"], int(each["LastModified"].timestamp()), each.get("Size"))
                found[" ".join(place.values())] = (listed, _version(s3, place) if "Size" in each else None)
    if with_keys:
        with admin_session(root) as admin:
            found["quota"] = admin.quota("logs")
            for name in KEYS:
                paths = ("/history/report", "/locked/held", "/logs/a-b")
                found[name] = [admin.key(name).raw("GET", path).status for path in paths]
    return found


def bucket_settings(s3: Any, bucket: str) -> list[Any]:
    def read(operation: str, field: str) -> Any:
        try:
            return getattr(s3, f"get_{operation}")(Bucket=bucket).get(field)
        except ClientError as error:
            assert error.response["ResponseMetadata"]["HTTPStatusCode"] == 404, error
            return None

    return [
        read("bucket_versioning", "Status"),
        read("object_lock_configuration", "ObjectLockConfiguration"),
        read("bucket_tagging", "TagSet"),
        read("bucket_lifecycle_configuration", "Rules"),
        read("bucket_policy", "Policy") is not None,
    ]


def _version(s3: Any, place: dict[str, str]) -> dict[str, Any]:
    reply = s3.get_object(**place, ChecksumMode="ENABLED")
    found = {name: reply[name] for name in OBJECT_FIELDS if name in reply}
    found["SSEKMSKeyId"] = "SSEKMSKeyId" in found
    if "checksum" in place["Key"]:
        found["checksums"] = [reply.get(name, "").partition("-")[0] for name in ("ChecksumSHA256", "ChecksumCRC32")]
    tags = sorted((tag["Key"], tag["Value"]) for tag in s3.get_object_tagging(**place)["TagSet"])
    return found | {"content": hashlib.sha256(reply["Body"].read()).hexdigest(), "tags": tags}
