"""Explaining real denials by request ID, and a person's access by name, in the console and with `policy explain`."""

from __future__ import annotations

import json
from typing import Any

import pytest
from botocore.exceptions import ClientError

from tests.browser.test_members import new_member, temporary_client
from tests.support.console_person import ConsolePerson
from tests.support.identities import allow, document
from tests.support.node_process import RunningNode
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long


CHECK = "control/app/access-check/"


def denied(call: Any, **arguments: str) -> str:
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    return str(caught.value.response["ResponseMetadata"]["RequestId"])


def test_denials_are_explained(node: RunningNode, admin: ConsolePerson, s3: Any, bucket: str) -> None:
    source = f"{bucket}/basic training ü"
    s3.put_object(Bucket=bucket, Key="basic training ü", Body=b"text")
    deny = allow("s3:GetObject", resource=f"arn:aws:s3:::{bucket}/basic*", Effect="Deny", Principal="*", Sid="Sealed")
    s3.put_bucket_policy(Bucket=bucket, Policy=document(deny))
    username, password = new_member(node, admin, bucket, "team/")
    member = temporary_client(node, ConsolePerson(node, username, password))
    stranger = App(node.url, node.region, node.access_key, "wrong").s3()
    expected = {
        denied(member.list_objects_v2, Bucket=bucket, Prefix="hr/"): (username, f"{bucket}/hr/", "Refused by"),
        denied(member.get_object, Bucket=bucket, Key="hr/missing"): ("s3:GetObject</bdi>", "Refused by"),
        denied(stranger.list_buckets): ("SignatureDoesNotMatch", "Authentication failed"),
    }
    copy = denied(s3.copy_object, Bucket=bucket, Key="copy", CopySource=source)
    wait_until(lambda: "Sealed" in admin.get(f"{CHECK}?request_id={copy}")[1], "the denial is stored")
    for request_id, texts in expected.items():
        page = admin.get(f"{CHECK}?request_id={request_id}")[1]
        assert [text for text in texts if text not in page] == []

    s3.delete_bucket_policy(Bucket=bucket)
    found = json.loads(node.manage("policies_explain", "--request-id", copy, "--format", "json"))
    assert (found["operation"], found["needed"], found["resource"]) == ("CopyObject", "s3:GetObject", source)
    assert (found["allowed"], "denies" in found["recorded_reason"], "have changed" in found["note"]) == (
        True,
        True,
        True,
    )
    for key, answer in (("team/a", "Allowed:"), ("hr/a", "Refused:")):
        assert answer in admin.post(CHECK, who=username, action="s3:GetObject", resource=f"{bucket}/{key}")[1]
