"""Later imports bring back nothing that was deleted, and `remove-minio` deletes only what it has verified."""

from __future__ import annotations

import os
import re
import shutil
import sqlite3
import uuid
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command

from anvil_cli.s3_import import journal_set
from anvil_cli.s3_import.target_record import RecordUnavailable
from anvil_site.node.start.minio_directories import import_problem
from dataplane.crypto.sealed_body import seal_body
from tests.support.minio_admin import add_service_account, admin, attempt
from tests.support.programs.import_command import Importer, content, make_bucket, public_policy
from tests.support.programs.minio_access import admin_session, rule
from tests.support.programs.minio_volumes import MIB, Volume, file_states, put_parts
from tests.support.s3_node import App, S3Node, refusal
from tests.support.waiting import wait_until


@dataclass(frozen=True)
class Move:
    """Runs the import commands in this process, from a volume into a tenant of its own."""

    volume: Volume
    target: App
    home: Path
    capture: pytest.CaptureFixture[str]

    def run(self, *arguments: str, status: int = 0, source: App | None = None) -> str:
        Importer(source or self.target, self.target, self.home).write_aliases()
        found, message = 0, ""
        try:
            call_command(*arguments, "--to=new:")
        except CommandError as error:
            found, message = error.returncode, str(error)
        text = "".join(self.capture.readouterr()) + message
        assert found == status, text
        return text

    def imports(self, *flags: str, status: int = 0) -> str:
        return self.run("import_minio", *self.volume.arguments, *flags, status=status)

    def imports_server(self, minio: App, *flags: str, status: int = 0) -> str:
        return self.run("import_minio", "old:", "--skip=root-key", *flags, status=status, source=minio)

    @contextmanager
    def as_last_release(self) -> Iterator[None]:
        """Make the block's import leave only a local journal, with the tables of release 0.3.0."""

        def refuse(_admin: object) -> None:
            raise RecordUnavailable("an earlier release")

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(journal_set, "read_imports", refuse)
            yield
        added = ("sender", "unsent", "settled", "gaps", "configurations", "deleted_entities", "fingerprint_keys")
        for path in (*self.home.glob("state/**/*.sqlite"), *self.home.glob("state/**/*.db")):
            with closing(sqlite3.connect(path)) as database:
                for table in added:
                    database.execute(f"DROP TABLE IF EXISTS {table}")

    def removes(self, *flags: str, status: int = 0) -> str:
        return self.run("import_remove_minio", *self.volume.arguments, *flags, status=status)

    @property
    def data(self) -> Path:
        return self.volume.directory / "data"

    @property
    def problem(self) -> str:
        return "".join(admin(self.target, "anvil/imports")["problems"].values())

    def with_other_key(self) -> Move:
        return replace(self, target=add_service_account(self.target))

    def lose_journal(self) -> None:
        shutil.rmtree(self.home / "state")

    def write(self, name: str, text: str = "first") -> None:
        (self.data / name).parent.mkdir(parents=True, exist_ok=True)
        (self.data / name).write_text(text)

    def plain_bucket(self, *keys: str) -> str:
        """Add a public bucket in the layout of plain files, which needs no MinIO."""
        bucket = f"plain-{uuid.uuid4().hex[:12]}"
        self.write(".minio.sys/format.json", '{"version": "1", "format": "fs", "id": "x"}')
        self.write(f".minio.sys/buckets/{bucket}/policy.json", public_policy(bucket))
        for key in keys:
            self.write(f"{bucket}/{key}")
        return bucket

    def keys(self, bucket: str) -> list[str]:
        return [each["Key"] for each in self.target.s3().list_objects(Bucket=bucket).get("Contents", ())]

    def delete_bucket(self, bucket: str) -> None:
        for key in self.keys(bucket):
            self.target.s3().delete_object(Bucket=bucket, Key=key)
        self.target.s3().delete_bucket(Bucket=bucket)


def new_tenant(node: S3Node) -> App:
    tenant = f"move-{uuid.uuid4().hex[:8]}"
    node._post("tenants", {"name": tenant}, node._token)
    return node.add_app(tenant, ("*", "*"))


