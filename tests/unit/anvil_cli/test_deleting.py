"""`sync --delete` and `rm` delete only what is selected, unchanged, and known to be absent at the source."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest

from tests.support.doubles.aws_s3 import AwsS3, Request, Response, error
from tests.support.programs.user_commands import Anvil, anvil, aws, read_files, write_files

__all__ = ["anvil", "aws"]


@pytest.mark.parametrize("pattern", ["keep", "keep/", "keep/*", "./keep", "/keep/**", "**/keep", "keep/a", "*/a"])
def test_every_spelling_of_an_exclusion_protects(anvil: Anvil, aws: AwsS3, pattern: str) -> None:
    write_files("site", {"index": "i"})
    for command in (("rm", "-r", "--force"), ("sync", "--delete", "site")):
        aws.fill("b", {"keep/a/1": "kept", "old/b": "old"})
        anvil.succeeds(*command, "s3://b", "--exclude", pattern)
        assert aws.contents("b").keys() - {"index"} == {"keep/a/1"}


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("rm -r s3://b --exclude keep", "--force"),
        ("rm -r s3://b --include *", "--force"),
        ("rm -r s3://b/www --exclude www/uploads", "write '/uploads'"),
        ("rm -r s3://b/www --exclude s3://b/www/uploads", "matches nothing"),
        ("sync --delete site s3://b/www --exclude ./site/uploads", "write '/uploads'"),
        ("sync --delete site s3://b/www --exclude {}/site/uploads/", "write '/uploads/'"),
        ("rm s3://b/\u00fc", "looks the same"),
        ("rm s3://b/www/uploads/a s3://b/missing", "there is no object"),
    ],
)
def test_a_doubtful_command_deletes_nothing(anvil: Anvil, aws: AwsS3, line: str, said: str) -> None:
    contents = {"www/uploads/a": "a", "u\u0308": "b"}
    write_files("site", {"index": "i"})
    aws.fill("b", contents)
    result = anvil(*line.format(Path.cwd()).split())
    assert (result.status > 0, said in result.errors, aws.contents("b")) == (True, True, contents)


def test_a_pattern_may_repeat_the_name_of_its_folder_if_that_exists(anvil: Anvil, aws: AwsS3) -> None:
    write_files("app", {"app/cache/x": "x", "cache/y": "y"})
    anvil.succeeds("sync", "--delete", "app", "s3://b", "--exclude", "app/cache")
    assert aws.contents("b") == {"cache/y": "y"}


def test_rm_applies_patterns_without_force_and_to_named_keys(anvil: Anvil, aws: AwsS3) -> None:
    aws.fill("b", {"a b.tmp": "", "keep/c": "", "d": ""})
    anvil.succeeds("rm", "-r", "s3://b", "--include", "*.tmp")
    anvil.succeeds("rm", "s3://b/keep/c", "s3://b/d", "--exclude", "keep")
    assert aws.contents("b") == {"keep/c": ""}


@pytest.mark.parametrize("line", ["rm -r --force s3://b", "sync --delete site s3://b"])
def test_an_object_that_was_replaced_after_the_listing_stays(anvil: Anvil, aws: AwsS3, line: str) -> None:
    write_files("site", {"index": "i"})
    aws.fill("b", {"busy": "old", "idle": "old"})
    aws.before = lambda request: aws.fill("b", {"busy": "new"}) if "delete" in request.query else None
    result = anvil(*line.split())
    assert (result.status, "has changed" in result.errors) == (1, True)
    assert aws.contents("b").items() - {("index", "i")} == {("busy", "new")}


@pytest.mark.parametrize("code", ["NotImplemented", "AccessDenied"])
def test_deleting_works_where_conditions_are_refused(anvil: Anvil, aws: AwsS3, code: str) -> None:
    def refuse(request: Request) -> Response | None:
        if b"<ETag>" not in request.body and not (request.method == "DELETE" and "if-match" in request.headers):
            return None
        aws.fill("b", {"all/busy": "new"})
        return error(403, code)

    aws.fill("b", {"all/busy": "old", "all/idle": "old", "all/\x01": "old", "one": "1"})
    aws.before = refuse
    assert anvil("rm", "-r", "s3://b/all").status == 1
    anvil.succeeds("mv", "s3://b/one", "one")
    assert aws.contents("b") == {"all/busy": "new"}


def test_what_is_behind_a_skipped_link_or_pipe_stays(anvil: Anvil, aws: AwsS3) -> None:
    write_files(".", {"site/index": "i", "elsewhere/a": "a"})
    Path("site/linked").symlink_to("../elsewhere")
    Path("site/unmounted").symlink_to("../nothing")
    os.mkfifo("site/pipe")
    kept = {"linked/a": "a", "linked/gone": "g", "unmounted/b": "b", "pipe": "p"}
    aws.fill("b", {**kept, "old": "o"})
    result = anvil("sync", "--delete", "site", "s3://b")
    assert (result.status, aws.contents("b")) == (1, {**kept, "index": "i"})
    anvil.succeeds("sync", "--delete", "site", "s3://b", "--exclude", "linked", "--exclude", "unmounted")


def test_an_unreadable_folder_stops_deletions_unless_it_is_excluded(
    anvil: Anvil, aws: AwsS3, monkeypatch: pytest.MonkeyPatch
) -> None:
    def scandir(path: str, original: Any = os.scandir) -> Any:
        if path == "site/z":  # file modes would not stop root
            raise PermissionError(13, "Permission denied")
        return original(path)

    write_files("site", {"index": "i", "z/a": "a"})
    aws.fill("b", {"a-old": "o", "z/a": "a"})
    monkeypatch.setattr(os, "scandir", scandir)
    assert anvil("sync", "--delete", "site", "s3://b").status == 1
    assert aws.contents("b").keys() == {"a-old", "index", "z/a"}
    anvil.succeeds("sync", "--delete", "site", "s3://b", "--exclude", "z/")
    assert aws.contents("b").keys() == {"index", "z/a"}


def test_a_renamed_file_keeps_its_old_object_while_the_upload_fails(anvil: Anvil, aws: AwsS3) -> None:
    write_files("site", {"new": "text"})
    aws.fill("b", {"former": "text"})
    aws.before = lambda request: error(403, "QuotaExceeded") if request.method == "PUT" else None
    result = anvil("sync", "--delete", "site", "s3://b")
    assert (result.status, "nothing was deleted" in result.errors, aws.contents("b")) == (1, True, {"former": "text"})


def test_a_file_that_appears_or_changes_during_a_sync_stays(anvil: Anvil, aws: AwsS3) -> None:
    def meanwhile(request: Request) -> None:
        if (request.method, request.key) == ("GET", "first"):
            aws.fill("b", {"late": "text"})
            write_files("here", {"edited": "new text"})

    write_files("here", {"late": "text", "edited": "old", "gone": "g"})
    aws.fill("b", {"first": "f"})
    aws.before = meanwhile
    assert anvil("sync", "--delete", "s3://b", "here").status == 1
    assert read_files("here") == {"first": "f", "late": "text", "edited": "new text"}


@pytest.mark.parametrize(
    "page", [b"<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>", b"<html>Sign in</html>"]
)
def test_a_listing_that_breaks_off_is_an_error(anvil: Anvil, aws: AwsS3, page: bytes) -> None:
    contents = {str(number): "x" for number in range(10)}
    aws.fill("b", contents)
    write_files("here", contents)
    aws.before = lambda request: Response(body=page) if "continuation-token" in request.query else None
    assert (anvil("sync", "--delete", "s3://b", "here").status, read_files("here")) == (1, contents)


def test_a_source_with_only_excluded_files_counts_as_empty(anvil: Anvil, aws: AwsS3) -> None:
    write_files("drive", {".DS_Store": "x"})
    aws.fill("b", {"photo": "p"})
    result = anvil("sync", "--delete", "drive", "s3://b", "--exclude", ".DS_Store")
    assert (result.status, "would empty" in result.errors, aws.contents("b")) == (1, True, {"photo": "p"})


def test_a_symbolic_link_becomes_a_file_before_its_target_is_deleted(anvil: Anvil, aws: AwsS3) -> None:
    contents = {"latest": "june", "chained": "june", "may": "may", "stays": "may"}
    aws.fill("b", contents)
    write_files("here", {"june": "june", "may": "may"})
    for name, target in (("latest", "june"), ("middle", "june"), ("chained", "middle"), ("stays", "may")):
        Path("here", name).symlink_to(target)
    anvil.succeeds("sync", "--delete", "s3://b", "here")
    assert (read_files("here"), Path("here/stays").is_symlink()) == (contents, True)


def test_files_and_folders_replace_each_other(anvil: Anvil, aws: AwsS3) -> None:
    write_files("here", {"item/deep/part": "p", "box": "b", "old/x": "x", "marked/y": "y"})
    Path("here/hollow/inner").mkdir(parents=True)
    contents = {"item": "i", "box/part": "p", "hollow": "h"}
    aws.fill("b", {**contents, "marked/": ""})
    anvil.succeeds("sync", "--delete", "s3://b", "here")
    assert (read_files("here"), sorted(os.listdir("here"))) == (contents, ["box", "hollow", "item", "marked"])
    assert anvil.succeeds("sync", "--delete", "s3://b", "here") == ""
    assert anvil.succeeds("sync", "--delete", "here", "s3://b") == ""


def test_a_change_in_the_second_of_the_last_upload_is_found(anvil: Anvil, aws: AwsS3) -> None:
    write_files("here", {"changed": "new", "same": "old"})
    aws.fill("b", {"changed": "old", "same": "old"})
    for name, found in aws.buckets["b"].items():
        os.utime(f"here/{name}", (found.modified + 0.5,) * 2)
    assert anvil.succeeds("sync", "here", "s3://b") == "here/changed -> s3://b/changed\n"


def test_a_dry_run_changes_nothing(anvil: Anvil, aws: AwsS3) -> None:
    write_files("here", {"item/part": "p"})
    aws.fill("b", {"item": "i"})
    assert anvil.succeeds("sync", "--delete", "--dry-run", "s3://b", "here").splitlines() == [
        "would remove here/item/part",
        "would copy s3://b/item -> here/item",
    ]
    for line in ("sync --delete here s3://b", "mv -r here s3://b", "rm -r --force s3://b"):
        anvil.succeeds(*line.split(), "--dry-run")
    assert (read_files("here"), aws.contents("b")) == ({"item/part": "p"}, {"item": "i"})


def test_keys_and_messages_of_the_store_cannot_steer_a_terminal(anvil: Anvil, aws: AwsS3) -> None:
    key = "a\x9b2J\u202e"
    aws.fill("b", {key: "text"})
    aws.before = lambda request: error(400, key) if request.method == "POST" else None
    result = anvil("rm", "-r", "--force", "--json", "s3://b")
    assert json.loads(result.output)["name"] == f"s3://b/{key}"
    assert (result.output + result.errors).isascii()
