"""aws-cli: the commands of the first minute, copies in parts, and trees synchronised both ways."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.interop.conftest import Tree
from tests.interop.material import MANY_KEYS, BigFile, digests, sha256_of
from tests.support.identities import trust
from tests.support.programs.clients import Clients


def test_the_first_minute(clients: Clients, tmp_path: Path) -> None:
    """As typed in the quick start."""
    (tmp_path / "big.bin").write_bytes(bytes(range(256)) * (20 << 12))  # 20 MiB: three parts
    out = clients.shell(
        "aws s3 mb s3://photos; aws s3 cp --no-progress big.bin s3://photos/; aws s3 ls s3://photos", cwd=tmp_path
    )
    assert "make_bucket: photos" in out
    assert out.rstrip().endswith("20971520 big.bin")
    clients.shell("aws s3 cp --no-progress s3://photos/big.bin back.bin", cwd=tmp_path)
    assert (tmp_path / "back.bin").read_bytes() == (tmp_path / "big.bin").read_bytes()
    assert "photos" in clients.shell("aws s3 ls")
    clients.shell("aws s3 rb --force s3://photos")
    assert "photos" not in clients.shell("aws s3 ls")


@pytest.mark.long
def test_objects(clients: Clients, tmp_path: Path) -> None:
    (tmp_path / "letters").write_bytes(b"abcdefghijklmnopqrstuvwxyz")
    clients.shell(
        "aws s3api create-bucket --bucket awscli-objects >/dev/null\n"
        "aws s3 cp --no-progress letters s3://awscli-objects/ä/1 --content-type text/plain --metadata colour=blue\n"
        "aws s3api copy-object --copy-source awscli-objects/ä/1 --bucket awscli-objects --key ä/2 >/dev/null\n"
        "aws s3api get-object --bucket awscli-objects --key ä/2 --range bytes=3-6 part >/dev/null",
        cwd=tmp_path,
    )
    assert (tmp_path / "part").read_bytes() == b"defg"
    head = json.loads(clients.shell("aws s3api head-object --bucket awscli-objects --key ä/1 --output json"))
    assert (head["ContentType"], head["Metadata"], head["ContentLength"]) == ("text/plain", {"colour": "blue"}, 26)
    query = "--query 'Contents[].[Key,Size]' --output json"
    listed = clients.shell(f"aws s3api list-objects-v2 --bucket awscli-objects --prefix ä/ --max-items 10 {query}")
    assert json.loads(listed) == [["ä/1", 26], ["ä/2", 26]]
    assert clients.shell("aws s3 cp --no-progress s3://awscli-objects/ä/1 -") == "abcdefghijklmnopqrstuvwxyz"
    presigned = clients.shell(
        "curl -sS -o fetched -w '%{http_code}' \"$(aws s3 presign s3://awscli-objects/ä/1)\"", cwd=tmp_path
    )
    assert presigned == "200"
    assert (tmp_path / "fetched").read_bytes() == (tmp_path / "letters").read_bytes()
    clients.shell("aws s3 rm --recursive s3://awscli-objects; aws s3api delete-bucket --bucket awscli-objects")


def test_a_conditional_write_does_not_replace_an_object(clients: Clients, bucket: str, tmp_path: Path) -> None:
    (tmp_path / "one").write_bytes(b"1")
    put = f"aws s3api put-object --bucket {bucket} --key k --body one --if-none-match '*'"
    assert "PreconditionFailed" in clients.shell(f"{put} >/dev/null; ! {put} 2>&1", cwd=tmp_path)


@pytest.mark.long
def test_an_archived_object_is_readable_only_after_a_restore(clients: Clients, bucket: str, tmp_path: Path) -> None:
    (tmp_path / "old").write_bytes(b"cold")
    copy = f"aws s3 cp --no-progress s3://{bucket}/old back"
    clients.shell(f"aws s3 cp --no-progress --storage-class GLACIER old s3://{bucket}; ! {copy}", cwd=tmp_path)
    assert not (tmp_path / "back").exists()
    restore = f"aws s3api restore-object --bucket {bucket} --key old --restore-request Days=1"
    clients.shell(f"{restore}; {copy}", cwd=tmp_path)
    assert (tmp_path / "back").read_bytes() == b"cold"


@pytest.mark.long
def test_a_copy_in_parts(clients: Clients, big_object: str, big_file: BigFile, bucket: str, tmp_path: Path) -> None:
    clients.shell(
        f"aws s3 cp --no-progress 's3://{big_object}' s3://{bucket}/copy\n"
        f"aws s3 cp --no-progress s3://{bucket}/copy back",
        cwd=tmp_path,
    )
    assert sha256_of(tmp_path / "back") == big_file.sha256
    (tmp_path / "back").unlink()


@pytest.mark.long
def test_a_tree_there_and_back(clients: Clients, tree: Tree, bucket: str, crowded: str, tmp_path: Path) -> None:
    clients.shell(f"aws s3 sync --only-show-errors '{tree.folder}' s3://{bucket}/in/")
    clients.shell(f"aws s3 sync --only-show-errors s3://{bucket}/in/ back", cwd=tmp_path)
    assert digests(tmp_path / "back") == tree.digests
    again = clients.shell(f"aws s3 sync back s3://{bucket}/in/ --size-only", cwd=tmp_path)
    assert again == "", "nothing had changed"
    gone = sorted(tree.digests)[0]
    (tmp_path / "back" / gone).unlink()
    clients.shell(f"aws s3 sync --only-show-errors --delete --size-only back s3://{bucket}/in/", cwd=tmp_path)
    keys = clients.shell(f"aws s3api list-objects-v2 --bucket {bucket} --query 'Contents[].Key' --output json")
    assert json.loads(keys) == sorted((f"in/{name}" for name in tree.digests if name != gone), key=str.encode)
    assert len(clients.shell(f"aws s3 ls s3://{crowded}").splitlines()) == MANY_KEYS


@pytest.mark.long
def test_moves_filters_and_a_stream(clients: Clients, bucket: str, tmp_path: Path) -> None:
    for name in ("one.jpg", "two.jpg", "notes.txt"):
        (tmp_path / "photos" / name).parent.mkdir(exist_ok=True)
        (tmp_path / "photos" / name).write_text(name)
    moved = clients.shell(
        f"aws s3 mv --recursive --only-show-errors photos s3://{bucket}/in --exclude '*' --include '*.jpg'; ls photos\n"
        f"aws s3 mv --only-show-errors s3://{bucket}/in/one.jpg s3://{bucket}/out/1.jpg\n"
        f"echo streamed | aws s3 cp - s3://{bucket}/stream; rclone lsf -R --files-only anvil:{bucket} | sort",
        cwd=tmp_path,
    )
    assert moved.splitlines() == ["notes.txt", "in/two.jpg", "out/1.jpg", "stream"]


def test_a_website(clients: Clients, bucket: str) -> None:
    clients.shell(f"aws s3 website s3://{bucket} --index-document index.html --error-document error.html")
    kept = json.loads(clients.shell(f"aws s3api get-bucket-website --bucket {bucket} --output json"))
    assert kept == {"IndexDocument": {"Suffix": "index.html"}, "ErrorDocument": {"Key": "error.html"}}


@pytest.mark.long
def test_a_profile_assumes_a_role(clients: Clients, tmp_path: Path) -> None:
    """As typed from the page on IAM; the CLI asks STS by itself."""
    everybody = trust({"AWS": "*"})
    (tmp_path / "config").write_text(
        "[profile reader]\nrole_arn = arn:aws:iam::default:role/reader\ncredential_source = Environment\n"
    )
    attach = "attach-role-policy --role-name reader --policy-arn arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess"
    clients.shell(
        f"aws iam create-role --role-name reader --assume-role-policy-document '{everybody}'; aws iam {attach}"
    )
    reader = f"AWS_CONFIG_FILE={tmp_path}/config aws --profile reader"
    assert ":assumed-role/reader/" in clients.shell(f"{reader} sts get-caller-identity")
    assert "AccessDenied" in clients.shell(f"{reader} s3 ls >/dev/null; ! {reader} s3 mb s3://of-a-reader 2>&1")
