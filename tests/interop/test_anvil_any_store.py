"""`anvil sync`, `mv` and `rm` against Anvil, MinIO, SeaweedFS, Garage and a mock of AWS, checked with boto3.

`CLIENT_TREES=200` runs the property test with more seeds.
"""

from __future__ import annotations

import io
import json
import os
import random
import shutil
import socket
import tarfile
import uuid
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from anvil.s3.client import S3Client
from anvil.s3.part_plan import SMALL_BYTES
from anvil_cli.transfers import object_copy
from tests.support.doubles.aws_s3 import aws_s3
from tests.support.programs.other_stores import OtherStore, garage, minio, seaweedfs
from tests.support.programs.user_commands import Anvil, anvil, read_files, write_files
from tests.support.s3_node import S3Node

__all__ = ["anvil", "garage", "minio", "seaweedfs"]

REAL_STORES = ("anvil_store", "minio", pytest.param("seaweedfs", marks=pytest.mark.long), "garage")
SEEDS = range(int(os.environ.get("CLIENT_TREES", "2")))
STEPS = ("a", "a b", "a+b", "a-", "a.txt", "a0", "a%20b", "A", "ü", "u\u0308x", "x&y=<z>", "q?#", "[1]", "😀", "~")
"""Names that differ in their encoding, or that sort on either side of the slash after `a`."""


@dataclass(frozen=True)
class Bucket:
    s3: Any
    name: str

    def __str__(self) -> str:
        return f"s3://{self.name}"

    def fill(self, contents: Mapping[str, str]) -> None:
        for key, text in contents.items():
            self.s3.put_object(Bucket=self.name, Key=key, Body=text.encode())

    def contents(self, prefix: str = "") -> dict[str, str]:
        """Return the objects below `prefix` without folder markers."""
        pages = self.s3.get_paginator("list_objects_v2").paginate(Bucket=self.name, Prefix=prefix)
        keys = [found["Key"] for page in pages for found in page.get("Contents", []) if found["Key"][-1] != "/"]
        return {key.removeprefix(prefix): self.read(key).decode() for key in keys}

    def read(self, key: str) -> bytes:
        return bytes(self.s3.get_object(Bucket=self.name, Key=key)["Body"].read())


def new_bucket(store: OtherStore) -> Bucket:
    made = Bucket(store.s3(), f"client-{uuid.uuid4().hex}")
    made.s3.create_bucket(Bucket=made.name)
    return made


@pytest.fixture(scope="module")
def anvil_store(s3_node: S3Node) -> OtherStore:
    app = s3_node.main
    return OtherStore(app.url, app.access_key, app.secret_key, app.region)


@pytest.fixture(scope="module")
def aws_mock() -> Iterator[OtherStore]:
    with aws_s3() as s3:
        yield s3.store


@pytest.fixture(params=[*REAL_STORES, "aws_mock"])
def bucket(request: pytest.FixtureRequest, anvil: Anvil) -> Bucket:
    store: OtherStore = request.getfixturevalue(request.param)
    anvil.set(**store.environment())
    return new_bucket(store)


def random_tree(chance: random.Random, base: Mapping[str, str]) -> dict[str, str]:
    """Keep, change or drop each file of `base`, and add files, some of which replace a folder or a file."""
    tree = {name: chance.choice((text, text + "+")) for name, text in base.items() if chance.random() < 0.7}
    steps = ["a", *chance.sample(STEPS, 5)]
    for _ in range(12):
        name = "/".join(chance.choices(steps, k=chance.randint(1, 3)))
        tree = {other: text for other, text in tree.items() if not (is_within(other, name) or is_within(name, other))}
        tree[name] = base.get(name, "") + "x" * chance.randrange(3)
    return tree


def is_within(name: str, folder: str) -> bool:
    return f"{name}/".startswith(f"{folder}/")


