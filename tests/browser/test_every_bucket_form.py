"""The forms of a bucket's pages need a node. They follow the protocol of `control_admin/test_every_form.py`."""

from __future__ import annotations

import json
import re
import uuid
from collections.abc import Iterator
from typing import Any

import pytest

from control.models import Role
from tests.support.bucket_policies import statement
from tests.support.console import PASSWORD
from tests.support.console_person import ConsolePerson
from tests.support.console_walk import routes
from tests.support.html_forms import Form, forms_of
from tests.support.node_process import RunningNode

TYPED = {"name": "fresh", "new-days": "30", "index": "index.html", "bytes": "1GiB"}


def forms_in(url: str, page: str) -> list[Form]:
    return [form for form in forms_of(url, page) if not re.search("/logout/|/zip/", form.url)]


def kind_of(form: Form) -> tuple[str, ...]:
    """Identify a form regardless of the rule or version to which it applies."""
    return form.url, form.button.rstrip("0123456789"), form.value("what"), form.value("action")


def offered(person: ConsolePerson, bucket: str) -> Iterator[Form]:
    """Yield each form from a page that is loaded just before, so that earlier changes do not make it stale."""
    for route in routes(through_gateway=True):
        url = f"{route.replace('<str:bucket>', bucket)}?key=a.txt"
        done: set[tuple[str, ...]] = set()
        while "/download/" not in url:
            waiting = [form for form in forms_in(url, person.get(url)[1]) if kind_of(form) not in done]
            if not waiting:
                break
            done.add(kind_of(form := waiting[0]))
            yield form.filled(**{name: TYPED[name] for name in form.kinds.keys() & TYPED if not form.value(name)})


def submit(person: ConsolePerson, form: Form) -> tuple[int, str]:
    with person.download(form.url, **form.fields) as reply:
        return reply.status, reply.headers["Location"] or reply.read().decode()


def last_change(admin: ConsolePerson, bucket: str) -> list[str]:
    return re.findall(r"/auditentry/(\d+)/change/", admin.get(f"control/auditentry/?q={bucket}")[1])[:1]


@pytest.mark.long
def test_sent_twice_stale_and_as_a_viewer(admin: ConsolePerson, node: RunningNode, s3: Any, bucket: str) -> None:
    for body in (b"old", b"new"):
        s3.put_object(Bucket=bucket, Key="a.txt", Body=body)
    name = f"viewer-{uuid.uuid4().hex[:8]}"
    admin.post("control/adminuser/add/", username=name, password=PASSWORD, role=Role.READ_ONLY_VIEWER)
    viewer, changes, stale = ConsolePerson(node, name, PASSWORD), 0, 0
    before = last_change(admin, bucket)
    for form in offered(admin, bucket):
        assert submit(viewer, form.filled(csrfmiddlewaretoken="", sure="yes"))[0] == 403, form
        if "seen" in form.fields:
            status, page = submit(admin, form.filled(seen="another state", sure="yes"))
            assert status >= 400 and "changed" in page, form
            stale += 1
        assert last_change(admin, bucket) == before, form
        result = submit(admin, form)
        if question := next((each for each in forms_in(form.url, result[1]) if each.is_confirmation), None):
            result = submit(admin, question)
            assert result[0] == 302, question
        once = last_change(admin, bucket)
        assert result[0] < 500 and submit(admin, question or form) == result, form
        changes += once != before
        before = last_change(admin, bucket)
        assert before == once, form
    assert changes > 8 and stale > 15


def save_document(admin: ConsolePerson, bucket: str, tab: str, document: str) -> tuple[int, str]:
    url = f"/admin/control/bucket/settings/{bucket}/{tab}/"
    form = next(form for form in forms_in(url, admin.get(url)[1]) if form.kinds.get("document") == "textarea")
    return submit(admin, form.filled(document=document))


@pytest.mark.parametrize(
    ("tab", "document", "reason"),
    [
        ("lifecycle", {"Rules": [{"Status": "Enabled", "Filter": {}, "Expiration": {"Days": -1}}]}, "positive"),
        ("object-lock", {"ObjectLockEnabled": "Enabled"}, "versioning is not enabled"),
        ("policy", None, "BlockPublicPolicy"),
    ],
)
def test_a_refusal_comes_instead_of_the_question(
    admin: ConsolePerson, s3: Any, bucket: str, *, tab: str, document: object, reason: str
) -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Suspended"})
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration={"BlockPublicPolicy": True})
    text = json.dumps(document or {"Statement": [statement(bucket, "s3:GetObject")]})
    status, page = save_document(admin, bucket, tab, text)
    assert status == 400 and reason in page


def test_a_public_policy_in_minios_syntax_is_confirmed_too(admin: ConsolePerson, bucket: str) -> None:
    allow = {"effect": "Allow", "principal": "*", "action": "s3:GetObject", "resource": f"arn:aws:s3:::{bucket}/*"}
    document = json.dumps({"Version": "2012-10-17", "Statement": [allow]})
    assert f"Make {bucket} public?" in save_document(admin, bucket, "policy", document)[1]
