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
import yaml
from botocore.exceptions import ClientError

from tests.support.manual.blocks import code_blocks
from tests.support.node_process import PRESENT, NodeFailed, RunningNode, running_node
from tests.support.programs.webhook_receiver import Receiver, webhook_receiver
from tests.support.s3_node import App
from tests.support.waiting import wait_until

EXAMPLE = Path(__file__).with_name("apply_example.yaml")
WEB_SECRET, HOOK_SECRET = "the-secret-of-web", "the-secret-of-the-hook"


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


def test_a_second_run_and_the_description_change_nothing(operator: Operator) -> None:
    audited = operator.node.manage("audit_list", "--limit", "1")
    assert operator.apply(EXAMPLE.read_text()) == []
    described = operator.describe()
    assert operator.apply(described) == []
    assert operator.node.manage("audit_list", "--limit", "1") == audited
    assert WEB_SECRET not in described and HOOK_SECRET not in described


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
            text.replace("- access_key: acme-web", "- {access_key: acme-web, secret_key: {env: UPLOADS_SECRET}}")
        )
        assert yaml.safe_load(other.describe())["tenants"]["acme"] == acme
    (tmp_path / "wrong.yaml").write_text("tenants:\n  acme:\n    bukets: {}\n")
    with pytest.raises(NodeFailed, match=r"wrong.yaml:3: tenants.acme.bukets: .* Did you mean 'buckets'"):
        with running_node(tmp_path, stores=2, workers=1, options={"APPLY_FILE": str(tmp_path / "wrong.yaml")}):
            pass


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
      large: {quota_bytes: lots}                          # is not a size
    apps:
      spy:
        keys:
          - {access_key: acme-web, secret_key: {env: UPLOADS_SECRET}}     # of the tenant 'acme'
          - {access_key: plain, secret_key: in-the-file}  # Keep the secret out of this file
          - {access_key: unset, secret_key: {env: UNSET}} # UNSET is not set
          - {access_key: shell, secret_key: {env: in-the-file}}           # without `$`
          - {access_key: slip, secret_key:in-the-file}    # unknown setting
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
    buckets:
      photos: null                                        # deletes nothing
      tags: {}                                            # meant as a setting
  Acme: {}                                                # is spelled 'acme'
"""
    expected = {n: line.partition("# ")[2] for n, line in enumerate(text.splitlines(), 1) if "# " in line}
    done = operator.run("apply", "-", "--dry-run", text=text)
    found = {int(number): line for number, line in re.findall(r"Line (\d+), (.*)", done.stderr)}
    assert (done.returncode, found.keys()) == (0, expected.keys()), done.stderr
    assert all(expected[number] in line for number, line in found.items()), done.stderr


def test_the_example_of_the_manual(operator: Operator) -> None:
    (operator.directory / "hook.secret").write_text(HOOK_SECRET)
    [text] = code_blocks("operate/apply.md", "yaml")
    assert operator.apply(text, "--dry-run", GALLERY_SECRET="a-long-secret")
