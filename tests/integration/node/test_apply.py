"""`anvil apply` and `anvil describe`, as an operator uses them beside a running node."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest.mock import ANY

import pytest
import requests
import yaml
from botocore.exceptions import ClientError

from anvil_site.apply.s3_settings import SETTINGS
from s3gateway.operations.handlers import load_handlers
from s3gateway.routing.table import OPERATIONS
from tests.support.manual.blocks import code_blocks
from tests.support.node_process import PRESENT, NodeFailed, RunningNode, running_node
from tests.support.programs.webhook_receiver import Receiver, webhook_receiver
from tests.support.s3_node import App, refusal
from tests.support.waiting import wait_until

EXAMPLE = Path(__file__).with_name("apply_example.yaml")
WEB_SECRET, HOOK_SECRET = "the-secret-of-web", "the-secret-of-the-hook"
EVERYTHING = [{"action": "*", "resource": "*"}]


@dataclass(frozen=True)
class Operator:
    node: RunningNode
    directory: Path
    receiver: Receiver

    def run(self, *arguments: str, text: str = "", **variables: str) -> subprocess.CompletedProcess[str]:
        environment = self.node.environment | {"UPLOADS_URL": self.receiver.url, "UPLOADS_SECRET": HOOK_SECRET}
        return subprocess.run(
            PRESENT.command(*arguments),
            env=environment | variables,
            cwd=self.directory,
            input=text,
            capture_output=True,
            text=True,
            check=False,
        )

    def apply(self, text: str, *flags: str, **variables: str) -> list[tuple[str, str, str]]:
        done = self.run("apply", "-", "--format", "json", *flags, text=text, **variables)
        assert done.returncode == 0, done.stderr
        return [(row["action"], row["path"].removeprefix("tenants."), row["detail"]) for row in json.loads(done.stdout)]

    def admin(self, words: str) -> subprocess.CompletedProcess[str]:
        done = self.run("admin", *words.split())
        assert done.returncode == 0, done.stderr
        return done

    def iam(self, access_key: str, secret_key: str = WEB_SECRET) -> Any:
        return App(self.node.url, self.node.region, access_key, secret_key).client("iam")

    def describe(self) -> str:
        done = self.run("describe")
        assert done.returncode == 0, done.stderr
        return done.stdout

    def s3(self, access_key: str = "acme-web", secret_key: str = WEB_SECRET) -> Any:
        return App(self.node.url, self.node.region, access_key, secret_key).s3()


@pytest.fixture(scope="module")
def operator(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Operator]:
    """A node that has applied the example at its first start."""
    directory = tmp_path_factory.mktemp("apply")
    (directory / "web.secret").write_text(f"\ufeff{WEB_SECRET}\r\n")
    with webhook_receiver() as receiver:
        options = {"APPLY_FILE": shutil.copy(EXAMPLE, directory), "UPLOADS_URL": receiver.url}
        with running_node(directory, stores=2, workers=1, options=options | {"UPLOADS_SECRET": HOOK_SECRET}) as node:
            yield Operator(node, directory, receiver)


def status_of(call: Any, **arguments: Any) -> int:
    try:
        return int(call(**arguments)["ResponseMetadata"]["HTTPStatusCode"])
    except ClientError as error:
        return int(error.response["ResponseMetadata"]["HTTPStatusCode"])


def file_of(tenant: str, name: str = "", **settings: Any) -> str:
    return yaml.safe_dump({"tenants": {tenant: settings}} | ({"name": name} if name else {}))


def app_with(access_key: object, **key_settings: bool) -> dict[str, Any]:
    key = {"access_key": access_key, "secret_key": {"file": "web.secret"}, **key_settings}
    return {"keys": [key], "grants": EVERYTHING}


def policy(*statements: dict[str, str]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": statements})


def allow_everyone(resource: str) -> dict[str, str]:
    return {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": f"arn:aws:s3:::{resource}"}


def test_the_settings_work_for_clients(operator: Operator) -> None:
    s3 = operator.s3()
    assert s3.put_object(Bucket="photos", Key="keep/a", Body=b"a")["VersionId"] != "null"
    assert status_of(s3.delete_object, Bucket="photos", Key="keep/a") == 403
    rules = s3.get_bucket_lifecycle_configuration(Bucket="photos")
    assert rules["Rules"][0]["Filter"] == {"Prefix": "007"}
    assert rules["TransitionDefaultMinimumObjectSize"] == "varies_by_storage_class"
    assert {"Key": "approved", "Value": "no"} in s3.get_bucket_tagging(Bucket="photos")["TagSet"]
    s3.put_object(Bucket="records", Key="a", Body=b"a")
    assert s3.head_object(Bucket="records", Key="a")["ObjectLockMode"] == "GOVERNANCE"
    s3.put_object(Bucket="site", Key="index.html", Body=b"page")
    assert App(operator.node.url, operator.node.region).raw("GET", "/site/index.html").body == b"page"
    wait_until(lambda: status_of(s3.head_object, Bucket="copies", Key="keep/a") == 200, "the replica exists")
    wait_until(lambda: ("ObjectCreated:Put", "keep/a") in operator.receiver.told("photos"), "the webhook is called")


@pytest.mark.long
def test_a_second_run_and_the_description_change_nothing(operator: Operator) -> None:
    audited = operator.node.manage("audit_list", "--limit", "1")
    assert operator.apply(EXAMPLE.read_text()) == []
    assert operator.apply(EXAMPLE.read_text(), "--check") == []
    described = operator.describe()
    assert operator.apply(described) == []
    assert operator.node.manage("audit_list", "--limit", "1") == audited
    assert WEB_SECRET not in described and HOOK_SECRET not in described
    assert "Date: '2040-01-01" in described


@pytest.mark.long
def test_the_description_sets_up_an_equal_deployment(operator: Operator, tmp_path: Path) -> None:
    acme = yaml.safe_load(operator.describe())["tenants"]["acme"]
    written = yaml.safe_load(EXAMPLE.read_text())["tenants"]["acme"]
    assert {name: set(each) for name, each in acme["buckets"].items()} == {
        name: set(each) | ({"versioning"} if name == "records" else set()) for name, each in written["buckets"].items()
    }
    with running_node(tmp_path, stores=2, workers=1) as node:
        other = Operator(node, tmp_path, operator.receiver)
        text = yaml.safe_dump({"tenants": {"acme": acme}})
        assert "needs `secret_key" in other.run("apply", "-", text=text).stderr
        other.apply(
            text.replace("- access_key: acme-web", "- {access_key: acme-web, secret_key: {env: UPLOADS_SECRET}}"),
            **dict.fromkeys(re.findall(r"WEBHOOK_URL_\w+", text), operator.receiver.url),
        )
        assert yaml.safe_load(other.describe())["tenants"]["acme"] == acme
    (tmp_path / "wrong.yaml").write_text("tenants:\n  acme:\n    bukets: {}\n")
    with pytest.raises(NodeFailed, match=r"wrong.yaml:3: tenants.acme.bukets: .* Did you mean 'buckets'"):
        with running_node(tmp_path, stores=2, workers=1, options={"APPLY_FILE": str(tmp_path / "wrong.yaml")}):
            pass


@pytest.mark.long
def test_a_plan_equals_its_run_and_removes_no_data(operator: Operator) -> None:
    first = """
        tenants:
          shop:
            buckets:
              orders: {public_access_block: {BlockPublicPolicy: true}, tags: {a: b}}
              spare:
            apps:
              till:
                keys: [{access_key: shop-till, secret_key: {env: KEY}}]
                grants: [{action: "*", resource: "*"}]
    """
    operator.apply(first, KEY="first-secret")
    operator.s3("shop-till", "first-secret").put_object(Bucket="spare", Key="a", Body=b"a")
    second = """
        tenants:
          shop:
            quota_bytes: 1GiB
            buckets:
              orders:
                versioning: enabled
                tags: null
                policy:
                  Statement: {Effect: Allow, Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::orders/*"}
                public_access_block: null
            apps:
              till:
                keys: [{access_key: shop-till, secret_key: {env: KEY}}]
                grants: [{action: "object:read", resource: spare/*}]
    """
    before = operator.describe()
    plan = operator.apply(second, "--dry-run", KEY="second-secret")
    assert operator.describe() == before
    assert plan == [
        ("update", "shop.quota_bytes", "none -> 1GiB"),
        ("update", "shop.apps.till.keys[0]", "the secret of shop-till"),
        ("remove", "shop.apps.till.grants", "* on *"),
        ("create", "shop.apps.till.grants", "object:read on spare/*"),
        ("create", "shop.buckets.orders.versioning", "enabled"),
        ("remove", "shop.buckets.orders.public_access_block", ""),
        ("remove", "shop.buckets.orders.tags", ""),
        ("create", "shop.buckets.orders.policy", ANY),
    ]
    assert json.loads(plan[-1][2]) == yaml.safe_load(second)["tenants"]["shop"]["buckets"]["orders"]["policy"]
    assert operator.apply(second, KEY="second-secret") == plan
    s3 = operator.s3("shop-till", "second-secret")
    wait_until(lambda: status_of(s3.get_object, Bucket="spare", Key="a") == 200, "the new secret works")
    assert status_of(s3.put_object, Bucket="spare", Key="b") == 403


@pytest.mark.long
def test_every_mistake_is_named_by_its_line_and_nothing_changes(operator: Operator) -> None:
    text = """tenants:
  thief:
    buckets:
      fine: {versioning: enabled}
      photos: {}                                          # 'acme' has a bucket of this name
      UPPER: {}                                           # UPPER
      rules:
        lifecycle:
          Rules:
            - Status: Enabled
              Fillter: {Prefix: a}                        # Did you mean 'Filter'
        notification:                                     # no webhook of this name
          TopicConfigurations: [{TopicArn: "arn:aws:sns:us-east-1:acme:uploads", Events: "s3:ObjectCreated:*"}]
        cors: {CORSRules: [{AllowedOrigins: a, AllowedMethods: FETCH}]}   # FETCH
      accent: {tags: {place: "cafe\\u0301"}}               # U+0301 COMBINING ACUTE ACCENT
      large: {quota_bytes: lots}                          # is not a size
    apps:
      spy:
        keys:
          - {access_key: acme-web, secret_key: {env: UPLOADS_SECRET}}     # of the tenant 'acme'
          - {access_key: plain, secret_key: in-the-file}  # Keep the secret out of this file
          - {access_key: unset, secret_key: {env: UNSET}} # UNSET is not set
          - {access_key: shell, secret_key: {env: in-the-file}}           # without `$`
          - {access_key: slip, secret_key:in-the-file}    # unknown setting
          - {access_key: "${KEY}", secret_key: {env: UPLOADS_SECRET}}     # is not expanded
        grants:
          - {action: "s3:GetObject", resource: "*"}       # s3:GetObject
        policies: [acme/read-records]                     # acme/read-records
  acme:
    buckets:
      copies: {quota_objects: 5}
      site:
        policy:                                           # It has no value
      records:
        object_lock: false                                # cannot be removed
        versioning: suspended                             # bject
"""
    expected = {n: line.partition("# ")[2] for n, line in enumerate(text.splitlines(), 1) if "# " in line}
    (operator.directory / "wrong.yaml").write_text(text, newline="\r\n", encoding="utf-16")
    before, done = operator.describe(), operator.run("apply", "wrong.yaml")
    found = {int(line.split(":")[1]): line for line in done.stderr.splitlines()[1:]}
    assert (done.returncode, found.keys()) == (1, expected.keys()), done.stderr
    assert all(expected[number] in line for number, line in found.items()), done.stderr
    assert "in-the-file" not in done.stderr
    assert operator.describe() == before


@pytest.mark.parametrize("value", ["*in-the-file", "!in-the-file"])
def test_a_syntax_error_does_not_repeat_a_secret(operator: Operator, value: str) -> None:
    done = operator.run("apply", "-", text=f"tenants:\n  secret_key: {value}\n")
    assert "standard input:2" in done.stderr and "in quotes" in done.stderr and "in-the-file" not in done.stderr


def test_lines_that_do_less_or_more_than_they_seem_to_get_a_warning(operator: Operator) -> None:
    text = """tenants:
  acme:
    apps:
      web: {keys: []}                                     # 'acme-web' is not listed, and still works
      new: {grants: [{action: "*", resource: photos}]}    # but not its objects
      fine: {grants: [{action: "*", resource: [photos, photos/*]}]}
      wweb: {enabled: false}                              # Did you mean 'web'
      pair: {grants: [{action: "*", resource: "photos/a, photos/b"}]}     # write a list
    policies:
      keep:                                               # Did you mean 's3:DeleteObject'
        Version: 2012-10-17
        Statement: {Effect: Deny, Action: ["s3:DeleteObjects", "s3:put*", "iam:CreateUser"], Resource: "*"}
    buckets:
      x-defaults: {public_read: true}                     # is not ignored here
      photos: null                                        # deletes nothing
      tags: {}                                            # meant as a setting
  Acme: {}                                                # is spelled 'acme'
"""
    expected = {n: line.partition("# ")[2] for n, line in enumerate(text.splitlines(), 1) if "# " in line}
    done = operator.run("apply", "-", "--dry-run", text=text)
    found = {int(number): line for number, line in re.findall(r"Line (\d+), (.*)", done.stderr)}
    assert (done.returncode, found.keys()) == (0, expected.keys()), done.stderr
    assert all(expected[number] in line for number, line in found.items()), done.stderr


def test_bucket_settings_that_cannot_work_get_a_warning(operator: Operator) -> None:
    text = """tenants:
  typos:
    buckets:
      typos:
        cors: {CORSRules: [{AllowedOrigins: a.example, AllowedMethods: GET}]}
        encryption: {Rules: [{ApplyServerSideEncryptionByDefault: {SSEAlgorithm: "aws:kms", KMSMasterKeyID: gone}}]}
        policy: {Statement: [{Effect: Deny, Principal: "*", Action: "s3:GetObject", Resource: "arn:aws:s3:::typos/a/"}]}
"""
    done = operator.run("apply", "-", "--dry-run", text=text)
    expected = ("Write https://a.example", "has no encryption key gone", "typos/a/* instead")
    assert (done.returncode, [each for each in expected if each not in done.stderr]) == (0, []), done.stderr


def test_the_example_of_the_manual(operator: Operator) -> None:
    (operator.directory / "hook.secret").write_text(HOOK_SECRET)
    [text] = code_blocks("operate/automate.md", "yaml")
    operator.apply(
        text.replace("https://thumbnails.example.com/events", operator.receiver.url), GALLERY_SECRET=WEB_SECRET
    )
    s3, original = operator.s3("gallery"), {"Bucket": "albums", "Key": "originals/a"}
    version = s3.put_object(**original, Body=b"first")["VersionId"]
    s3.put_object(**original, Body=b"second")
    s3.put_object(Bucket="albums", Key="drafts/a", Body=b"draft")
    s3.delete_object(Bucket="albums", Key="drafts/a")
    assert [each["Key"] for each in s3.list_objects_v2(Bucket="albums")["Contents"]] == ["originals/a"]
    rule = {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 1}}
    for call, arguments in (
        (s3.delete_object, original),
        (s3.delete_object, original | {"VersionId": version}),
        (s3.rename_object, {"Key": "drafts/b", "RenameSource": "originals/a"}),
        (s3.put_bucket_lifecycle_configuration, {"LifecycleConfiguration": {"Rules": [rule]}}),
        (s3.put_bucket_versioning, {"VersioningConfiguration": {"Status": "Suspended"}}),
        (s3.put_bucket_policy, {"Policy": policy(allow_everyone("albums/*"))}),
        (s3.put_bucket_acl, {"ACL": "public-read-write"}),
        (s3.delete_bucket, {}),
    ):
        assert refusal(call, **{"Bucket": "albums", **arguments}) == (403, "AccessDenied"), call
    batch = s3.delete_objects(Bucket="albums", Delete={"Objects": [{"Key": "originals/a", "VersionId": version}]})
    assert [each["Code"] for each in batch["Errors"]] == ["AccessDenied"]
    detach = operator.iam("gallery").detach_user_policy
    assert status_of(detach, UserName="gallery", PolicyArn="arn:aws:iam::default:policy/keep-originals") == 403
    assert s3.get_object(**original, VersionId=version)["Body"].read() == b"first"
    wait_until(
        lambda: ("ObjectCreated:Put", "originals/a") in operator.receiver.told("albums"), "the webhook is called"
    )


def test_a_default_retention_goes_only_on_request_and_the_plan_shows_it(operator: Operator) -> None:
    assert operator.apply(file_of("acme", buckets={"records": {"object_lock": True}})) == []
    text = file_of("acme", buckets={"records": {"object_lock": {"ObjectLockEnabled": "Enabled"}}})
    done = operator.run("apply", "-", "--check", "--format", "json", text=text)
    assert done.returncode == 1
    assert json.loads(json.loads(done.stdout)[0]["before"])["Rule"]["DefaultRetention"]["Days"] == 1
    assert "Rule" in operator.s3().get_object_lock_configuration(Bucket="records")["ObjectLockConfiguration"]


def test_pruning_ends_only_what_the_file_gave_and_lifts_no_deny(operator: Operator) -> None:
    deny = {"Effect": "Deny", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::lab-data/a"}
    allow, bucket_deny = deny | {"Effect": "Allow"}, allow_everyone("lab-open/b") | {"Effect": "Deny"}
    buckets = {
        "lab-data": {},
        "lab-site": {"public_read": True, "acl": "public-read"},
        "lab-open": {"policy": policy(allow_everyone("lab-open/*"), bucket_deny)},
    }
    kept = {"boss": app_with("lab-boss"), "denied": app_with("lab-denied")}
    readers = {
        "granted": {"grants": EVERYTHING},
        "attached": {"policies": ["readwrite"]},
        "inline": {"inline_policies": {"read": policy(allow)}},
        "entry": {"access": [{"bucket": "lab-data", "access": "read"}]},
    }
    bare = {name: {"keys": app_with(f"lab-{name}")["keys"]} for name in readers}
    first = kept | {name: bare[name] | each for name, each in readers.items()} | {"gone": app_with("lab-gone")}
    first["denied"] = kept["denied"] | {"inline_policies": {"both": policy(allow, deny)}}
    operator.apply(file_of("lab", "lab", buckets=buckets, apps=first))
    boss, by_hand = operator.s3("lab-boss"), allow_everyone("lab-open/by-hand")
    for bucket in buckets:
        boss.put_object(Bucket=bucket, Key="a", Body=b"a")
    boss.put_bucket_policy(Bucket="lab-open", Policy=policy(allow_everyone("lab-open/*"), bucket_deny, by_hand))

    def statuses() -> set[int]:
        anonymous = App(operator.node.url, operator.node.region)
        return {anonymous.raw("GET", path).status for path in ("/lab-site/a", "/lab-site", "/lab-open/a")} | {
            status_of(operator.s3(f"lab-{name}").head_object, Bucket="lab-data", Key="a") for name in (*readers, "gone")
        }

    second = file_of("lab", "lab", buckets={"lab-site": {}}, apps=kept | bare)
    done = operator.run("apply", "-", "--no-prune", text=second)
    assert done.returncode == 0 and all(name in done.stderr for name in (*readers, "gone", "lab-site", "by-hand"))
    checked = operator.run("apply", "-", "--check", "--format", "json", text=second)
    assert checked.returncode == 1
    assert sorted(row["action"] for row in json.loads(checked.stdout)) == ["remove"] * 10 + ["unlisted"]
    assert statuses() == {200}
    assert [action for action, _, _ in operator.apply(second)] == ["remove"] * 10
    wait_until(lambda: statuses() == {403}, "the access has ended")
    assert status_of(operator.s3("lab-denied").head_object, Bucket="lab-data", Key="a") == 403
    assert json.loads(boss.get_bucket_policy(Bucket="lab-open")["Policy"])["Statement"] == [bucket_deny, by_hand]
    assert all(boss.get_object(Bucket=bucket, Key="a")["Body"].read() == b"a" for bucket in buckets)
    assert "'lab-gone' was pruned" in operator.run("apply", "-", text=file_of("lab", "lab", apps=first)).stderr


@pytest.mark.long
@pytest.mark.long
def test_pruning_spares_other_files_reused_names_and_the_root_key(operator: Operator) -> None:
    shared = {"boss": app_with("duo-boss")}
    deny = {"Effect": "Deny", "Action": "s3:DeleteObject", "Resource": "*"}
    mixed = {"mixed": policy(deny, deny | {"Effect": "Allow", "Action": "s3:*"})}
    apps = {"boss": shared["boss"] | {"policies": ["mixed"]}}
    operator.apply(file_of("duo", "one", apps=apps, policies=mixed, buckets={"duo": {"acl": "public-read"}}))
    operator.apply(file_of("duo", "two", apps=shared))
    assert "Add `name: NAME`" in operator.run("apply", "-", "--prune", text="tenants: {}").stderr
    assert "also has a Deny" in operator.run("apply", "-", "--prune", text="{name: one, tenants: {}}").stderr
    s3 = operator.s3("duo-boss")
    s3.delete_bucket(Bucket="duo")
    s3.create_bucket(Bucket="duo", ACL="public-read")
    text = file_of("duo", "one", apps={"boss": {"policies": []}})
    assert operator.apply(text, "--prune") == [("remove", "duo.apps.boss.policies", "mixed")]
    s3.delete_bucket(Bucket="duo")
    assert {action for action, _, _ in operator.apply(text, "--check")} == {"elsewhere"}
    root = {"keys": [{"access_key": operator.node.access_key}], "grants": EVERYTHING}
    operator.apply(file_of("default", "two", apps={"root": root}), "--no-prune")
    assert operator.apply("{name: two, tenants: {}}", "--prune") == [
        ("remove", "duo.apps.boss.keys", "the key duo-boss"),
        ("remove", "duo.apps.boss.grants", "* on *"),
    ]


def test_the_description_keeps_rights_or_names_who_would_lose_them(operator: Operator) -> None:
    reader = {"access": [{"bucket": "club", "folder": "a/", "access": "read"}]}
    apps = {"boss": app_with({"env": "NAME"}), "reader": reader, "grouped": {}}
    text = file_of("club", quota_bytes="1TB", buckets={"club": {"quota_bytes": "10Gi"}}, apps=apps)
    operator.apply(text, NAME="club-boss")
    iam = operator.iam("club-boss")
    iam.create_group(GroupName="limited")
    iam.add_user_to_group(GroupName="limited", UserName="grouped")
    iam.attach_user_policy(UserName="reader", PolicyArn="arn:aws:iam::club:policy/writeonly")
    with requests.Session() as browser:
        browser.trust_env = False
        page = browser.get(operator.node.credentials["ANVIL_ADMIN_URL"]).url
        [token] = browser.cookies.values()
        form = {"username": "club-boss", "password": WEB_SECRET, "csrfmiddlewaretoken": token}
        assert browser.post(page, form, allow_redirects=False).status_code == 302
    done = operator.run("describe", "--tenant-name", "club")
    club = yaml.safe_load(done.stdout)["tenants"]["club"]
    assert club["apps"]["boss"] == {"keys": [{"access_key": "club-boss"}], "grants": EVERYTHING}
    assert club["apps"]["reader"] == reader | {"policies": ["writeonly"]}
    assert (club["quota_bytes"], club["buckets"]["club"]["quota_bytes"]) == ("1TB", "10GiB")
    [difference] = done.stderr.splitlines()
    assert "club/grouped" in difference and "IAM group limited" in difference


@pytest.mark.long
def test_a_restart_undoes_no_revocation_and_survives_conflicts(operator: Operator, tmp_path: Path) -> None:
    deleted, disabled = "deleted-through-iam", "disabled-through-iam"
    revoked = (deleted, disabled, "reset", "removed")
    apps = {name: app_with(name, enabled=True) for name in ("boss", *revoked)}
    buckets = {"data": {"versioning": False}, "taken": {"public_read": True}, "site": {"acl": "public-read"}}
    (path := tmp_path / "anvil.yaml").write_text(file_of("team", apps=apps, buckets=buckets))
    (tmp_path / "web.secret").write_text(WEB_SECRET)
    with running_node(tmp_path, stores=1, workers=1, options={"APPLY_FILE": str(path)}) as node:
        own = Operator(node, tmp_path, operator.receiver)
        own.iam("boss").delete_access_key(UserName=deleted, AccessKeyId=deleted)
        own.iam("boss").update_access_key(UserName=disabled, AccessKeyId=disabled, Status="Inactive")
        assert str(path) in own.admin("apps reset-secret --tenant-name team --app-name reset").stderr
        own.admin("apps delete --tenant-name team --app-name removed")
        own.s3("boss").put_bucket_versioning(Bucket="data", VersioningConfiguration={"Status": "Enabled"})
        own.s3("boss").put_bucket_acl(Bucket="site", ACL="private")
        own.s3("boss").delete_bucket(Bucket="taken")
        own.s3(node.access_key, node.secret_key).create_bucket(Bucket="taken")
    apps[deleted]["keys"] += [*app_with("renamed")["keys"], {"access_key": "no-secret"}]
    added = {"added": app_with("added"), "unbounded": app_with("unbounded") | {"boundary": "missing"}}
    (tmp_path / "added.secret").write_text("an-added-secret")
    for app in added.values():
        app["keys"][0]["secret_key"] = {"file": "added.secret"}
    path.write_text(file_of("team", apps=apps | added, buckets=buckets))
    with running_node(tmp_path, stores=1, workers=1, options={"APPLY_FILE": str(path)}) as node:
        own = Operator(node, tmp_path, operator.receiver)
        for name in (*revoked, "renamed"):
            assert status_of(own.s3(name).list_buckets) == 403, name
        assert status_of(own.s3("unbounded", "an-added-secret").list_buckets) == 403
        assert own.s3("added", "an-added-secret").get_bucket_versioning(Bucket="data")["Status"] == "Enabled"
        log = node.log.read_text()
        for reason in ("was revoked", "was disabled", "cannot be removed", "has a bucket of this", "would restore"):
            assert reason in log
        assert App(node.url, node.region).raw("GET", "/site").status == 403
        assert WEB_SECRET not in log
        text = file_of("team", apps={name: app_with(name, enabled=True) for name in revoked})
        done = own.run("apply", "-", text=text)
        assert done.returncode == 1 and "has 4 mistakes" in done.stderr
        (tmp_path / "web.secret").write_text("another-secret")
        own.apply(text)
        clients = [own.s3(name, "another-secret") for name in revoked]
        wait_until(lambda: {status_of(s3.list_buckets) for s3 in clients} == {200}, "the new secrets work")


@pytest.mark.long
def test_a_file_enables_only_what_a_file_has_disabled(operator: Operator) -> None:
    def text(*, enabled: bool) -> str:
        return file_of("gate", enabled=enabled, apps={"app": app_with("gate", enabled=enabled) | {"enabled": enabled}})

    operator.apply(text(enabled=False))
    assert [detail for _, _, detail in operator.apply(text(enabled=True))] == ["false -> true"] * 3
    operator.admin("apps disable --tenant-name gate --app-name app")
    operator.admin("tenants disable gate")
    assert operator.run("apply", "-", text=text(enabled=True)).stderr.count("a file does not undo that") == 2
    done = operator.run("apply", "-", "--check", text=file_of("gate", apps={"app": app_with("gate")}))
    assert done.returncode == 1 and done.stdout.count("stays disabled") == 2


@pytest.mark.long
def test_revoked_secrets_stay_refused(operator: Operator) -> None:
    tenant, secret = "recorded", {"env": "SECRET"}
    apps = {name: {"keys": [{"access_key": tenant + name, "secret_key": secret}]} for name in ("reset", "gone", "fine")}
    text = file_of(tenant, apps=apps, webhooks={"hook": {"url": operator.receiver.url, "secret": secret}})
    operator.apply(text, SECRET="stolen-secret")
    operator.admin(f"apps reset-secret --tenant-name {tenant} --app-name reset")
    operator.admin(f"apps delete --tenant-name {tenant} --app-name gone")
    operator.admin(f"webhooks reset-secret --tenant-name {tenant} --webhook-name hook")
    for _ in range(2):
        assert "has 3 mistakes" in operator.run("apply", "-", text=text, SECRET="stolen-secret").stderr
    operator.apply(text, SECRET="second-secret")
    assert "has 4 mistakes" in operator.run("apply", "-", text=text, SECRET="stolen-secret").stderr


def test_the_handlers_of_settings_declare_the_narrow_call_that_a_run_provides() -> None:
    names = {name for each in SETTINGS.values() for name in (f"Get{each.subject}", f"Put{each.subject}", each.removal)}
    handlers = load_handlers([row for row in OPERATIONS if row.name in names])
    assert {handler.__annotations__["call"] for handler in handlers.values()} == {"SettingsCall"}


@pytest.mark.long
def test_pruning_keeps_the_deny_of_an_app_whose_key_is_disabled(operator: Operator) -> None:
    deny = {"Effect": "Deny", "Action": "s3:CreateBucket", "Resource": "*"}
    mixed, app = {"mixed": policy(deny, deny | {"Effect": "Allow"})}, app_with("idle", enabled=False)
    operator.apply(file_of("idle", "idle", policies=mixed, apps={"app": app | {"policies": ["mixed"]}}))
    operator.apply(file_of("idle", "idle", apps={"app": app}), "--prune")
    operator.apply(file_of("idle", "idle", apps={"app": app_with("idle", enabled=True)}))
    assert refusal(operator.s3("idle").create_bucket, Bucket="idle") == (403, "AccessDenied")


@pytest.mark.long
def test_pruning_activates_no_statement_that_a_public_access_block_suspends(operator: Operator) -> None:
    public = allow_everyone("fenced/*")
    foreign: dict[str, Any] = public | {"Principal": {"AWS": "arn:aws:iam::default:root"}}
    bucket = {"policy": policy(public), "public_access_block": {"RestrictPublicBuckets": True}}
    apps, s3 = {"app": app_with("fenced")}, operator.s3("fenced")
    operator.apply(file_of("fenced", "fenced", apps=apps, buckets={"fenced": bucket}))
    s3.put_object(Bucket="fenced", Key="a", Body=b"a")
    s3.put_bucket_policy(Bucket="fenced", Policy=policy(public, foreign))
    done = operator.run("apply", "-", "--prune", text=file_of("fenced", "fenced", apps=apps))
    outsider = operator.s3(operator.node.access_key, operator.node.secret_key)
    assert status_of(outsider.head_object, Bucket="fenced", Key="a") == 403
    assert done.returncode == 1 and "RestrictPublicBuckets" in done.stderr
    operator.apply(file_of("fenced", "fenced", apps=apps, buckets={"fenced": {"policy": policy(public, foreign)}}))
    assert len(operator.apply(file_of("fenced", "fenced", apps=apps), "--prune")) == 2


@pytest.mark.long
def test_pruning_spares_only_what_a_file_of_any_region_still_gives(operator: Operator) -> None:
    kept, dropped = ({name: {"grants": EVERYTHING}} for name in ("kept", "dropped"))
    for name, apps in (("near", kept | dropped), ("far", kept), ("former", dropped), ("former", {})):
        operator.apply(file_of("trio", name, apps=apps), "--no-prune")
    move = "from control.models import AppliedFile as F; F.objects.filter(name='far').update(region='far')"
    operator.node.manage("shell", "-c", move)
    assert operator.apply(file_of("trio", "near"), "--prune") == [("remove", "trio.apps.dropped.grants", "* on *")]


@pytest.mark.long
def test_a_revoked_secret_that_has_returned_is_reported(operator: Operator) -> None:
    text = file_of("back", apps={name: app_with(name) for name in ("returned", "repeated")})
    operator.apply(text)
    operator.admin("apps reset-secret --tenant-name back --app-name returned")
    for name in ("returned", "repeated"):
        operator.admin(f"apps reset-secret --tenant-name back --app-name {name} --secret-key-file web.secret")
    done = operator.run("apply", "-", "--check", text=text)
    assert done.returncode == 1 and "was revoked for the key 'returned'" in done.stderr
    assert "repeated" not in done.stderr


@pytest.mark.long
def test_deleting_a_tenant_revokes_the_secrets_of_its_webhooks(operator: Operator) -> None:
    text = file_of("left", webhooks={"hook": {"url": operator.receiver.url, "secret": {"env": "UPLOADS_SECRET"}}})
    operator.apply(text)
    operator.admin("tenants delete left")
    assert "was revoked for the webhook 'left/hook'" in operator.run("apply", "-", text=text).stderr


@pytest.mark.long
def test_a_key_that_was_disabled_during_a_run_can_still_be_pruned(operator: Operator) -> None:
    text = file_of("paused", "paused", apps={"app": app_with("paused")})
    operator.apply(text)
    operator.admin("credentials disable --client-id paused")
    operator.apply(text)
    operator.admin("credentials enable --client-id paused")
    operator.apply(file_of("paused", "paused", apps={"app": {"grants": EVERYTHING}}), "--prune")
    assert status_of(operator.s3("paused").list_buckets) == 403


@pytest.mark.long
def test_a_file_enables_only_a_webhook_that_a_file_has_disabled(operator: Operator) -> None:
    off, on = (
        file_of("muted", webhooks={"hook": {"url": operator.receiver.url, "enabled": each}}) for each in (False, True)
    )
    operator.apply(off)
    assert operator.apply(on) == [("update", "muted.webhooks.hook.enabled", "false -> true")]
    operator.admin("webhooks disable --tenant-name muted --webhook-name hook")
    done = operator.run("apply", "-", text=on)
    assert done.returncode == 1 and "anvil admin webhooks enable" in done.stderr
