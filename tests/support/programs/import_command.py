"""Runs `anvil import s3` as a process, from a store with the alias `old` to a node."""

from __future__ import annotations

import json
import os
import subprocess
import uuid
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from tests.support.node_process import PRESENT, node_environment


class Account(Protocol):
    @property
    def url(self) -> str: ...
    @property
    def region(self) -> str: ...
    @property
    def access_key(self) -> str: ...
    @property
    def secret_key(self) -> str: ...


@dataclass(frozen=True)
class Run:
    status: int
    counts: dict[str, dict[str, int]]
    """For each bucket, the counts that are not zero."""
    messages: str


@dataclass(frozen=True)
class Importer:
    source: Account
    target: Account
    home: Path

    def write_aliases(self) -> None:
        aliases = self.home / ".config" / "anvil" / "aliases.json"
        aliases.parent.mkdir(parents=True, exist_ok=True)
        aliases.write_text(json.dumps({"old": _alias(self.source), "new": _alias(self.target)}))

    def run(self, *arguments: str) -> Run:
        self.write_aliases()
        inherited = {name: value for name, value in node_environment().items() if not name.startswith("XDG_")}
        finished = subprocess.run(
            PRESENT.command("import_s3", "--json", "--to", "new:", *arguments),
            env=inherited | {"HOME": str(self.home), "AWS_EC2_METADATA_DISABLED": "true"},
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
        assert "Traceback" not in finished.stderr, finished.stderr
        lines = [json.loads(line) for line in finished.stdout.splitlines()]
        counts = {
            line.pop("bucket"): {name: count for name, count in line.items() if count and name != "bucket"}
            for line in lines
            if "bucket" in line
        }
        return Run(finished.returncode, counts, finished.stderr)


def _alias(account: Account) -> dict[str, str]:
    return {name: getattr(account, name) for name in ("url", "region", "access_key", "secret_key")}


def make_bucket(s3: Any, *, versioning: bool = False, **arguments: Any) -> str:
    name = f"import-{uuid.uuid4().hex[:12]}"
    s3.create_bucket(Bucket=name, **arguments)
    if versioning:
        s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    return name


def history(s3: Any, bucket: str) -> list[tuple[Any, ...]]:
    """Return the key, id, second, ETag and latest flag of every version and delete marker."""
    found = s3.list_object_versions(Bucket=bucket)
    return [
        (each["Key"], each["VersionId"], int(each["LastModified"].timestamp()), each.get("ETag"), each["IsLatest"])
        for each in found.get("Versions", []) + found.get("DeleteMarkers", [])
    ]


def content(s3: Any, bucket: str, key: str) -> bytes:
    return bytes(s3.get_object(Bucket=bucket, Key=key)["Body"].read())


def public_policy(bucket: str, *others: dict[str, Any]) -> str:
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement, *others]})


def upload(s3: Any, bucket: str, key: str, sizes: list[int], **checksum: str) -> None:
    named = {"Bucket": bucket, "Key": key}
    named["UploadId"] = s3.create_multipart_upload(**named, **checksum)["UploadId"]
    parts = []
    for number, size in enumerate(sizes, 1):
        reply = s3.upload_part(**named, PartNumber=number, Body=os.urandom(size), **checksum)
        fields = ("ETag", *(f"Checksum{algorithm}" for algorithm in checksum.values()))
        parts.append({"PartNumber": number} | {name: reply[name] for name in fields})
    s3.complete_multipart_upload(**named, MultipartUpload={"Parts": parts})
