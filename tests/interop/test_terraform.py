"""Terraform's provider for AWS: what people keep of a bucket in its files, made, planned again, imported, destroyed."""

from __future__ import annotations

import json
import shutil
import uuid
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

import pytest

from tests.support.programs.terraform import Terraform, find_plugins, why_not
from tests.support.programs.webhook_receiver import webhook_receiver
from tests.support.s3_node import App, S3Node

pytestmark = [pytest.mark.timeout(1800), pytest.mark.skipif(bool(why_not()), reason=why_not())]

FILES: Final = Path(__file__).with_name("terraform")
ACCOUNT: Final = "210987654321"
"""The tenant's name: the provider takes no ARN whose account is anything but twelve digits."""
CANNOT_BE_IMPORTED: Final = ("aws_s3_object", "aws_s3_object_copy", "aws_iam_group_membership", "aws_iam_access_key")
"""The provider has no import for them, or cannot read back what they were made of."""
ONLY_IN_STATE: Final = {"force_destroy", "timeouts"}
"""Attributes of resources that no service knows."""


@pytest.fixture
def terraform(s3_node: S3Node, tmp_path: Path) -> Iterator[Terraform]:
    for file in FILES.glob("*.tf"):
        shutil.copy(file, tmp_path)
    s3_node.manage("tenants_create", "--name", ACCOUNT)
    app: App = s3_node.add_app(ACCOUNT, ("*", "*"))
    with webhook_receiver() as receiver:
        hook = ("--tenant-name", ACCOUNT, "--webhook-name", "hook", "--url", receiver.url)
        s3_node.manage("webhooks_create", *hook)
        variables = {"endpoint": app.url, "account": ACCOUNT, "name": f"tf-{uuid.uuid4().hex[:8]}"}
        made = Terraform(tmp_path, app, variables)
        made.run("init", "-input=false", "-no-color", f"-plugin-dir={find_plugins()}")
        yield made


@pytest.mark.long
def test_a_bucket_with_all_that_belongs_to_it(terraform: Terraform) -> None:
    apply = ("apply", "-auto-approve", "-input=false", "-no-color")
    terraform.run(*apply)
    changes = terraform.run("plan", "-detailed-exitcode", "-input=false", "-no-color", codes=(0, 2))
    assert changes[0] == 0, f"a second plan wants to change something\n{changes[1][-12_000:]}"

    # Every command that asks the provider costs half a minute of CPU: the state is read, and cut, as a file.
    made = terraform.state.read_text()
    state = json.loads(made)
    known = [each for each in state["resources"] if each["mode"] == "managed" and is_importable(each)]
    assert len(known) > 25
    terraform.state.write_text(json.dumps(state | {"resources": [e for e in state["resources"] if e not in known]}))
    blocks = (f'import {{\n  to = {address(each)}\n  id = "{import_id(each)}"\n}}\n' for each in known)
    (terraform.folder / "imports.tf").write_text("".join(blocks))
    terraform.run("plan", "-input=false", "-no-color", "-out=imports")
    planned = {
        each["address"]: each["change"] for each in terraform.json("show", "-json", "imports")["resource_changes"]
    }
    assert {address(each) for each in known} <= planned.keys()
    wrong = {name: found for name, change in planned.items() if (found := difference(change))}
    assert not wrong, "what was imported is not what was made"
    (terraform.folder / "imports.tf").unlink()
    terraform.state.write_text(made)
    terraform.run("destroy", "-refresh=false", "-auto-approve", "-input=false", "-no-color")
    assert not terraform.app.s3().list_buckets()["Buckets"]


def is_importable(resource: Mapping[str, Any]) -> bool:
    return resource["type"] not in CANNOT_BE_IMPORTED


def address(resource: Mapping[str, Any]) -> str:
    return f"{resource['type']}.{resource['name']}"


def import_id(resource: Mapping[str, Any]) -> str:
    """Mostly the id; attachments are named by both of their ends."""
    [instance] = resource["instances"]
    values = instance["attributes"]
    ends = {"aws_iam_user_policy_attachment": "user", "aws_iam_group_policy_attachment": "group"}
    ends["aws_iam_role_policy_attachment"] = "role"
    if end := ends.get(resource["type"]):
        return f"{values[end]}/{values['policy_arn']}"
    return str(values["id"])


def difference(change: Mapping[str, Any]) -> dict[str, Any]:
    """The attributes that a plan would change, before and after; what it cannot know yet is none."""
    if change["actions"] in (["no-op"], ["read"]):
        return {}
    before, after = change["before"] or {}, change["after"] or {}
    names = (before.keys() | after.keys()) - ONLY_IN_STATE - (change["after_unknown"] or {}).keys()
    return {name: (before.get(name), after.get(name)) for name in names if before.get(name) != after.get(name)}
