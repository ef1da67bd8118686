"""The settings of a bucket in the console: a form, S3's document beside it, and S3's own refusals."""

from __future__ import annotations

import html
import json
import re
from typing import Any

import pytest
from botocore.exceptions import ClientError
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webdriver import WebDriver

from control.bucket_settings.tabs import TABS
from tests.browser.test_console import admin_url, await_text, broken_rules
from tests.support.bucket_policies import statement
from tests.support.console_person import ConsolePerson
from tests.support.manual.blocks import shell_block
from tests.support.node_process import RunningNode

BUCKET, COPIES = "settings", "settings-copies"
PAGES = f"control/bucket/settings/{BUCKET}/"
HIDDEN = re.compile(r'<input type="hidden" name="(seen|document)" value="([^"]*)"')
TYPED: dict[str, dict[str, str | list[str]]] = {
    "versioning": {"status": "Enabled"},
    "lifecycle": {"new-prefix": "logs/", "new-status": "Enabled", "new-days": "30"},
    "cors": {"new-origins": "https://a.example\r\nhttps://b.example", "new-methods": ["GET", "PUT"]},
    "policy": {
        "new-effect": "Allow",
        "new-principals": "*",
        "new-actions": "s3:GetObject",
        "new-resources": f"arn:aws:s3:::{BUCKET}/public/*",
    },
    "object-lock": {"mode": "GOVERNANCE", "days": "3"},
    "events": {"new-webhook": "arn:aws:sns:us-east-1:default:hook", "new-events": ["s3:ObjectCreated:*"]},
    "encryption": {"algorithm": "AES256"},
    "website": {"index": "index.html", "error": "404 <b>.html"},
    "logging": {"target": BUCKET, "prefix": "logs/"},
    "quota": {"bytes": "10GiB", "objects": "5"},
    "replication": {"new-bucket": COPIES, "new-prefix": "shared/", "new-status": "Enabled", "new-markers": "Enabled"},
}
"""Tab -> what a person types into its form."""


@pytest.fixture(scope="module")
def admin(admin: ConsolePerson, node: RunningNode, s3: Any) -> ConsolePerson:
    s3.create_bucket(Bucket=BUCKET)
    s3.create_bucket(Bucket=COPIES)
    s3.put_bucket_versioning(Bucket=COPIES, VersioningConfiguration={"Status": "Enabled"})
    node.manage("webhooks_create", "--tenant-name", "default", "--webhook-name", "hook", "--url", "http://127.0.0.1:9/")
    return admin


def hidden(page: str) -> dict[str, str]:
    """What the form sends back of the page."""
    return {name: html.unescape(value) for name, value in HIDDEN.findall(page)}


def save(person: ConsolePerson, tab: str, **typed: str | list[str]) -> tuple[int, str]:
    _, page = person.get(f"{PAGES}{tab}/")
    return person.post(f"{PAGES}{tab}/", **{"what": "form", "sure": "yes", **hidden(page), **typed})


@pytest.mark.parametrize("tab", TYPED)
def test_what_was_typed_is_saved_and_shown(admin: ConsolePerson, tab: str) -> None:
    status, answer = save(admin, tab, **TYPED[tab])
    assert status == 302, re.findall(r'role="alert".*', answer)
    _, page = admin.get(f"{PAGES}{tab}/")
    for value in TYPED[tab].values():
        for text in value if isinstance(value, list) else value.splitlines():
            assert html.escape(text) in page


def test_an_event_rule_takes_a_webhooks_name(admin: ConsolePerson, s3: Any) -> None:
    assert save(admin, "events", **{"new-webhook": "hook", "new-events": ["s3:ObjectRemoved:*"]})[0] == 302
    rule = s3.get_bucket_notification_configuration(Bucket=BUCKET)["TopicConfigurations"][-1]
    assert (rule["TopicArn"], rule["Events"]) == ("arn:aws:sns:us-east-1:default:hook", ["s3:ObjectRemoved:*"])