def split(tree: Mapping[str, str], folder: str) -> tuple[dict[str, str], dict[str, str]]:
    inside = {name: text for name, text in tree.items() if is_within(name, folder)}
    return inside, {name: text for name, text in tree.items() if name not in inside}


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.long
def test_random_trees(anvil: Anvil, bucket: Bucket, seed: int) -> None:
    chance = random.Random(seed)
    first = random_tree(chance, {})
    write_files("source", first)
    anvil.succeeds("sync", "source", f"{bucket}/up")
    anvil.succeeds("cp", "-r", f"{bucket}/up", "mirror")
    assert bucket.contents("up/") == read_files("mirror") == first

    excluded = chance.choice(sorted(first)).partition("/")[0]
    exclude = ("--exclude", chance.choice(("/", "./")) + excluded)
    second = random_tree(chance, first)
    shutil.rmtree("source")
    write_files("source", second)
    expected = split(first, excluded)[0] | split(second, excluded)[1]
    for line in (("source", f"{bucket}/up", *exclude), (f"{bucket}/up", "mirror"), ("mirror", f"{bucket}/up")):
        anvil.succeeds("sync", "--delete", *line)
        assert anvil.succeeds("sync", "--delete", *line) == ""
    assert bucket.contents("up/") == read_files("mirror") == expected
    anvil.succeeds("diff", "--checksum", "mirror", f"{bucket}/up")

    inside, outside = split(expected, excluded)
    anvil.succeeds("mv", "-r", f"{bucket}/up", f"{bucket}/moved", *exclude)
    assert (bucket.contents("up/"), bucket.contents("moved/")) == (inside, outside)
    anvil.succeeds("mv", "-r", f"{bucket}/up", f"{bucket}/moved", "back")
    assert (bucket.contents(), read_files("back")) == ({}, expected)
    anvil.succeeds("mv", "-r", "back", f"{bucket}/last")
    anvil.succeeds("rm", "-r", f"{bucket}/last", *exclude)
    assert (bucket.contents("last/"), read_files("back")) == (inside, {})


def test_removing_a_folder_marker_keeps_what_is_in_the_folder(anvil: Anvil, bucket: Bucket) -> None:
    bucket.fill({"d/": "", "d/e/": "", "d/e/keep": "k", "d/e/old": "o", "d/empty/": ""})
    anvil.succeeds("mv", "-r", f"{bucket}/d", f"{bucket}/moved", "--exclude", "keep")
    bucket.fill({"d/e/": ""})
    anvil.succeeds("rm", "-r", f"{bucket}/d", "--exclude", "keep")
    assert bucket.contents() == {"d/e/keep": "k", "moved/e/old": "o"}
    anvil.succeeds("sync", "--delete", f"{bucket}/moved", "here")
    assert (read_files("here"), Path("here/empty").is_dir()) == ({"e/old": "o"}, True)


def test_keys_that_a_store_may_treat_as_paths_are_never_merged(
    anvil: Anvil, bucket: Bucket, aws_mock: OtherStore
) -> None:
    source = new_bucket(aws_mock)
    contents = {key: f"text of {key}" for key in ("a/b", "a\\b", "a//b", "/a/b", "a/./b", "a/c/../b")}
    source.fill(contents)
    anvil.alias("source", aws_mock)
    result = anvil("mv", "-r", f"source:{source.name}", str(bucket))
    left, moved = source.contents(), bucket.contents()
    assert (left | moved, left.keys() & moved.keys(), result.status) == (contents, set(), bool(left))


def test_a_move_to_another_spelling_of_the_same_path_loses_nothing(anvil: Anvil, bucket: Bucket) -> None:
    bucket.fill({"a/b": "text"})
    for arguments in ((f"{bucket}/a//b", f"{bucket}/a/b"), ("-r", f"{bucket}//a", f"{bucket}/a")):
        assert anvil("mv", *arguments).status > 0
        assert bucket.contents() == {"a/b": "text"}


