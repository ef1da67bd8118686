"""Random requests that change objects and buckets, on either store."""

from __future__ import annotations

import json
import random
from collections.abc import Collection
from typing import Any

from tests.interop.minio_histories.observation import RIGHTS_BUCKET, listed_versions, plain_client
from tests.support.programs.minio_access import UNTIL, document, rule
from tests.support.programs.minio_volumes import MIB, put_parts
from tests.support.s3_node import App

_KEYS = ("a", "b.log", "c/d", "c/e.log", "f g/ü+%.dat", "h/part.1", "folder/")
"""MinIO compresses the keys that end in `.log`."""
_SIZES = (0, 1, 5000, 5000, 65536, 300_000, MIB + 1)
_ENCRYPTIONS = ({}, {}, {"ServerSideEncryption": "AES256"}, {"ServerSideEncryption": "aws:kms"})
_CHECKSUMS = ({}, {}, *({"ChecksumAlgorithm": name} for name in ("CRC32", "SHA1", "SHA256")))
_LOCKED = "locked"
_MIN_BUCKETS = 3


class ObjectSteps:
    """Each step returns its description, or "" if there was nothing to apply it to."""

    def __init__(self, root: App, chance: random.Random, trip: int, closed_buckets: Collection[str] = ()) -> None:
        """`closed_buckets` have lost their policy at Anvil, so that a new one would stop their import."""
        self._s3, self._chance, self._trip, self._closed = plain_client(root), chance, trip, closed_buckets

    def close(self) -> None:
        self._s3.close()

    def create_first_buckets(self) -> None:
        for bucket in (RIGHTS_BUCKET, "plain", "versioned", "site"):
            self._s3.create_bucket(Bucket=bucket)
        self._s3.create_bucket(Bucket=_LOCKED, ObjectLockEnabledForBucket=True)
        self._s3.put_bucket_versioning(Bucket="versioned", VersioningConfiguration={"Status": "Enabled"})
        self._publish("site")
        for folder in "ab":
            self._s3.put_object(Bucket=RIGHTS_BUCKET, Key=f"{folder}/file", Body=b"private")

    def step(self, *, at_minio: bool) -> str:
        weights = {self._put: 12, self._delete: 4, self._delete_version: 4, self._tag: 3, self._close_bucket: 2}
        weights[self._delete_bucket] = 1
        if at_minio:
            weights |= {self._put: 24, self._copy: 16, self._put_parts: 3, self._lock: 4, self._set_versioning: 3}
            weights |= {self._publish: 2, self._create_bucket: 1}
        [action], bucket = self._chance.choices(list(weights), list(weights.values())), self._bucket()
        detail = action(bucket)
        return detail and f"{bucket}: {detail}"

    def _buckets(self) -> list[str]:
        return sorted(each["Name"] for each in self._s3.list_buckets()["Buckets"] if each["Name"] != RIGHTS_BUCKET)

    def _bucket(self) -> str:
        return self._chance.choice(self._buckets())

    def _version(self, bucket: str, *, may_be_marker: bool = False) -> dict[str, str]:
        versions = [each for each in listed_versions(self._s3, bucket) if may_be_marker or "Size" in each]
        if not versions:
            return {}
        chosen = self._chance.choice(versions)
        return {"Bucket": bucket, "Key": chosen["Key"], "VersionId": chosen["VersionId"]}

    def _content(self, size: int) -> bytes:
        pattern = self._chance.randbytes(self._chance.choice((50, size + 1)))
        return (pattern * (size // len(pattern) + 1))[:size]

    def _attributes(self) -> dict[str, Any]:
        number = str(self._chance.randrange(1000))
        headers = ({}, {"Metadata": {"n": number}}, {"Tagging": f"n={number}"}, {"CacheControl": f"max-age={number}"})
        chosen = map(self._chance.choice, (headers, _ENCRYPTIONS, _CHECKSUMS))
        return {"ContentType": "image/png"} | {name: value for each in chosen for name, value in each.items()}

    def _put(self, bucket: str) -> str:
        key, attributes = self._chance.choice(_KEYS), self._attributes()
        size = self._chance.choice(_SIZES)
        if key.endswith("/"):
            size = 0
            attributes.pop("ServerSideEncryption", None)  # MinIO would return the ETag without decrypting it.
        self._s3.put_object(Bucket=bucket, Key=key, Body=self._content(size), **attributes)
        return f"put {key} with {size} bytes and {attributes}"

    def _put_parts(self, bucket: str) -> str:
        key, attributes = self._chance.choice(_KEYS[:-1]), self._attributes()
        sizes = self._chance.choice(({}, {1: 5 * MIB}, {2: 5 * MIB + 1})) | {3: self._chance.choice(_SIZES)}
        parts = {number: self._content(size) for number, size in sizes.items()}
        put_parts(self._s3, {"Bucket": bucket, "Key": key}, parts, **attributes)
        return f"upload {key} with the parts {sizes} and {attributes}"

    def _copy(self, bucket: str) -> str:
        source = self._version(self._chance.choice((bucket, self._bucket())))
        if not source or bucket == _LOCKED or source["Key"].endswith("/"):
            return ""
        key = self._chance.choice((source["Key"], self._chance.choice(_KEYS[:-1])))
        attributes: dict[str, Any] = dict(self._chance.choice(_ENCRYPTIONS))
        if (bucket, key) == (source["Bucket"], source["Key"]):
            attributes |= {"MetadataDirective": "REPLACE", "Metadata": {"copy": "yes"}, "ContentType": "image/gif"}
            if self._trip or self._chance.random() < 0.5:
                del source["VersionId"]  # With it, MinIO changes the version in place, which is a conflict later.
        self._s3.copy_object(Bucket=bucket, Key=key, CopySource=source, **attributes)
        return f"copy {source} to {key} with {attributes}"

    def _delete(self, bucket: str) -> str:
        if not (version := self._version(bucket)):
            return ""
        self._s3.delete_object(Bucket=bucket, Key=version["Key"])
        return f"delete {version['Key']}"

    def _delete_version(self, bucket: str) -> str:
        if bucket == _LOCKED or not (version := self._version(bucket, may_be_marker=True)):
            return ""
        self._s3.delete_object(**version)
        return f"delete {version}"

    def _tag(self, bucket: str) -> str:
        if not (version := self._version(bucket)):
            return ""
        tag = {"Key": "a b", "Value": f"+{self._chance.randrange(1 << 30)}"}
        self._s3.put_object_tagging(**version, Tagging={"TagSet": [tag]})
        return f"tag {version} with {tag}"

    def _lock(self, bucket: str) -> str:
        # MinIO replaces a folder object in place, whatever its lock.
        if bucket != _LOCKED or not (version := self._version(bucket)) or version["Key"].endswith("/"):
            return ""
        if (kind := self._chance.choice(("ON", "OFF", "GOVERNANCE"))) == "GOVERNANCE":
            self._s3.put_object_retention(**version, Retention={"Mode": kind, "RetainUntilDate": UNTIL})
        else:
            self._s3.put_object_legal_hold(**version, LegalHold={"Status": kind})
        return f"lock {version}: {kind}"

    def _set_versioning(self, bucket: str) -> str:
        if bucket in (_LOCKED, "plain"):
            return ""
        status = self._chance.choice(("Enabled", "Suspended"))
        self._s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})
        return f"set versioning to {status}"

    def _publish(self, bucket: str) -> str:
        if bucket in self._closed:
            return ""
        policy = document(rule("Allow", "ListBucket", bucket, Principal={"AWS": ["*"]}))
        self._s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
        return "make it public"

    def _close_bucket(self, bucket: str) -> str:
        self._s3.delete_bucket_policy(Bucket=bucket)
        return "delete its policy"

    def _create_bucket(self, _bucket: str) -> str:
        name = f"trip-{self._trip}" if self._trip else "site"
        if name in self._buckets():
            return ""
        self._s3.create_bucket(Bucket=name)
        return f"create {name} beside it"

    def _delete_bucket(self, bucket: str) -> str:
        if bucket == _LOCKED or len(self._buckets()) <= _MIN_BUCKETS:
            return ""
        for each in list(listed_versions(self._s3, bucket)):
            self._s3.delete_object(Bucket=bucket, Key=each["Key"], VersionId=each["VersionId"])
        self._s3.delete_bucket(Bucket=bucket)
        return "delete it"