@pytest.fixture
def move(s3_node: S3Node, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Iterator[Move]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_CONFIG_HOME", str(tmp_path / ".config"))
        patch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
        yield Move(Volume(tmp_path / "minio", has_kms=False), new_tenant(s3_node), tmp_path, capsys)


@pytest.mark.long
def test_deletions_hold_without_the_local_journal(move: Move, s3_node: S3Node) -> None:
    s3, kept = move.target.s3(), move.plain_bucket("stays", "deleted", "rewritten", "away")
    deleted, reused = move.plain_bucket("a"), move.plain_bucket("a")
    move.imports()
    for key in ("deleted", "rewritten", "away"):
        s3.delete_object(Bucket=kept, Key=key)
    s3.delete_bucket_policy(Bucket=kept)
    move.delete_bucket(deleted)
    move.delete_bucket(reused)
    s3.create_bucket(Bucket=reused)
    (move.data / kept / "away").rename(move.home / "away")
    move.lose_journal()
    assert f"{deleted}: in conflict: it was deleted at the target" in move.imports(status=1)
    assert not move.problem

    (move.home / "away").rename(move.data / kept / "away")
    move.write(f"{kept}/rewritten", "second")
    move.write(f"{deleted}/late")
    move.lose_journal()
    assert "1 version that the target never received" in move.imports("--replace-older", status=1)
    assert (move.keys(kept), move.keys(reused)) == (["rewritten", "stays"], [])
    assert refusal(s3.head_bucket, Bucket=deleted)[0] == 404
    assert [refusal(s3.get_bucket_policy, Bucket=each)[0] for each in (kept, reused)] == [404, 404]
    assert f"{deleted}/late: left out" in move.removes("--accept-changes", "--accept-settings", status=1)

    assert "1 unresolved difference" in move.problem
    move.imports("--skip=buckets")
    assert move.problem
    assert "it has: minio-volume:x" in move.run("import_accept", "other", status=1)
    move.run("import_accept", "minio-volume:x")
    move.imports(status=1)
    assert not move.problem
    move.imports("--restore-missing")
    assert move.keys(deleted) == ["a", "late"]


def test_only_the_receiver_of_the_import_allows_a_removal(move: Move, s3_node: S3Node) -> None:
    bucket = move.plain_bucket("a", "folder/b")
    (move.data / bucket / "empty").mkdir()
    for name in ("store.json", "shards/1", "credentials.env"):
        move.write(f"anvil/{name}")
    move.imports()
    before, store = file_states(move.data), file_states(move.data / "anvil")
    stranger = replace(move, target=new_tenant(s3_node))
    assert "records no import" in stranger.removes("--accept-data-loss", status=1)
    assert "rejects its key" in replace(move, target=replace(move.target, access_key="unknown")).removes(status=1)
    move.removes("--dry-run")
    move.write(f".minio.sys/buckets/{bucket}/policy.json", public_policy(bucket).replace("/*", "/a"))
    assert "--accept-settings" in move.removes("--accept-changes", status=1)
    assert file_states(move.data).keys() == before.keys()
    move.lose_journal()
    move.removes("--accept-settings")
    assert [path.name for path in move.data.iterdir()] == ["anvil"]
    assert file_states(move.data / "anvil") == store
    assert move.keys(bucket) == ["a", "empty/", "folder/b"]


def test_a_journal_that_was_only_local_is_adopted_by_its_own_target(move: Move, s3_node: S3Node) -> None:
    bucket = move.plain_bucket("stays", "deleted")
    with move.as_last_release():
        assert "which is the only one" in move.imports()
    move.target.s3().delete_object(Bucket=bucket, Key="deleted")
    assert "records no import" in replace(move, target=new_tenant(s3_node)).removes("--accept-changes", status=1)
    move.removes("--accept-changes", "--dry-run")
    move.lose_journal()
    move.imports(status=1)
    assert move.keys(bucket) == ["stays"]

    move.delete_bucket(bucket)
    successor = replace(move, target=new_tenant(s3_node))
    successor.imports()
    assert successor.keys(bucket) == ["deleted", "stays"]


def test_what_was_not_read_back_stays_also_after_an_interruption(move: Move) -> None:
    move = replace(move, volume=replace(move.volume, drives=("d{1...4}",)))
    top, body, unlink = move.volume.directory, os.urandom(MIB), Path.unlink
    with move.volume.minio() as minio:
        s3 = minio.s3()
        bucket = make_bucket(s3)
        for key in ("good", "nested/good", "leftover", "unreadable"):
            s3.put_object(Bucket=bucket, Key=key, Body=body)
        assert "it is not Anvil" in replace(move, target=minio).removes("--accept-data-loss", status=1)
    for number in (2, 3, 4):
        shutil.rmtree(top / f"d{number}" / bucket / "leftover")
        next(top.glob(f"d{number}/{bucket}/unreadable/*/part.1")).unlink()
    (top / "d1" / bucket / "good" / "notes.txt").write_text("not an object")
    move.imports(status=1)

    def files() -> set[Path]:
        return {path for path in top.glob(f"d?/{bucket}/**/*") if path.is_file()}

    def interrupt(path: Path, **flags: Any) -> None:
        if path.is_relative_to(top / "d4"):
            raise PermissionError(13, "Permission denied", str(path))
        unlink(path, **flags)

    before = files()
    assert "Anvil lacks objects" in move.removes("--accept-settings", "--accept-changes", status=1)
    assert files() == before
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Path, "unlink", interrupt)
        assert "Permission denied" in move.removes("--accept-data-loss", status=1)
    assert "leftover/xl.meta: it stays" in move.removes("--accept-data-loss", status=1)
    assert files() == {path for path in before if "good" not in path.parts or path.name == "notes.txt"}
    move.imports("--delete-all", status=1)
    assert [content(move.target.s3(), bucket, key) for key in ("good", "nested/good")] == [body, body]
    for path in files():
        path.unlink()
    move.removes()
    assert not list(top.glob("d?/*")) and not move.problem


