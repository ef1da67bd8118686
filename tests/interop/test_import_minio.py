"""`anvil import minio` moves a real MinIO, and each key can then do what it could do before."""

from __future__ import annotations

import json
import threading
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import count
from pathlib import Path
from typing import Any

import pytest
import requests

from anvil.s3.errors import FatalError
from anvil_cli.minio_import.migration import import_minio
from anvil_cli.output import CommandOutput
from anvil_cli.s3_import.context import ImportOptions
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from anvil_cli.s3_import.policies import translate_minio_policy
from anvil_cli.session import CommandSession
from tests.interop.test_anvil_command import ANVIL
from tests.support.manual.blocks import shell_block
from tests.support.minio_admin import add_service_account, admin
from tests.support.programs.clients import Clients
from tests.support.programs.import_command import Importer, content, history, make_bucket, public_policy
from tests.support.programs.minio_access import (
    AdminSession,
    Probe,
    admin_session,
    bucket_probes,
    document,
    object_probes,
    rule,
)
from tests.support.programs.other_stores import minio_server
from tests.support.s3_node import App, S3Node, refusal
from tests.support.waiting import wait_until

EVERYTHING = rule("Allow", "*")
NEXT_MONTH = f"{datetime.now(UTC) + timedelta(days=30):%Y-%m-%dT%H:%M:%SZ}"


@dataclass(frozen=True)
class Migration:
    old: AdminSession
    new: AdminSession
    home: Path
    capture: pytest.CaptureFixture[str]

    def run(self, *skip: str, **flags: Any) -> dict[str, set[str]]:
        """Import in this process. Return the reported names by outcome, except those that only the target has."""
        Importer(self.old.app, self.new.app, self.home).write_aliases()
        session = CommandSession({"XDG_CONFIG_HOME": str(self.home / ".config")}, CommandOutput(as_json=True), 4)
        options = ImportOptions(self.home / ".local/state/anvil/imports", skip=frozenset(("root-key", *skip)), **flags)
        try:
            import_minio(session, "old:", "new:", options)
        finally:
            session.close()
            printed = self.capture.readouterr()
        assert "s3cret" not in printed.out + printed.err
        found: dict[str, set[str]] = {}
        lines = list(map(json.loads, printed.out.splitlines()))
        for line in lines:
            if line.get("difference", "target_only") != "target_only":
                found.setdefault(line["difference"], set()).add(line["name"])
        assert lines[-1]["complete"] == (found.keys() <= {"changed", "kept"})
        return found


