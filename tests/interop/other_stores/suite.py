"""Backups, tiers, replication, import and `sync` against one other store.

Each test observes what works there, and compares it with the store's row in the manual's table. A module that imports
these tests provides the fixture `product`, whose parameters are keys of `REAL` or `MOCKS`.
"""

from __future__ import annotations

import gzip
import json
import random
import secrets
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError

from anvil.s3.part_plan import SMALL_BYTES
from tests.support.crashes.drive_node import DriveNode, drive_node
from tests.support.doubles.aws_s3 import aws_s3
from tests.support.doubles.rented_stores import B2, R2, Google
from tests.support.metadata import rows
from tests.support.node_process import PRESENT, ROOT
from tests.support.programs.import_command import Importer, content, make_bucket, upload
from tests.support.programs.other_stores import OtherStore
from tests.support.programs.user_commands import Anvil
from tests.support.remote_tiers import BODIES, OPTIONS, Tier, delete_all, fill, is_remote, read_all, rest
from tests.support.requests import replication
from tests.support.s3_node import App
from tests.support.waiting import wait_until

REAL = {"Ceph RGW": "ceph", "Garage": "garage", "MinIO": "minio", "SeaweedFS": "seaweedfs"}
"""The fixture of each real store."""
MOCKS = {"Backblaze B2": B2, "Cloudflare R2": R2, "Google Cloud Storage": Google}
TAGS = {"a b": "c+d"}
TAGGING = "a%20b=c%2Bd"
ENABLED = {"Status": "Enabled"}
_WAITING = """
    SELECT FROM task WHERE kind = 'ReplicateBucket' UNION ALL
    SELECT FROM object_version WHERE bucket_id = %s AND coalesce(replication, 'PENDING') = 'PENDING'
    """


def manual_table() -> dict[str, dict[str, str]]:
    section = (ROOT / "docs/use/anvil-command.md").read_text().partition("## Other stores\n")[2].partition("\n## ")[0]
    lines = [[cell.strip() for cell in line.strip("|").split("|")] for line in section.splitlines() if line[:1] == "|"]
    return {cells[0]: dict(zip(lines[0], cells, strict=True)) for cells in lines[2:]}