@pytest.mark.long
def test_an_edited_built_in_policy_and_reserved_tags_arrive_and_deleted_keys_do_not(move: Move) -> None:
    with move.volume.minio() as minio, admin_session(minio) as old:
        bucket = make_bucket(minio.s3(), versioning=True)
        minio.s3().put_object(Bucket=bucket, Key="whole", Tagging="aws%3Aname=1")
        put_parts(minio.s3(), {"Bucket": bucket, "Key": "parts"}, {1: b"x"}, Tagging="aws%3Aname=1")
        old.policy("readonly", rule("Allow", "GetObject", f"{bucket}/whole"))
        for name in ("record-reader", "record-deleted", "record-reused"):
            old.user(name, "readonly")
        old.account("record-key", "record-deleted")
    move.imports()
    s3, tags = move.target.s3(), [{"Key": "aws:name", "Value": "1"}]
    assert [s3.get_object_tagging(Bucket=bucket, Key=key)["TagSet"] for key in ("whole", "parts")] == [tags, tags]
    assert refusal(s3.put_object, Bucket=bucket, Key="own", Tagging="aws%3Aname=1") == (400, "InvalidTag")
    with admin_session(move.target) as new:
        reader = new.key("record-reader")
        assert [reader.raw("GET", f"/{bucket}/{key}").status for key in ("whole", "parts")] == [200, 403]
        for name in ("record-deleted", "record-reused"):
            new.request("DELETE", "remove-user", {"accessKey": name})
        new.user("record-reused", secret="another s3cret")
        move.imports(status=1)
        new.request("DELETE", "remove-user", {"accessKey": "record-reused"})
    with move.volume.minio() as minio:
        tags[0]["Value"] = "2"
        minio.s3().put_object_tagging(Bucket=bucket, Key="whole", Tagging={"TagSet": tags})
    move.lose_journal()
    move.imports(status=1)
    assert s3.get_object_tagging(Bucket=bucket, Key="whole")["TagSet"] == tags
    assert [name for name in admin(move.target, "list-users") if name.startswith("record-")] == ["record-reader"]
    assert not move.problem


def test_a_resumed_removal_compares_the_untouched_keys_again(move: Move) -> None:
    bucket, unlink = move.plain_bucket("a"), Path.unlink
    move.imports()

    def interrupt(path: Path, **flags: Any) -> None:
        if path.is_relative_to(move.data):
            raise PermissionError(13, "Permission denied", str(path))
        unlink(path, **flags)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Path, "unlink", interrupt)
        move.removes(status=1)
    move.target.s3().delete_object(Bucket=bucket, Key="a")
    assert "--accept-changes" in move.removes(status=1)
    assert (move.data / bucket / "a").read_text() == "first"


@pytest.mark.long
def test_a_removal_names_the_access_that_changed_only_at_minio(move: Move) -> None:
    changed = ["late-deleted", "late-disabled", "late-enabled", "late-rotated"]
    with move.volume.minio() as minio, admin_session(minio) as old:
        for name in (*changed, "late-same", "late-both", "late-here"):
            old.user(name, "readonly")
        old.set_status("late-enabled", "disabled")
        old.group("late-team", "late-same")
    move.imports()
    with move.volume.minio() as minio, admin_session(minio) as old, admin_session(move.target) as new:
        wait_until(lambda: "late-deleted" in old.get("list-users", sealed=True), "MinIO has loaded its users")
        old.request("DELETE", "remove-user", {"accessKey": "late-deleted"})
        old.user("late-rotated", secret="another s3cret")
        old.set_status("late-enabled", "enabled")
        old.request("PUT", "set-group-status", {"group": "late-team", "status": "disabled"})
        for side, name in ((old, "late-disabled"), (old, "late-both"), (new, "late-both")):
            side.set_status(name, "disabled")
        new.user("late-here", secret="another s3cret")
    text = move.removes("--accept-changes", status=1)
    assert sorted(re.findall(r"(late-\w+): left out", text)) == [*changed, "late-team"]
    move.imports("--delete")
    move.removes("--dry-run")
    assert "late-same" not in move.with_other_key().removes("--accept-settings")