@pytest.fixture
def migration(s3_node: S3Node, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Iterator[Migration]:
    """An empty MinIO and an empty tenant. Access keys are unique across tenants, so each test uses its own."""
    tenant = f"minio-{uuid.uuid4().hex[:8]}"
    s3_node._post("tenants", {"name": tenant}, s3_node._token)
    (tmp_path / "home").mkdir()
    with (
        minio_server(tmp_path) as minio,
        admin_session(App(minio.url, minio.region, minio.access_key, minio.secret_key)) as old,
        admin_session(s3_node.add_app(tenant, ("*", "*"))) as new,
    ):
        yield Migration(old, new, tmp_path / "home", capsys)


def expect(probe: Probe, *, allowed: list[App], refused: list[App]) -> None:
    for app in allowed + refused:
        wait_until(lambda app=app: probe.is_allowed(app) == (app in allowed), f"the rights of {app.access_key}")  # type: ignore[misc]


def fill_bucket(s3: Any, *folders: str) -> tuple[str, dict[str, Probe]]:
    """Create a bucket with object lock and two versions in each folder, and return it with the requests to compare."""
    bucket = make_bucket(s3, ObjectLockEnabledForBucket=True)
    probes = bucket_probes(bucket)
    for folder in folders:
        place = {"Bucket": bucket, "Key": f"{folder}/file", "Tagging": "team=red"}
        version = s3.put_object(**place, Body=b"first")["VersionId"]
        s3.put_object(**place, Body=b"second")
        probes |= {f"{folder}: {name}": each for name, each in object_probes(bucket, place["Key"], version).items()}
    return bucket, probes


def access_differences(migration: Migration, keys: list[str], probes: dict[str, Probe]) -> dict[str, list[str]]:
    """Return, for each key, the requests that only Anvil (+) or only MinIO (-) allows. The key "" is anonymous."""
    found: dict[str, list[str]] = {}
    results = set()
    for key in keys:
        for name, probe in probes.items():
            before, after = (probe.is_allowed(side.key(key)) for side in (migration.old, migration.new))
            results.add((name, before))
            if before != after:
                found.setdefault(key, []).append(f"{'+' if after else '-'}{name}")
    constant = [name for name in probes if not {(name, True), (name, False)} <= results]
    assert not constant, "each request must be allowed for one key and refused for another"
    return found


def test_an_application_keeps_its_key_and_its_rights(migration: Migration) -> None:
    old, new, home = migration.old, migration.new, migration.home
    source, target = old.app.s3(), new.app.s3()
    bucket, probes = fill_bucket(source, "open", "closed")
    locked = {"Bucket": bucket, "Key": "contract"}
    locked["VersionId"] = source.put_object(
        **locked, ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=NEXT_MONTH
    )["VersionId"]
    old.set_quota(bucket, 1 << 30)
    old.policy("shop", rule("Allow", "GetObject PutObject DeleteObject ListBucket", f"{bucket}/*"))
    old.policy("guard", rule("Deny", "GetObject DeleteObject", f"{bucket}/closed/*"))
    old.user("moved-shop", "shop")
    old.user("moved-former", "readwrite")
    old.set_status("moved-former", "disabled")
    old.group("staff", "moved-shop", policies="guard")
    limit = document(rule("Allow", "*", f"{bucket}/open/*"))
    old.account("moved-app", "moved-shop", policy=limit, name="web", description="<ü>", expiration=NEXT_MONTH)
    old.account("moved-root")
    stop, written = threading.Event(), list[str]()

    def write(s3: Any) -> None:
        while not stop.wait(0.1):
            key = f"open/order-{len(written)}"
            s3.put_object(Bucket=bucket, Key=key, Body=key.encode())
            written.append(key)

    with ThreadPoolExecutor(1) as pool:
        application = pool.submit(write, old.key("moved-app").s3())
        try:
            wait_until(lambda: written, "the application writes")
            assert migration.run() == {}
            wait_until(lambda: history(source, bucket) != history(target, bucket), "the copy is behind")
        finally:
            stop.set()
        application.result()

    (home / "env").write_text(
        f"AWS_ENDPOINT_URL={new.app.url}\nAWS_REGION={new.app.region}\n"
        f"AWS_ACCESS_KEY_ID={new.app.access_key}\nAWS_SECRET_ACCESS_KEY={new.app.secret_key}\n"
    )
    alias = {"http://minio.example.com:9000 minioadmin": f"{old.app.url} {old.app.access_key} {old.app.secret_key}"}
    commands = shell_block("start/minio.md", "anvil import minio minio:", alias).rstrip()
    told = Clients(home / "env", home).shell(f"{ANVIL}{commands} 2>&1 || echo exit $?")
    assert "importing bucket 1 of 1" in told and "identities: 0 copied, 12 were there, 0 failed" in told
    assert "Left out:\n  root key: the target does not accept it" in told and "1 left out.\n" in told
    assert told.endswith("exit 1\n") and "s3cret" not in told
    assert not any(b"s3cret" in path.read_bytes() for path in home.rglob("*") if path.is_file())

    assert history(target, bucket) == history(source, bucket)
    assert refusal(target.delete_object, **locked)[0] == 403
    assert new.quota(bucket) == 1 << 30
    moved = replace(old.key("moved-app"), url=new.app.url).s3()
    assert [content(moved, bucket, key).decode() for key in written] == written
    assert access_differences(migration, ["moved-app", "moved-shop", "moved-root", "moved-former"], probes) == {}
    new.key("moved-root").s3().put_object(Bucket=bucket, Key="upload", ACL="public-read")
    assert not Probe("GET", f"/{bucket}/upload").is_allowed(new.key(""))


def policy_cases(bucket: str) -> dict[str, list[dict[str, Any]]]:
    objects, closed = f"{bucket}/*", f"{bucket}/mx-home/*"
    referer = {"aws:Referer": ["https://shop.example/*"]}
    single_actions = (
        *("GetObject", "GetObjectVersion", "PutObject", "DeleteObject", "DeleteObjectVersion", "ListBucket"),
        *("*ObjectTagging", "*VersionTagging", "*BucketPolicy", "PutObject*", "Get*"),
    )
    return {
        **{f"allow-{name.replace('*', '_')}": [rule("Allow", name)] for name in single_actions},
        **{f"deny-{name.replace('*', '_')}": [EVERYTHING, rule("Deny", name)] for name in single_actions},
        "objects": [rule("Allow", "*", objects)],
        "bucket": [rule("Allow", "*", bucket)],
        "suffix": [rule("Allow", "*", f"*{bucket[-4:]} *file")],
        "pattern": [rule("Allow", "*", "import-*/*"), rule("Deny", "*", closed)],
        "closed": [EVERYTHING, rule("Deny", "*", objects)],
        "home": [rule("Allow", "*", f"{bucket}/${{aws:userid}}/*")],
        "reader": [rule("Allow", "GetObject", objects), rule("Deny", "GetObject", closed)],
        "folder": [rule("Allow", "ListBucket", bucket, Condition={"StringLike": {"s3:prefix": ["", "open/*"]}})],
        "subfolder": [rule("Allow", "ListBucket", bucket, Condition={"StringLike": {"s3:prefix": ["open/*"]}})],
        "not-resource": [rule("Allow", "*", "", NotResource=[f"arn:aws:s3:::{closed}"])],
        "referer": [EVERYTHING, rule("Deny", "GetObject", Condition={"StringNotLike": referer})],
        "no-referer": [EVERYTHING, rule("Deny", "GetObject", Condition={"StringEquals": {"aws:Referer": [""]}})],
        "latest": [EVERYTHING, rule("Deny", "DeleteObject", Condition={"StringNotEquals": {"s3:versionid": [""]}})],
        "address": [rule("Allow", "*", Condition={"NotIpAddress": {"aws:SourceIp": ["127.0.0.0/8"]}})],
        "tagged": [rule("Allow", "GetObject", Condition={"StringEquals": {"s3:ExistingObjectTag/team": ["red"]}})],
        "minio-only": [rule("Allow", "ListenBucketNotification ForceDeleteBucket HeadBucket")],
    }


@pytest.mark.long
def test_each_kind_of_policy_has_the_same_effect(migration: Migration) -> None:
    old = migration.old
    bucket, probes = fill_bucket(old.app.s3(), "open", "mx-home")
    cases = policy_cases(bucket)
    for name, statements in cases.items():
        old.policy(name, *statements)
    names = [*cases, "readonly", "writeonly", "readwrite", "diagnostics", "consoleAdmin"]
    for name in names:
        old.user(f"mx-{name}", name)
    old.user("mx-paused", "readwrite")
    old.group("paused", "mx-paused")
    old.request("PUT", "set-group-status", {"group": "paused", "status": "disabled"})
    old.account("mx-home-key", "mx-home")
    old.account("mx-empty-key", policy=document())
    old.account("mx-root-key", policy=document(rule("Allow", "GetObject")))
    old.account("mx-wider-key", "mx-readonly", policy=document(EVERYTHING))
    public = document(
        rule("Allow", "GetObject PutObject", f"{bucket}/*", Principal="*"),
        rule("Allow", "DeleteObject", f"{bucket}/*", Principal={"AWS": ["mx-readonly"]}),
        rule("Deny", "GetObject", f"{bucket}/mx-home/*", Principal="*"),
    )
    old.app.s3().put_bucket_policy(Bucket=bucket, Policy=json.dumps(public))

    assert migration.run() == migration.run() == {"changed": {"policy deny-ListBucket"}}
    for side in (old, migration.new):
        side.policy("not-action", EVERYTHING, rule("Deny", "", NotAction=["s3:GetObject", "s3:PutObject", "s3:List*"]))
        side.user("mx-not-action", "not-action")
    names.append("not-action")
    with pytest.raises(FatalError, match="cannot export a policy with NotAction"):
        migration.run()
    keys = ["", *(f"mx-{name}" for name in (*names, "paused", "home-key", "empty-key", "root-key", "wider-key"))]
    assert access_differences(migration, keys, probes) == {
        "mx-deny-ListBucket": ["-list folder versions", "-get bucket versions"],
        "mx-pattern": ["-mx-home: get acl"],
        "mx-latest": ["-open: delete versions", "-mx-home: delete versions"],
        # These get 404 instead of 403 for a missing key that they may list but not read.
        **{f"mx-{name}": ["+open: head missing", "+mx-home: head missing"] for name in ("allow-ListBucket", "bucket")},
        **{f"mx-{name}": ["+open: head missing"] for name in ("folder", "subfolder")},
        "mx-not-resource": ["+mx-home: head missing"],
    }


@pytest.mark.long
def test_creating_a_bucket_with_object_lock_needs_the_same_actions(migration: Migration) -> None:
    old, (bucket, probes) = migration.old, fill_bucket(migration.old.app.s3())
    old.policy("create", rule("Allow", "CreateBucket", bucket))
    old.policy("lock", rule("Allow", "PutBucketObjectLockConfiguration", bucket))
    old.policy("version", rule("Allow", "PutBucketVersioning", bucket))
    old.policy("guard", rule("Deny", "PutBucketVersioning"))
    attached = ("create", "create,lock", "create,version", "create,lock,version", "lock,version", "readwrite,guard")
    users = {f"lk-{policies.replace(',', '-')}": policies for policies in attached}
    for user, policies in users.items():
        old.user(user, policies)
    old.account("lk-key", policy=document(rule("Allow", "CreateBucket")))
    assert migration.run() == {}
    creating = {name: probe for name, probe in probes.items() if name.startswith("create")}
    assert access_differences(migration, [*users, "lk-key"], creating) == {}


@pytest.mark.long
@pytest.mark.parametrize("folder", ["", "open/"])
def test_a_policy_of_mc_anonymous_differs_only_as_reported(migration: Migration, folder: str) -> None:
    old, new = migration.old, migration.new
    bucket, probes = fill_bucket(old.app.s3(), "open", "closed")
    everyone: dict[str, Any] = {"Principal": {"AWS": ["*"]}}
    listing = {"Condition": {"StringEquals": {"s3:prefix": [folder]}}} if folder else {}
    writing = "PutObject DeleteObject AbortMultipartUpload ListMultipartUploadParts"
    public = document(
        rule("Allow", "GetBucketLocation ListBucketMultipartUploads", bucket, **everyone),
        rule("Allow", "ListBucket", bucket, **everyone, **listing),
        rule("Allow", f"GetObject {writing}", f"{bucket}/{folder}*", **everyone),
    )
    old.app.s3().put_bucket_policy(Bucket=bucket, Policy=json.dumps(public))
    old.policy("extras", rule("Allow", "PutObjectRetention PutObjectTagging GetObjectAttributes DeleteObjectVersion"))
    old.policy("guard", rule("Deny", "GetObject DeleteObject"))
    users = {f"{bucket}-{policy}": policy for policy in ("readonly", "writeonly", "extras", "guard")}
    for user, policy in users.items():
        old.user(user, policy)
    assert migration.run() == {"changed": {f"{bucket}?policy"}}

    def allowed(app: App) -> set[str]:
        return {name for name, probe in probes.items() if probe.is_allowed(app)}

    anonymous = allowed(old.key(""))
    for user in ("", *users):
        before, after = allowed(old.key(user)), allowed(new.key(user))
        combined = {"open: get attributes", "closed: get attributes"} if user.endswith("extras") else set()
        assert after - before - anonymous <= combined, user
        reported = () if user else ("version", "copy", "with tags", "with hold", "head missing")
        assert not [name for name in before - after if not any(word in name for word in reported)], user
    for side, status in ((old, 403), (new, 200)):
        query = {"events": "s3:ObjectCreated:*", "prefix": folder, "ping": "1"}
        with requests.get(f"{side.app.url}/{bucket}", query, stream=True, timeout=30) as response:
            assert response.status_code == status
    [detail] = translate_minio_policy(json.dumps(public)).changed
    assert all(word in detail for word in ("signed", "combined", "listen", "versions", "tags", "legal hold", "403"))


@pytest.mark.long
def test_later_runs_follow_the_source_and_keep_changes_at_the_target(migration: Migration, s3_node: S3Node) -> None:
    old, new = migration.old, migration.new
    reading = Probe("GET", f"/{make_bucket(new.app.s3())}?versioning")
    for name in ("tightened", "untranslatable"):
        old.policy(name, EVERYTHING)
        old.user(f"re-{name}", name)
    for name in ("rotated", "removed", "disabled", "detached", "both", "stopped", "reused", "deleted", "extended"):
        old.user(f"re-{name}", "readwrite")
    old.user("re-member")
    old.group("team", "re-member", policies="readwrite")
    old.account("re-limited", "re-rotated")
    old.account("re-freed", policy=document(rule("Allow", "PutObject")), expiration=NEXT_MONTH)
    old.account("re-orphan", "re-removed")
    assert migration.run() == {"changed": {"service account re-freed"}}
    revoked = ["tightened", "untranslatable", "rotated", "removed", "disabled", "detached", "member", "limited"]
    keys = [new.key(f"re-{name}") for name in (*revoked, "orphan", "stopped", "both")]
    expect(reading, allowed=keys, refused=[new.key("re-freed")])

    old.policy("tightened", rule("Allow", "GetObject"))
    old.policy("untranslatable", EVERYTHING, rule("Deny", "*", "${jwt:sub}/*"))
    for name in ("re-rotated", "re-both"):
        old.user(name, secret="s3cret-from-minio")
    for side, name in ((old, "re-removed"), (old, "re-extended"), (new, "re-reused"), (new, "re-deleted")):
        side.request("DELETE", "remove-user", {"accessKey": name})
    old.set_status("re-disabled", "disabled")
    old.set_policies("re-detached", "writeonly")
    old.group("team", "re-member", remove=True)
    old.update_account("re-limited", newPolicy=document(rule("Allow", "PutObject")))
    old.update_account("re-freed", newSecretKey="s3cret-from-minio", newExpiration="1970-01-01T00:00:00Z")
    old.set_policies("re-stopped", "readwrite,untranslatable")
    old.account("re-intruder", "re-reused")
    old.user(s3_node.other.access_key, "readwrite")
    new.user("re-both", secret="s3cret-from-anvil")
    new.user("re-reused", "readwrite", secret="s3cret-from-anvil")
    new.set_status("re-stopped", "disabled")
    new.account("re-native", "re-extended")
    assert migration.run() == {
        "kept": {"user re-stopped"},
        "gone": {"user re-removed", "user re-extended", "service account re-orphan"},
        "left_out": {
            "policy untranslatable",
            "user re-untranslatable",
            "user re-stopped",
            "service account re-intruder",
        },
        "conflict": {"user re-both", "user re-reused", "user re-deleted"},
        "failed": {f"user {s3_node.other.access_key}"},
    }
    working = [new.key(name, "s3cret-from-minio") for name in ("re-rotated", "re-freed")]
    working += [new.key(name, "s3cret-from-anvil") for name in ("re-both", "re-reused")]
    expect(reading, allowed=working, refused=[*keys, new.key("re-intruder"), s3_node.other])

    old.policy("untranslatable", EVERYTHING)
    old.user("re-both", secret="s3cret-from-anvil")
    found = migration.run(delete=True, restore_missing=True)
    assert (found["gone"], found["conflict"]) == ({"user re-extended"}, {"user re-reused"})
    assert "re-removed" not in new.get("list-users", sealed=True)
    expect(reading, allowed=[new.key("re-untranslatable"), new.key("re-deleted")], refused=[new.key("re-stopped")])


@pytest.mark.long
def test_an_interruption_after_any_write_does_not_widen_rights(migration: Migration) -> None:
    old, new = migration.old, migration.new
    request = MinioAdminClient.request

    def is_interrupted(after_writes: int) -> bool:
        writes = count(1)

        def interrupt(client: MinioAdminClient, method: str, *arguments: Any, **named: Any) -> bytes:
            body = request(client, method, *arguments, **named)
            if method != "GET" and not arguments[0].startswith("anvil/") and next(writes) == after_writes:
                raise FatalError("interrupted")
            return body

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(MinioAdminClient, "request", interrupt)
            try:
                assert migration.run() == {}
            except FatalError as error:
                assert str(error) == "interrupted"
                return True
        return False

    def configure(*, guarded: bool) -> None:
        """Neither configuration lets the user delete, but a mixture of the two would."""
        old.policy("work", EVERYTHING if guarded else rule("Allow", "ListAllMyBuckets"))
        old.user("cut-user", "work,readonly" if guarded else "work", secret=f"s3cret-{guarded}")
        old.group("guarded", "cut-user", remove=not guarded)

    def rights(side: AdminSession) -> object:
        user = side.get("user-info", {"accessKey": "cut-user"})
        actions = side.get("list-canned-policies")["work"]["Statement"][0]["Action"]
        return user["status"] == "enabled" and (set(user["policyName"].split(",")), user.get("memberOf") or [], actions)

    old.policy("guard", rule("Deny", "DeleteObject"))
    old.group("guarded", policies="guard")
    configure(guarded=True)
    old.account("cut-key", "cut-user")
    guarded = rights(old)
    for writes in count(1):
        if not is_interrupted(writes):
            break
        assert "cut-user" not in new.get("list-users", sealed=True) or rights(new) in (False, guarded)
    for writes in count(1):
        configure(guarded=False)
        if not is_interrupted(writes):
            break
        assert rights(new) in (False, rights(old))
        configure(guarded=True)  # The partial changes must not be mistaken for changes made at the target.
        assert migration.run() == {}
        assert rights(new) == guarded
    assert writes > 5
    working = [new.key("cut-user", "s3cret-False"), new.key("cut-key")]
    expect(Probe("GET", "/"), allowed=working, refused=[new.key("cut-user", "s3cret-True")])


@pytest.mark.long
def test_existing_names_a_lost_journal_and_a_wiped_source(migration: Migration) -> None:
    old, new = migration.old, migration.new
    for name in ("shared", "Spelling"):
        old.policy(name, rule("Allow", "GetObject"))
        new.policy(name.lower(), EVERYTHING)
    old.user("own-ada", "readwrite")
    old.user("own-bob", "shared")
    old.account("own-key")
    assert migration.run() == {"conflict": {"policy shared", "policy Spelling"}, "left_out": {"user own-bob"}}
    assert not new.get("user-info", {"accessKey": "own-bob"}).get("policyName")
    for name in ("shared", "spelling"):
        new.request("DELETE", "remove-canned-policy", {"name": name})
    assert migration.run() == {}
    working = [new.key("own-ada"), new.key("own-key")]
    expect(Probe("GET", "/"), allowed=working, refused=[])
    elsewhere = replace(migration, home=migration.home / "elsewhere")
    wait_until(lambda: elsewhere.run() == {}, "the record at the target replaces the journal")
    for side in ("old", "new"):
        with (
            admin_session(getattr(migration, side).key("own-ada")) as ada,
            pytest.raises(FatalError, match="AccessDenied"),
        ):
            replace(migration, **{side: ada}).run()  # type: ignore[arg-type]

    for name in ("own-ada", "own-bob"):
        old.request("DELETE", "remove-user", {"accessKey": name})
    old.request("DELETE", "delete-service-account", {"accessKey": "own-key"})
    old.request("DELETE", "remove-canned-policy", {"name": "shared"})
    assert migration.run(delete=True) == {"gone": {"identities"}}
    assert new.get("user-info", {"accessKey": "own-ada"})["status"] == "enabled"
    assert migration.run(delete_all=True) == {}
    expect(Probe("GET", "/"), allowed=[], refused=working)


@pytest.mark.long
def test_quotas_and_public_access_follow_the_source(migration: Migration) -> None:
    old, new, source = migration.old, migration.new, migration.old.app.s3()
    bucket = make_bucket(source)
    source.put_object(Bucket=bucket, Key="a", Body=bytes(2000), Metadata={"snowball-auto-extract": "no"})
    source.put_bucket_policy(Bucket=bucket, Policy=public_policy(bucket))
    old.set_quota(bucket, 1000)
    first = migration.run()
    assert first.keys() == {"changed"} and len(first["changed"]) == 2 and new.quota(bucket) == 1000
    expect(Probe("GET", f"/{bucket}/a"), allowed=[new.key("")], refused=[])

    old.set_quota(bucket, 0)
    source.put_object(Bucket=bucket, Key="b", Body=bytes(2000))
    assert migration.run() == first and new.quota(bucket) == 0
    new.set_quota(bucket, 1 << 20)
    old.set_quota(bucket, 1 << 30)
    assert migration.run()["conflict"] == {f"{bucket}?quota"} and new.quota(bucket) == 1 << 20

    denial = rule("Deny", "GetObject", f"{bucket}/*", Principal="*", Condition={"Null": {"jwt:sub": True}})
    source.put_bucket_policy(Bucket=bucket, Policy=public_policy(bucket, denial))
    assert migration.run()["failed"] == {bucket}
    expect(Probe("GET", f"/{bucket}/a"), allowed=[], refused=[new.key("")])


@pytest.mark.long
def test_a_new_importing_key_rewrites_only_changed_secrets(migration: Migration) -> None:
    old, new = migration.old, migration.new
    old.user("rekey-same", "readwrite")
    old.user("rekey-rotated", "readwrite")
    assert migration.run("buckets") == {}
    revision = admin(new.app, "user-info", accessKey="rekey-same")["anvilSecretRevision"]
    admin(old.app, "add-user", {"secretKey": "second s3cret", "status": "enabled"}, accessKey="rekey-rotated")
    with admin_session(add_service_account(new.app)) as other:
        assert replace(migration, new=other).run("buckets") == {}
    assert admin(new.app, "user-info", accessKey="rekey-same")["anvilSecretRevision"] == revision
    former = new.key("rekey-rotated")
    rotated = replace(former, secret_key="second s3cret")
    expect(Probe("GET", "/"), allowed=[new.key("rekey-same"), rotated], refused=[former])