def test_every_tab_can_be_opened(admin: ConsolePerson) -> None:
    for tab in TABS:
        status, page = admin.get(f"{PAGES}{tab}/")
        assert status == 200, tab
        assert f"{TABS[tab].title} settings for {BUCKET}" in page


def test_refusal_is_the_one_of_the_s3_api(admin: ConsolePerson, s3: Any) -> None:
    rule = {"ID": "a", "Status": "Enabled", "Filter": {"Prefix": ""}, "Expiration": {"Days": 0}}
    with pytest.raises(ClientError) as refused:
        s3.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration={"Rules": [rule]})
    error = refused.value.response["Error"]
    status, page = save(admin, "lifecycle", **{"new-id": "a <b>", "new-status": "Enabled", "new-days": "0"})
    assert status == refused.value.response["ResponseMetadata"]["HTTPStatusCode"]
    assert html.escape(error["Message"]) in page
    assert 'value="a &lt;b&gt;"' in page, "what was typed is gone"


PUBLIC_FOLDER = {"new-effect": "Allow", "new-principals": "*", "new-actions": "s3:GetObject"}


@pytest.mark.parametrize(
    ("tab", "typed", "refusal"),
    [
        ("encryption", {"algorithm": "aws:kms", "key": "alias/absent"}, "has no encryption key alias/absent"),
        ("encryption", {"algorithm": "aws:kms", "key": "arn:aws:kms:us-east-1:other:alias/aws/s3"}, "has no encr"),
        ("cors", {"new-origins": "https://a.example/", "new-methods": "GET"}, "Write https://a.example instead"),
        ("cors", {"new-origins": "a.example:8080", "new-methods": "GET"}, "Write https://a.example:8080 instead"),
        ("cors", {"new-origins": "*"}, "Rule 1 needs “Origins” and “Methods”"),
        ("policy", PUBLIC_FOLDER | {"new-resources": "arn:aws:s3:::BUCKET/public/"}, "/public/* instead"),
        ("lifecycle", {"new-prefix": "logs/ ", "new-days": "1"}, "Rule 1: “Prefix” begins or ends with a space"),
        ("lifecycle", {"new-status": "Enabled", "new-days": "ten"}, "Rule 1: “Delete objects after (days)” must be"),
        ("object-lock", {"mode": "GOVERNANCE"}, "needs either “Period in days” or “Or period in years”"),
        ("replication", {"new-status": "Enabled", "new-prefix": "a/"}, "Rule 1 needs “Destination bucket”"),
        ("replication", {"new-status": "Enabled", "new-bucket": COPIES, "new-priority": "x"}, "1: “Priority” must"),
    ],
)
def test_a_setting_that_cannot_work_is_refused_in_the_words_of_the_form(
    admin: ConsolePerson, bucket: str, tab: str, typed: dict[str, str], refusal: str
) -> None:
    url = f"control/bucket/settings/{bucket}/{tab}/"
    before, typed = hidden(admin.get(url)[1]), {name: text.replace("BUCKET", bucket) for name, text in typed.items()}
    status, page = admin.post(url, what="form", sure="yes", **before, **typed)
    [alert] = re.findall(r'role="alert".*', html.unescape(page))
    assert (status, refusal in alert, "line " in alert) == (400, True, False), alert
    assert hidden(admin.get(url)[1]) == before


def test_a_mistake_that_s3_stored_is_shown_and_blocks_nothing(admin: ConsolePerson, bucket: str, s3: Any) -> None:
    rule = {"AllowedMethods": ["GET"], "AllowedOrigins": ["a.example"]}
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": [rule]})
    _, page = admin.get(url := f"control/bucket/settings/{bucket}/cors/")
    assert "No browser sends the origin a.example" in page
    typed = {"new-origins": "*.b.example\nhttp://[::1]:3000\nhttps://*.c.example\nnull\n*", "new-methods": "PUT"}
    assert admin.post(url, what="form", **hidden(page), **typed)[0] == 302