def test_a_deleted_key_stays_deleted_when_another_key_runs_the_import(move: Move) -> None:
    with move.volume.minio() as minio, admin_session(minio) as old:
        old.user("stolen-key")
    move.imports()
    admin(move.target, "remove-user", accessKey="stolen-key")
    stored = move.data / ".minio.sys/config/iam/users/stolen-key"
    away = stored.rename(move.home / "away")
    move.imports()
    away.rename(stored)
    move.lose_journal()
    assert "stolen-key: in conflict: it was deleted" in move.with_other_key().imports(status=1)
    assert "stolen-key" not in admin(move.target, "list-users")


@pytest.mark.parametrize(("outcome", "is_partial"), [("FAILED", True), ("CHANGED", False)])
def test_a_partial_import_by_the_last_release_is_recognized(tmp_path: Path, outcome: str, is_partial: bool) -> None:
    store = tmp_path / ".anvil"
    (tmp_path / ".minio.sys").mkdir()
    (store / "minio_import/source").mkdir(parents=True)
    (store / "minio-import.finished").write_text("0\n")
    with closing(sqlite3.connect(store / "minio_import/source/identities.db")) as database, database:
        database.execute("CREATE TABLE findings (outcome TEXT, name TEXT, detail TEXT, is_lasting INT)")
        database.execute("INSERT INTO findings VALUES (?, 'bucket/key', 'detail', 0)", (outcome,))
    before = file_states(tmp_path)
    assert ("was partial" in str(import_problem([store]))) == is_partial
    assert file_states(tmp_path) == before


def test_the_record_is_read_in_pages_and_refuses_bad_entries(move: Move) -> None:
    for key in "abcde":
        admin(move.target, "anvil/set-import-entries", {"entries": {key: "x" * 400_000}}, source="s")
    admin(move.target, "anvil/set-import-entries", {"entries": {"b": ""}}, source="s")
    pages = [admin(move.target, "anvil/import-entries", source="s", after=after) for after in ("", "d", "e")]
    assert [[key for key, _ in page] for page in pages] == [["a", "c", "d"], ["e"], []]
    for entries in ({"a": 1}, {"a": "\0"}, {"a" * 256: "x"}, []):
        assert attempt(move.target, "anvil/set-import-entries", {"entries": entries}, source="s")[0] == 400


def test_a_deleted_key_stays_deleted_when_the_importing_key_changes_with_the_upgrade(move: Move) -> None:
    with move.volume.minio() as minio, admin_session(minio) as old:
        old.user("upgraded-key")
    with move.as_last_release():
        move.imports()
    admin(move.target, "remove-user", accessKey="upgraded-key")
    stored, move = move.data / ".minio.sys/config/iam/users/upgraded-key", move.with_other_key()
    away = stored.rename(move.home / "away")
    move.imports()
    away.rename(stored)
    assert "upgraded-key: in conflict: it was deleted" in move.imports(status=1)
    assert "upgraded-key" not in admin(move.target, "list-users")


@pytest.mark.long
def test_deletions_hold_under_another_url_and_for_the_volume(move: Move) -> None:
    with move.volume.minio() as minio, admin_session(minio) as old:
        kept, deleted = make_bucket(minio.s3()), make_bucket(minio.s3())
        for key in ("stays", "deleted"):
            minio.s3().put_object(Bucket=kept, Key=key, Body=b"a")
        old.user("moved-key")
        with move.as_last_release():
            move.imports_server(minio)
        move.target.s3().delete_object(Bucket=kept, Key="deleted")
        move.delete_bucket(deleted)
        admin(move.target, "remove-user", accessKey="moved-key")
        renamed = replace(minio, url=minio.url.replace("127.0.0.1", "localhost"))
        assert "under other URLs" in move.imports_server(renamed, status=1)
        move.imports_server(minio, status=1)
        move.lose_journal()
        assert "3 in conflict" in move.imports_server(renamed, status=1)
        move.run("import_s3", "old:", source=renamed, status=1)
    assert f"{kept}: 0 copied, 1 were there" in move.imports(status=1)
    move.write(".minio.sys/unknown.db")
    assert "The other files were removed" in move.removes("--accept-changes", status=1)
    with move.volume.minio() as minio:
        move.imports_server(minio, "--delete-all", status=1)
    assert move.keys(kept) == ["stays"]
    assert refusal(move.target.s3().head_bucket, Bucket=deleted)[0] == 404
    assert "moved-key" not in admin(move.target, "list-users")