def test_an_object_that_changes_before_its_deletion_stays(
    anvil: Anvil, bucket: Bucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    """MinIO and Garage ignore conditions on deletions, so the client must look again."""

    def put(store: S3Client, *arguments: Any, original: Any = S3Client.put) -> Any:
        bucket.fill({"surplus": "new"})
        return original(store, *arguments)

    def copy(store: S3Client, *arguments: Any, original: Any = S3Client.copy) -> Any:
        etag = original(store, *arguments)
        bucket.fill({"surplus": "newer"})
        return etag

    bucket.fill({"surplus": "old"})
    write_files("here", {"file": "f"})
    monkeypatch.setattr(S3Client, "put", put)
    monkeypatch.setattr(S3Client, "copy", copy)
    assert anvil("sync", "--delete", "here", str(bucket)).status == 1
    assert anvil("mv", f"{bucket}/surplus", f"{bucket}/moved").status == 1
    assert bucket.contents() == {"file": "f", "surplus": "newer", "moved": "new"}


@pytest.mark.parametrize("name", REAL_STORES)
@pytest.mark.long
def test_a_large_file_is_moved_through_a_store(
    anvil: Anvil, aws_mock: OtherStore, name: str, request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(object_copy, "MAX_COPY_BYTES", SMALL_BYTES)  # so that the store copies in parts
    store: OtherStore = request.getfixturevalue(name)
    here, there = new_bucket(store), new_bucket(aws_mock)
    anvil.set(**store.environment())
    anvil.alias("there", aws_mock)
    content = random.Random(0).randbytes(SMALL_BYTES + (1 << 20))
    Path("large").write_bytes(content)
    anvil.succeeds("cp", "large", f"{here}/kept/")
    anvil.succeeds("diff", "--checksum", ".", f"{here}/kept")
    stations = ("large", f"{here}/a", f"{here}/b", f"there:{there.name}/c", f"{here}/d", "back")
    for index in range(5):
        anvil.succeeds("mv", *stations[index : index + 2])
    assert (os.listdir(), Path("back").read_bytes() == content) == (["back"], True)
    assert [found["Key"] for found in here.s3.list_objects_v2(Bucket=here.name)["Contents"]] == ["kept/large"]


def test_tags_move_with_an_object_or_the_source_stays(
    anvil: Anvil, anvil_store: OtherStore, minio: OtherStore, garage: OtherStore
) -> None:
    first, second, third = new_bucket(anvil_store), new_bucket(minio), new_bucket(garage)
    for name, store in (("first", anvil_store), ("second", minio), ("third", garage)):
        anvil.alias(name, store)
    first.s3.put_object(Bucket=first.name, Key="f", Body=b"x", Tagging="a%20b=c%2Bd")
    anvil.succeeds("mv", f"first:{first.name}/f", f"second:{second.name}")
    assert second.s3.get_object_tagging(Bucket=second.name, Key="f")["TagSet"] == [{"Key": "a b", "Value": "c+d"}]
    onwards = ("mv", f"second:{second.name}/f", f"third:{third.name}")
    assert ("--no-tags" in anvil(*onwards).errors, second.contents()) == (True, {"f": "x"})
    anvil.succeeds(*onwards, "--no-tags")
    assert (second.contents(), third.contents()) == ({}, {"f": "x"})


def test_metadata_from_another_store_is_no_command(anvil: Anvil, anvil_store: OtherStore, garage: OtherStore) -> None:
    source, target = new_bucket(garage), new_bucket(anvil_store)
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        tar.addfile(tarfile.TarInfo("ledger"))
    for key, body, metadata in (
        ("tar", archive.getvalue(), {"snowball-auto-extract": "true"}),
        ("link", b"", {"anvil-link": "ledger"}),
    ):
        source.s3.put_object(Bucket=source.name, Key=key, Body=body, Metadata=metadata)
    target.fill({"ledger": "true figures"})
    anvil.set(**anvil_store.environment())
    anvil.alias("other", garage)
    anvil.succeeds("cp", "-r", f"other:{source.name}", f"{target}/in")
    assert target.contents() == {"ledger": "true figures", "in/link": "", "in/tar": archive.getvalue().decode()}


def test_links_are_copied_as_their_targets(anvil: Anvil, anvil_store: OtherStore, minio: OtherStore) -> None:
    bucket, other = new_bucket(anvil_store), new_bucket(minio)
    anvil.set(**anvil_store.environment())
    anvil.alias("other", minio)
    bucket.fill({"in/april": "old", "in/june": "new"})
    for month, text in (("june", "new"), ("april", "old")):
        bucket.s3.put_object(Bucket=bucket.name, Key="in/latest", Metadata={"anvil-link": f"in/{month}"})
        for target in ("here", f"other:{other.name}", f"{bucket}/copy"):
            anvil.succeeds("sync", "--delete", f"{bucket}/in", target)
        expected = {"april": "old", "june": "new", "latest": text}
        assert read_files("here") == other.contents() == bucket.contents("copy/") == expected
    for line in ((f"{bucket}/in", "here"), ("here", f"{bucket}/in"), (f"{bucket}/in", f"other:{other.name}")):
        assert anvil.succeeds("sync", "--delete", *line) == anvil.succeeds("diff", *line) == ""
    anvil.succeeds("mv", "-r", f"{bucket}/in", "moved", "--jobs", "1")
    assert (read_files("moved"), bucket.contents("in/")) == (expected, {})


def test_a_link_becomes_an_object_before_its_target_is_deleted(anvil: Anvil, anvil_store: OtherStore) -> None:
    bucket = new_bucket(anvil_store)
    anvil.set(**anvil_store.environment())
    write_files("here", {"latest": "text"})
    bucket.fill({"in/june": "text"})
    bucket.s3.put_object(Bucket=bucket.name, Key="in/latest", Metadata={"anvil-link": "in/june"})
    anvil.succeeds("sync", "--delete", "here", f"{bucket}/in")
    assert bucket.contents() == {"in/latest": "text"}


def test_a_move_within_a_bucket_keeps_the_kms_key(anvil: Anvil, anvil_store: OtherStore) -> None:
    bucket = new_bucket(anvil_store)
    anvil.set(**anvil_store.environment())
    put = bucket.s3.put_object(Bucket=bucket.name, Key="a", Body=b"x", ServerSideEncryption="aws:kms")
    anvil.succeeds("mv", f"{bucket}/a", f"{bucket}/b")
    assert bucket.s3.head_object(Bucket=bucket.name, Key="b")["SSEKMSKeyId"] == put["SSEKMSKeyId"]


def test_a_broken_link_is_reported_and_can_be_removed(anvil: Anvil, anvil_store: OtherStore) -> None:
    bucket = new_bucket(anvil_store)
    anvil.set(**anvil_store.environment())
    bucket.fill({"target": "text"})
    bucket.s3.put_object(Bucket=bucket.name, Key="link", Metadata={"anvil-link": "target"})
    anvil.succeeds("sync", str(bucket), "here")
    anvil.succeeds("rm", f"{bucket}/target")
    result = anvil("sync", "--delete", str(bucket), "here")
    assert (result.status, "link to a missing object" in result.errors) == (1, True)
    assert read_files("here") == {"link": "text", "target": "text"}
    anvil.succeeds("rm", f"{bucket}/link")
    assert bucket.contents() == {}


@pytest.mark.parametrize("bucket", ["anvil_store", "minio"], indirect=True)
def test_stat_and_versions(anvil: Anvil, bucket: Bucket) -> None:
    bucket.s3.put_bucket_versioning(Bucket=bucket.name, VersioningConfiguration={"Status": "Enabled"})
    old = bucket.s3.put_object(Bucket=bucket.name, Key="a", Body=b"old", Metadata={"team": "blue"})["VersionId"]
    marker = bucket.s3.delete_object(Bucket=bucket.name, Key="a")["VersionId"]
    bucket.fill({"ab": "other", "d/e": ""})

    rows = map(json.loads, anvil.succeeds("ls", "--versions", "--json", f"{bucket}/a").splitlines())
    found = [(row["version_id"], row["latest"], row["delete_marker"]) for row in rows]
    assert found == [(marker, True, True), (old, False, False)]
    for flags, last in (((), "d/"), (("-r",), "d/e")):
        lines = anvil.succeeds("ls", "--versions", *flags, str(bucket)).splitlines()
        assert [line.split()[-1] for line in lines] == ["a", "a", "ab", last]

    shown = json.loads(anvil.succeeds("stat", "--json", f"--version-id={old}", f"{bucket}/a"))
    assert (shown["size"], shown["version_id"], shown["metadata"]) == (3, old, {"team": "blue"})
    assert "is a delete marker" in anvil("stat", f"--version-id={marker}", f"{bucket}/a").errors
    partial = anvil("stat", f"{bucket}/a", f"{bucket}/ab")
    assert partial.status == 1
    assert "size 5" in " ".join(partial.output.split())
    assert json.loads(anvil.succeeds("stat", "--json", str(bucket)))["versioning"] == "Enabled"
    assert "no such bucket" in anvil("stat", f"{bucket}-missing").errors


@pytest.mark.parametrize("bucket", ["anvil_store", "garage"], indirect=True)
def test_finding_objects_in_an_unversioned_bucket(anvil: Anvil, bucket: Bucket) -> None:
    bucket.fill({"2026/Bobcat.JPG": "", "cats/dog.png": ""})
    for name in ("cat", "*.jpg", "26/bob"):
        assert anvil.succeeds("find", str(bucket), "--name", name) == f"{bucket}/2026/Bobcat.JPG\n"
    assert anvil.succeeds("ls", "--versions", f"{bucket}/cats").split()[-3:] == ["null", "latest", "cats/dog.png"]
    assert "needs the full name of one object" in anvil("share", f"{bucket}/cats").errors


def test_endpoint_url_overrides_the_environment(anvil: Anvil, anvil_store: OtherStore, aws_mock: OtherStore) -> None:
    made = new_bucket(anvil_store)
    anvil.set(**{**anvil_store.environment(), "AWS_ENDPOINT_URL": aws_mock.url, "AWS_ENDPOINT_URL_S3": aws_mock.url})
    assert made.name in anvil.succeeds("ls", "--endpoint-url", anvil_store.url)


@pytest.mark.parametrize("name", ["anvil_store", "minio"])
def test_wrong_keys_do_not_replace_an_alias(anvil: Anvil, name: str, request: pytest.FixtureRequest) -> None:
    store: OtherStore = request.getfixturevalue(name)
    command = ("alias", "set", "--region", store.region, "work", store.url, store.access_key)
    assert anvil(*command, store.secret_key) == (0, "", "")
    refused = anvil(*command, "wrong-secret")
    assert refused.status == 1
    assert "rejects these keys" in refused.errors
    anvil.succeeds("ls", "work:")


def test_the_console_is_not_mistaken_for_a_store(anvil: Anvil, s3_node: S3Node) -> None:
    url = f"http://127.0.0.1:{s3_node.process.admin_port}"
    for command in (("alias", "set", "work", url, "key", "secret"), ("ls", "--endpoint-url", url)):
        result = anvil(*command)
        assert result.status == 1
        assert "not the console's" in result.errors


def test_an_alias_for_an_offline_store_is_saved_with_a_notice(anvil: Anvil) -> None:
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        result = anvil("alias", "set", "work", f"http://127.0.0.1:{refusing.getsockname()[1]}", "key", "secret")
    assert result.status == 0
    assert "could not be verified" in result.errors
    assert anvil.succeeds("alias", "list").startswith("work")