def test_a_default_key_names_its_bucket_before_it_stops_working(admin: ConsolePerson, bucket: str) -> None:
    [tenant_id] = set(
        re.findall(r"/tenant/(\d+)/change/", admin.get("control/tenant/?q=default")[1].partition("<tbody")[2])
    )
    assert admin.post("control/encryptionkey/add/", tenant=tenant_id, name=bucket)[0] == 302
    _, page = admin.get(url := f"control/bucket/settings/{bucket}/encryption/")
    assert admin.post(url, what="form", **hidden(page), algorithm="aws:kms", key=f"alias/{bucket}")[0] == 302
    key = re.findall(r"(control/encryptionkey/[0-9a-f-]{36})/", admin.get(f"control/encryptionkey/?q={bucket}")[1])[0]
    assert f"is the default of the bucket '{bucket}'" in html.unescape(admin.get(f"{key}/delete/")[1])
    assert f"whose uploads fail while it is disabled: {bucket}." in admin.post(f"{key}/change/")[1]


@pytest.mark.parametrize(("typed", "shown"), [("10 GB", "10GB"), ("1.5GiB", "1.5GiB"), ("1000 MiB", "1000MiB")])
def test_a_quota_reads_back_as_it_was_typed(admin: ConsolePerson, typed: str, shown: str) -> None:
    assert save(admin, "quota", bytes=typed, objects="")[0] == 302
    assert f'value="{shown}"' in admin.get(f"{PAGES}quota/")[1]


def test_change_of_somebody_else_is_not_overwritten(admin: ConsolePerson, s3: Any) -> None:
    _, page = admin.get(f"{PAGES}cors/")
    rule = {"AllowedMethods": ["HEAD"], "AllowedOrigins": ["https://others.example"]}
    s3.put_bucket_cors(Bucket=BUCKET, CORSConfiguration={"CORSRules": [rule]})
    status, kept = admin.post(f"{PAGES}cors/", **{**hidden(page), "what": "document", "document": "my <own> rules"})
    assert (status, "my &lt;own&gt; rules" in kept, "https://others.example" in kept) == (409, True, True)
    status, page = admin.post(f"{PAGES}cors/", what="deletion", **hidden(page))
    assert status == 409
    assert "https://others.example" in page
    assert admin.post(f"{PAGES}cors/", **{**hidden(page), "what": "deletion", "sure": "yes"})[0] == 302
    with pytest.raises(ClientError, match="NoSuchCORSConfiguration"):
        s3.get_bucket_cors(Bucket=BUCKET)


def test_viewer_sees_settings_and_changes_none(node: RunningNode, admin: ConsolePerson) -> None:
    fields = {"username": "vera", "password": "correct-horse-battery", "role": "ReadOnlyViewer"}
    assert admin.post("control/adminuser/add/", **fields)[0] == 302
    viewer = ConsolePerson(node, "vera", fields["password"])
    for tab in TABS:
        status, page = viewer.get(f"{PAGES}{tab}/")
        assert status == 200, (tab, re.findall(r'role="alert".*', page))
        assert "Save" not in page
        assert viewer.post(f"{PAGES}{tab}/", what="form", **hidden(page))[0] == 403


def test_identity_without_a_permission_is_refused_between_the_tabs(node: RunningNode, admin: ConsolePerson) -> None:
    node.manage("apps_create", "--tenant-name", "default", "--app-name", "bare")
    status, page = admin.get(f"{PAGES}policy/?as=app:bare")
    assert status == 403
    assert "Access Denied" in page
    assert f'{PAGES}versioning/?as=app%3Abare"' in page


def test_changes_are_in_the_audit_trail(admin: ConsolePerson) -> None:
    assert save(admin, "versioning", status="Enabled")[0] == 302
    _, trail = admin.get("control/auditentry/")
    assert "bucket.change_settings" in trail
    assert f"{BUCKET}/versioning" in trail