@pytest.mark.long
def test_server_settings_are_reported_and_later_changes_stop_a_removal(
    move: Move, monkeypatch: pytest.MonkeyPatch
) -> None:
    def allow_origin(minio: App, host: str) -> None:
        with admin_session(minio) as old:
            setting = f"api cors_allow_origin=https://{host}".encode()
            old.request("PUT", "set-config-kv", body=seal_body(minio.secret_key, setting))

    finding = "setting api cors_allow_origin: left out"
    with move.volume.minio() as minio:
        assert "setting " not in move.imports_server(minio)
        allow_origin(minio, "first.test")
        report = move.imports_server(minio, status=1)
        assert finding in report and "first.test" not in report
    move.imports("--skip=settings")
    move.removes("--dry-run")
    with move.volume.minio() as minio:
        allow_origin(minio, "second.test")
    monkeypatch.setenv("MINIO_IDENTITY_LDAP_SERVER_ADDR", "ldap.test:636")
    report = move.removes("--accept-changes", status=1)
    assert finding in report and "providers (ldap): left out" in report
    move.removes("--accept-settings")


@pytest.mark.long
def test_a_removal_also_protects_the_objects_of_a_second_record_of_that_minio(move: Move) -> None:
    with move.volume.minio() as minio, move.as_last_release():
        minio.s3().put_object(Bucket=(bucket := make_bucket(minio.s3())), Key="stays", Body=b"a")
        move.imports_server(minio)
    move.imports()
    move.write(".minio.sys/unknown.db")
    assert "The other files were removed" in move.removes(status=1)
    with move.volume.minio() as minio:
        assert "no object counts as deleted" in move.imports_server(minio, "--delete-all")
    assert move.keys(bucket) == ["stays"]


def rewrite_version(minio: App, bucket: str, key: str, version_id: str) -> None:
    """Replace a version's metadata under its ID, as MinIO does if the destination of a copy has that ID."""

    def add_version(request: Any, **_: object) -> None:
        request.url += f"?versionId={version_id}"

    s3, source = minio.s3(), {"Bucket": bucket, "Key": key, "VersionId": version_id}
    s3.meta.events.register("before-sign.s3.CopyObject", add_version)
    s3.copy_object(Bucket=bucket, Key=key, CopySource=source, MetadataDirective="REPLACE", Metadata={"new": "yes"})
    s3.meta.events.unregister("before-sign.s3.CopyObject", add_version)


@pytest.mark.long
def test_a_version_that_minio_rewrote_is_imported_as_the_report_advises(move: Move) -> None:
    with move.volume.minio() as minio:
        old, new, bucket = minio.s3(), move.target.s3(), f"rewritten-{uuid.uuid4().hex[:12]}"
        old.create_bucket(Bucket=bucket, ObjectLockEnabledForBucket=True)
        old.put_object(Bucket=bucket, Key="latest", Body=b"earlier")
        keys = ("only", "latest", "noncurrent", "superseded")
        ids = {key: old.put_object(Bucket=bucket, Key=key, Body=b"rewritten")["VersionId"] for key in keys}
        old.put_object(Bucket=bucket, Key="noncurrent", Body=b"later")
        move.imports_server(minio)
        for key in keys:
            rewrite_version(minio, bucket, key, ids[key])
        expected = {key: old.head_object(Bucket=bucket, Key=key)["VersionId"] for key in keys}
        expected["superseded"] = new.put_object(Bucket=bucket, Key="superseded", Body=b"own")["VersionId"]
        assert "delete the copy and use --replace-older" in move.imports_server(minio, "--replace-older", status=1)

        for key in keys:
            new.delete_object(Bucket=bucket, Key=key, VersionId=ids[key])
        assert "Anvil lacks objects" in move.removes("--accept-changes", "--accept-settings", status=1)
        assert "--replace-older copies it" in move.imports_server(minio, status=1)
        for flags in (["--replace-older"], []):
            move.imports_server(minio, *flags)
            assert {key: new.head_object(Bucket=bucket, Key=key)["VersionId"] for key in keys} == expected
        for key in keys:
            copy = new.get_object(Bucket=bucket, Key=key, VersionId=ids[key])
            assert (copy["Body"].read(), copy["Metadata"]) == (b"rewritten", {"new": "yes"})