@dataclass(frozen=True)
class Product:
    store: OtherStore
    s3: Any
    row: dict[str, str]

    def bucket(self, *, locked: bool = False) -> str:
        """Create a bucket with versioning, if the store has it."""
        name = make_bucket(self.s3, ObjectLockEnabledForBucket=locked)
        with suppress(ClientError):
            self.s3.put_bucket_versioning(Bucket=name, VersioningConfiguration=ENABLED)
        return name

    def stored(self, bucket: str) -> list[str]:
        """Return the key of each version, delete marker or, without versioning, object."""
        with suppress(ClientError):
            listed = self.s3.list_object_versions(Bucket=bucket)
            if found := [each["Key"] for each in listed.get("Versions", []) + listed.get("DeleteMarkers", [])]:
                return sorted(found)
        return self.keys(bucket)

    def keys(self, bucket: str) -> list[str]:
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=bucket)
        return sorted(each["Key"] for page in pages for each in page.get("Contents", []))

    def tags(self, bucket: str, key: str) -> dict[str, str]:
        if not self.s3.head_object(Bucket=bucket, Key=key)["ResponseMetadata"]["HTTPHeaders"].get(
            "x-amz-tagging-count"
        ):
            return {}
        return {tag["Key"]: tag["Value"] for tag in self.s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"]}

    def is_public(self, bucket: str, key: str) -> bool:
        with suppress(ClientError, KeyError):
            return replication.is_public(self.s3, bucket, key)
        return False


def open_product(request: pytest.FixtureRequest) -> Iterator[Product]:
    row = manual_table()[request.param]
    if request.param in REAL:
        store = request.getfixturevalue(REAL[request.param])
        yield Product(store, store.s3(), row)
    else:
        with aws_s3(MOCKS[request.param]()) as mock:
            yield Product(mock.store, mock.store.s3(), row)


@pytest.fixture(scope="module")
def drive(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DriveNode]:
    with drive_node(tmp_path_factory.mktemp("node"), 1, OPTIONS) as started:
        started.start()
        yield started


def account(app: App) -> OtherStore:
    return OtherStore(app.url, app.access_key, app.secret_key, app.region)


def test_backups(drive: DriveNode, product: Product) -> None:
    s3, far = drive.app.s3(), product.bucket()
    bucket, body = make_bucket(s3), random.randbytes(SMALL_BYTES + 1)

    def backup(command: str, *arguments: str) -> str:
        line = PRESENT.command("backup", command, f"s3://{far}/anvil", *arguments)
        environment = {**drive.life.environ, **product.store.environment()}
        done = subprocess.run(line, env=environment, capture_output=True, text=True, timeout=300, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stderr

    s3.put_object(Bucket=bucket, Key="old", Body=random.randbytes(2 << 20))
    backup("create")
    first = product.keys(far)
    delete_all(s3, bucket)
    s3.put_object(Bucket=bucket, Key="new", Body=body)
    backup("create", "--keep=1")
    pruned = set(first) - set(product.keys(far))
    assert pruned and pruned.isdisjoint(product.stored(far))
    backup("verify")
    delete_all(s3, bucket)
    backup("restore", "--bucket", bucket)
    assert read_all(s3, bucket) == {"new": body}
    delete_all(s3, bucket)
    warning = backup("schedule")
    backup("schedule", "--remove")
    assert product.row["Backups"] == ("unprotected" if "keeps no versions" in warning else "yes")


def test_tiers(drive: DriveNode, product: Product) -> None:
    s3, tier = drive.app.s3(), Tier(drive, product.store)
    reply = rest(drive, "POST", "tiers/", **tier.settings | {"bucket": (versioned := product.bucket())})
    assert product.row["Tiers"] == ("yes" if reply.ok else "without versioning"), reply.text
    if reply.ok:
        tier.bucket = versioned
    else:
        assert "deleted data would stay" in reply.text
        tier.create()
    bucket = make_bucket(s3)
    fill(s3, bucket, StorageClass=tier.name)
    wait_until(lambda: all(is_remote(drive, key) for key in BODIES), "the objects are on the tier", pause_seconds=0.1)
    assert tier.object_keys() and read_all(s3, bucket) == BODIES
    delete_all(s3, bucket)
    tier.wait_until_empty()
    assert (product.stored(tier.bucket), tier.request("GET").json()["problem"]) == ([], "")
    assert tier.request("DELETE").ok


class Replication:
    """A new bucket of the node that replicates to a new bucket of the other store."""

    def __init__(self, drive: DriveNode, product: Product) -> None:
        self._drive, self.s3, self.far = drive, drive.app.s3(), product.bucket(locked=True)
        self.bucket = make_bucket(self.s3, ObjectLockEnabledForBucket=True, ObjectOwnership="ObjectWriter")
        self.s3.delete_public_access_block(Bucket=self.bucket)
        store, name = product.store, f"remote-{secrets.token_hex(4)}"
        keys = {"access_key": store.access_key, "secret_key": store.secret_key}
        assert rest(drive, "POST", "remotes/", tenant="default", name=name, url=store.url, **keys).ok
        replication.replicate(
            self.s3, self.bucket, replication.with_markers(f"arn:minio:replication::{name}:{self.far}")
        )

    def object(self, key: str) -> dict[str, str]:
        return {"Bucket": self.bucket, "Key": key}

    def problems(self, *command: str) -> dict[str, str]:
        """Wait until nothing is pending, and return the status and the reason of each key with a problem."""
        if command:
            self._drive.command(*command, "--bucket", self.bucket)
        urls = self._drive.databases
        [(bucket_id,)] = rows(urls.global_url, "SELECT id FROM control_bucket WHERE name = %s", [self.bucket])
        wait_until(lambda: not rows(urls.regional_url, _WAITING, [bucket_id]), "nothing is pending", pause_seconds=0.1)
        listed = self._drive.command("replication_status", "--bucket", self.bucket, "--problems", "--format=jsonl")
        return {row["key"]: f"{row['status']} {row['reason']}" for row in map(json.loads, listed.stdout.splitlines())}


def test_replication(drive: DriveNode, product: Product) -> None:
    source, until = Replication(drive, product), datetime.now(UTC).replace(microsecond=0) + timedelta(days=1)
    s3, far, at = source.s3, source.far, source.object
    for key in ("history", "deleted", "later tags", "later locks", "public", "private again"):
        s3.put_object(**at(key), Body=key.encode(), ACL="public-read" if key.startswith("p") else "private")
    s3.put_object(**at("history"), Body=b"second")
    s3.delete_object(**at("deleted"))
    s3.put_object(**at("tags"), Body=random.randbytes(3 << 20), Tagging=TAGGING)
    s3.put_object(**at("redirect"), Body=b"x", WebsiteRedirectLocation="/history")
    locks = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": until, "ObjectLockLegalHoldStatus": "ON"}
    s3.put_object(**at("locks"), Body=b"x", **locks)
    parts, checksum = at("tagged parts"), {"ChecksumAlgorithm": "CRC32"}
    started = s3.create_multipart_upload(**parts, **checksum, ChecksumType="FULL_OBJECT", Tagging=TAGGING)
    parts["UploadId"] = started["UploadId"]
    sent = s3.upload_part(**parts, **checksum, PartNumber=1, Body=b"x")
    part = {"PartNumber": 1, "ETag": sent["ETag"], "ChecksumCRC32": sent["ChecksumCRC32"]}
    s3.complete_multipart_upload(**parts, MultipartUpload={"Parts": [part]})
    upload(s3, source.bucket, "uneven", [5 << 20, 6 << 20, 1], ChecksumAlgorithm="CRC32")
    source.problems()
    s3.put_object_tagging(**at("later tags"), Tagging={"TagSet": [{"Key": k, "Value": v} for k, v in TAGS.items()]})
    s3.put_object_retention(**at("later locks"), Retention={"Mode": "GOVERNANCE", "RetainUntilDate": until})
    s3.put_object_legal_hold(**at("later locks"), LegalHold={"Status": "ON"})
    s3.put_object_acl(**at("private again"), ACL="private")
    problems, stored = source.problems(), product.stored(far)

    has_locks = "locks" not in problems
    for key in ("locks", "later locks"):
        if has_locks:
            assert locks.items() <= product.s3.head_object(Bucket=far, Key=key).items() and key not in problems
        else:
            assert problems[key].startswith("FAILED")
    assert [text for key, text in problems.items() if text.startswith("FAILED") and "locks" not in key] == []
    for key, body in read_all(s3, source.bucket).items():
        assert (key == "locks" and not has_locks) or content(product.s3, far, key) == body
    has_tags = product.tags(far, "tags") == TAGS
    for key in ("tags", "later tags", "tagged parts"):
        assert (product.tags(far, key) == TAGS, "tags" not in problems.get(key, "")) == (has_tags, has_tags), key
    has_acls = product.is_public(far, "public")
    assert ("public" not in problems, product.is_public(far, "private again")) == (has_acls, False)
    assert "deleted" not in product.keys(far) and problems.keys().isdisjoint(("history", "deleted", "private again"))
    kept = {"versions": stored.count("history") == 2, "tags": has_tags, "locks": has_locks, "ACLs": has_acls}
    assert product.row["Replicas keep"] == (", ".join(name for name, is_kept in kept.items() if is_kept) or "content")

    s3.delete_object_tagging(**at("tags"))
    problems.pop("tags", None)
    assert source.problems("replication_start", "--again") == problems
    assert (product.stored(far), content(product.s3, far, "history")) == (stored, b"second")
    s3.delete_bucket_replication(Bucket=source.bucket)


def test_import(drive: DriveNode, product: Product, tmp_path: Path) -> None:
    s3, old, bucket = drive.app.s3(), product.s3, product.bucket()
    packed = gzip.compress(b"a line\n" * 500)
    for key, body in (("a b+c", b"first"), ("a b+c", b"second"), ("empty", b"")):
        old.put_object(Bucket=bucket, Key=key, Body=body)
    old.put_object(Bucket=bucket, Key="packed", Body=packed, ContentEncoding="gzip")
    upload(old, bucket, "parts", [5 << 20, 3])
    importer = Importer(product.store, drive.app, tmp_path)
    for run in (importer.run(f"old:{bucket}"), importer.run(f"old:{bucket}")):
        is_reported = "noncurrent versions" in run.messages
        assert run.status == is_reported, run.messages
    assert "copied" not in run.counts[bucket]
    expected = {"a b+c": b"second", "empty": b"", "packed": packed, "parts": content(old, bucket, "parts")}
    assert read_all(s3, bucket) == expected
    has_versions = len(s3.list_object_versions(Bucket=bucket, Prefix="a b")["Versions"]) == 2
    assert product.row["Import"] == ("current objects" if is_reported else "yes")
    assert has_versions == (product.stored(bucket).count("a b+c") == 2)
    delete_all(s3, bucket)


def test_sync(drive: DriveNode, product: Product, anvil: Anvil) -> None:
    s3, far = drive.app.s3(), make_bucket(product.s3)
    bucket, back = make_bucket(s3), make_bucket(s3)
    bodies = {"a b+c": b"small", "large": random.randbytes(SMALL_BYTES + (4 << 20))}
    for key, body in bodies.items():
        s3.put_object(Bucket=bucket, Key=key, Body=body, Tagging=TAGGING)
    product.s3.put_object(Bucket=far, Key="surplus", Body=b"x")
    anvil.set(**account(drive.app).environment())
    anvil.alias("far", product.store)
    line = ("sync", "--delete", f"s3://{bucket}", f"far:{far}")
    if (result := anvil(*line)).status:
        assert result.errors.count("--no-tags") == len(bodies), result.errors
        anvil.succeeds(*line, "--no-tags")
    assert product.row["`sync`"] == ("with `--no-tags`" if result.status else "yes")
    assert anvil.succeeds(*line) == ""
    assert read_all(product.s3, far) == bodies
    anvil.succeeds("sync", f"far:{far}", f"s3://{back}")
    assert read_all(s3, back) == bodies
    for key in bodies:
        tags = {tag["Key"]: tag["Value"] for tag in s3.get_object_tagging(Bucket=back, Key=key)["TagSet"]}
        assert tags == ({} if result.status else TAGS)
    anvil.succeeds("sync", f"far:{far}", "here")
    anvil.succeeds("mv", "-r", "here", f"far:{far}/up")
    assert content(product.s3, far, "up/large") == bodies["large"]
    for each in (bucket, back):
        delete_all(s3, each)