def test_json_from_the_manual_is_accepted(admin: ConsolePerson, s3: Any) -> None:
    lifecycle = shell_block("use/objects.md", "put-bucket-lifecycle-configuration").split("'")[1]
    cors = shell_block("use/clients.md", "put-bucket-cors").split("'")[1]
    assert save(admin, "lifecycle", what="document", document=lifecycle)[0] == 302
    assert save(admin, "cors", what="document", document=cors)[0] == 302
    assert s3.get_bucket_lifecycle_configuration(Bucket=BUCKET)["Rules"] == json.loads(lifecycle)["Rules"]
    assert s3.get_bucket_cors(Bucket=BUCKET)["CORSRules"] == json.loads(cors)["CORSRules"]


def test_risky_changes_are_not_saved_without_confirmation(admin: ConsolePerson, bucket: str, s3: Any) -> None:
    def question(tab: str, **fields: str) -> str:
        url = f"control/bucket/settings/{bucket}/{tab}/"
        before = hidden(admin.get(url)[1])
        status, page = admin.post(url, **(before | fields))
        assert (status, hidden(admin.get(url)[1])) == (200, before)
        return page

    allow, deny = statement(bucket, "s3:GetObject"), statement(bucket, "s3:GetObject", "/secret/*", Effect="Deny")
    policy = json.dumps({"Statement": [allow, deny]})
    assert f"Make {bucket} public?" in question("policy", what="document", document=f"\ufeff {policy}")
    s3.put_bucket_policy(Bucket=bucket, Policy=policy)
    assert "may give anonymous users more access" in question("policy", what="form", remove="1")
    assert "Delete this statement" in question("policy", what="form", remove="0")
    assert "Delete the Policy settings" in question("policy", what="deletion")
    assert "Delete the Policy settings" in question("policy", what="document", document=" ")
    assert "cannot be disabled" in question("object-lock", what="form")


def test_a_bucket_becomes_public_only_after_confirmation(console: WebDriver, bucket: str, s3: Any) -> None:
    console.get(admin_url(console, f"control/bucket/settings/{bucket}/policy/"))
    console.find_element(By.NAME, "add").click()
    await_text(console, "Missing required field Principal")
    console.find_element(By.ID, "0-principals").send_keys("*")
    console.find_element(By.ID, "0-sid").send_keys("Everyone", Keys.ENTER)  # Enter must save, not delete.
    await_text(console, f"Make {bucket} public?")
    assert broken_rules(console) == []
    assert not s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]["IsPublic"]
    console.find_element(By.ID, "confirm").click()
    await_text(console, "This bucket is public, wholly or in part, through its bucket policy")
    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]["IsPublic"]


def test_a_person_adds_a_rule(console: WebDriver, bucket: str, s3: Any) -> None:
    console.get(admin_url(console, f"control/bucket/?q={bucket}"))  # In a long list, the footer may cover the row.
    assert console.find_element(By.LINK_TEXT, bucket).get_attribute("href") == admin_url(
        console, f"control/bucket/objects/{bucket}/"
    )
    console.find_element(By.CSS_SELECTOR, f"[aria-label='Settings for {bucket}']").click()
    console.find_element(By.LINK_TEXT, "Lifecycle").click()
    console.find_element(By.ID, "new-prefix").send_keys("logs/")
    console.find_element(By.ID, "new-days").send_keys("30")
    console.find_element(By.NAME, "add").click()
    await_text(console, "deleted permanently")
    console.find_element(By.ID, "confirm").click()
    await_text(console, "settings saved")
    (rule,) = s3.get_bucket_lifecycle_configuration(Bucket=bucket)["Rules"]
    assert (rule["Filter"], rule["Expiration"]) == ({"Prefix": "logs/"}, {"Days": 30})
