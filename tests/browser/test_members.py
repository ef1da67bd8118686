"""An administrator gives a colleague one folder on a real node, and the colleague reaches nothing else."""

from __future__ import annotations

import html
import re
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import boto3
import pytest
from botocore.exceptions import ClientError
from selenium.webdriver.common.by import By
from selenium.webdriver.remote.webdriver import WebDriver

from tests.browser.test_console import admin_url, await_text, broken_rules
from tests.browser.test_objects import await_names
from tests.support.console import PASSWORD
from tests.support.console_person import ConsolePerson
from tests.support.iceberg import Catalog
from tests.support.identities import allow, document, name, trust
from tests.support.node_process import RunningNode
from tests.support.s3_node import App
from tests.support.waiting import wait_until

OBJECTS = "control/bucket/objects/"


@pytest.fixture(autouse=True)
def objects(s3: Any, bucket: str) -> None:
    for key in ("teams/blue/plan.txt", "teams/blue-payroll/plan.txt", "payroll.txt"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"text")


def value(page: str, element: str) -> str:
    return html.unescape(re.findall(f'id="{element}"[^>]*>([^<]*)<', page)[0])


def new_member(node: RunningNode, admin: ConsolePerson, bucket: str, folder: str) -> tuple[str, str]:
    fields = {"recipient_type": "new-user", "recipient": name("bea"), "folder": folder, "access": "read"}
    password = value(admin.post(f"{OBJECTS}{bucket}/access/", **fields)[1], "new-password")
    return fields["recipient"], ConsolePerson(node, fields["recipient"], password).replace_password(password)


def folders_of(member: ConsolePerson, prefix: str) -> list[str]:
    status, page = member.get(f"{OBJECTS}_mine/")
    assert status == 200
    return re.findall(f'class="anvil-name"><bdi>({prefix}[^<]*)', page)


def temporary_client(node: RunningNode, member: ConsolePerson, service: str = "s3") -> Any:
    page = member.post("control/bucket/temporary-credentials/", seconds="3600")[1]
    access_key, secret, token = (value(page, each) for each in ("access-key", "secret-key", "session-token"))
    return boto3.Session(access_key, secret, token, node.region).client(service, endpoint_url=node.url)


def can_list(client: Any, bucket: str, prefix: str = "") -> bool:
    try:
        client.list_objects_v2(Bucket=bucket, Prefix=prefix)
    except ClientError as error:
        if error.response["ResponseMetadata"]["HTTPStatusCode"] != 403:
            raise
        return False
    return True


def check_page(browser: WebDriver, text: str) -> None:
    await_text(browser, text)
    assert browser.execute_script("return document.documentElement.scrollWidth <= document.documentElement.clientWidth")
    assert broken_rules(browser) == []


def test_a_colleague_is_given_a_folder(console: WebDriver, s3: Any, bucket: str, tmp_path: Path) -> None:
    username, upload = name("bea"), tmp_path / "notes.txt"
    upload.write_text("notes")
    console.get(admin_url(console, f"{OBJECTS}{bucket}/?prefix=teams/blue/"))
    console.find_element(By.LINK_TEXT, "Give access").click()
    check_page(console, f"Give someone access to {bucket}/teams/blue/")
    console.find_element(By.CSS_SELECTOR, "[value=read-write]").click()
    console.find_element(By.ID, "recipient").send_keys(f"{username}\n")
    check_page(console, "Send these details")
    password = console.find_element(By.ID, "new-password").text

    console.delete_all_cookies()
    console.get(admin_url(console, ""))
    console.find_element(By.NAME, "username").send_keys(username)
    console.find_element(By.NAME, "password").send_keys(f"{password}\n")
    await_text(console, "Replace the password that you were sent")
    for field, text in (
        ("old_password", password),
        ("new_password1", f"{password}2"),
        ("new_password2", f"{password}2\n"),
    ):
        console.find_element(By.NAME, field).send_keys(text)
    check_page(console, "plan.txt")
    console.find_element(By.ID, "files").send_keys(str(upload))
    await_names(console, ["notes.txt", "plan.txt"])  # The page reloads itself, which must not race the next navigation.
    assert s3.get_object(Bucket=bucket, Key="teams/blue/notes.txt")["Body"].read() == b"notes"
    console.get(admin_url(console, f"{OBJECTS}{bucket}/?prefix=other/"))
    check_page(console, "You do not have access")
    console.get(admin_url(console, "control/bucket/temporary-credentials/"))
    console.find_element(By.CSS_SELECTOR, "button.is-main").click()
    check_page(console, "AWS_SESSION_TOKEN")


def test_a_reader_learns_no_other_name(node: RunningNode, admin: ConsolePerson, s3: Any, bucket: str) -> None:
    s3.create_bucket(Bucket=f"{bucket}-payroll")
    bea, pages = ConsolePerson(node, *new_member(node, admin, bucket, "teams/blue")), f"{OBJECTS}{bucket}/"
    assert folders_of(bea, bucket) == [f"{bucket}/teams/blue/"]
    for path in ("", "?prefix=teams/", "?prefix=teams/blue", "?as=app:root", "search/?q=plan"):
        status, target = bea.get(pages + path)
        assert status == 302, path
        page = bea.get(target)[1]
        assert ("plan.txt" in page, "payroll" in page, "Upload files" in page) == (True, False, False), path
    for path in ("?prefix=teams/blue/", "object/?key=teams/blue/plan.txt"):
        page = bea.get(pages + path)[1]
        assert "Download" in page
        assert 'data-action="delete"' not in page
        for link in set(re.findall('href="(/admin/[^"]*)"', page)):
            assert bea.get(html.unescape(link))[0] in (200, 302), link
    assert bea.request(f"{pages}zip/check/", items=[{"folder": "teams/blue/"}])[1]["checked"] == 1
    assert bea.request(f"{pages}zip/check/", items=[{"folder": "teams/"}])[0] == 403
    assert bea.get(f"{OBJECTS}{bucket}-payroll/") == bea.get(f"{OBJECTS}no-such-bucket/")
    assert {bea.get(f"{pages}object/?key={key}")[0] for key in ("payroll.txt", "missing.txt")} == {403}
    with urllib.request.urlopen(bea.get(f"{pages}download/?key=teams/blue/plan.txt")[1]) as reply:
        assert reply.read() == b"text"
    assert bea.get(f"{pages}download/?key=payroll.txt&as=app:root")[0] == 403

    client = temporary_client(node, bea)
    assert [each["Name"] for each in client.list_buckets()["Buckets"]] == [bucket]
    assert (can_list(client, bucket, "teams/blue/"), can_list(client, bucket)) == (True, False)
    [entry] = re.findall(r'name="remove" value="(\d+)"', admin.get(f"{pages}access/")[1])
    admin.post(f"{pages}access/", remove=entry, sure="yes")
    wait_until(lambda: not can_list(client, bucket, "teams/blue/"), "the credentials lose the folder")
    assert bea.get(pages)[0] == 404


def test_policies_decide_what_a_key_sees(node: RunningNode, admin: ConsolePerson, s3: Any, bucket: str) -> None:
    iam = boto3.Session(node.access_key, node.secret_key, None, node.region).client("iam", endpoint_url=node.url)
    user, arn = name("app"), f"arn:aws:s3:::{bucket}"
    principal = {"AWS": iam.create_user(UserName=user)["User"]["Arn"]}
    s3.create_bucket(Bucket=f"{bucket}-payroll")
    home = allow("s3:ListBucket", resource=arn, Condition={"StringLike": {"s3:prefix": "own/${aws:username}/*"}})
    iam.put_user_policy(UserName=user, PolicyName="home", PolicyDocument=document(home))
    admin.post(f"{OBJECTS}{bucket}/access/", recipient_type="app", recipient=user, folder="teams", access="read")
    key = iam.create_access_key(UserName=user)["AccessKey"]
    member = ConsolePerson(node, key["AccessKeyId"], key["SecretAccessKey"])
    assert folders_of(member, bucket) == [f"{bucket}/own/{user}/", f"{bucket}/teams/"]
    assert "You have access to" in member.get(f"{OBJECTS}{bucket}/")[1]
    assert [each["Name"] for each in temporary_client(node, member).list_buckets()["Buckets"]] == [bucket]
    for effect, expected in (("Allow", [bucket]), ("Deny", [])):
        statement = allow("s3:ListBucket", resource=arn, Effect=effect, Principal=principal)
        s3.put_bucket_policy(Bucket=bucket, Policy=document(statement))
        assert folders_of(member, bucket) == expected


@pytest.mark.long
def test_access_ends_with_the_password_and_the_bucket(node: RunningNode, admin: ConsolePerson, s3: Any) -> None:
    bucket = name("reused")
    s3.create_bucket(Bucket=bucket)
    username, password = new_member(node, admin, bucket, "")
    bea = ConsolePerson(node, username, password)
    before = temporary_client(node, bea)
    assert can_list(before, bucket)
    bea.post("password_change/", old_password=password, new_password1=PASSWORD, new_password2=PASSWORD)
    wait_until(lambda: not can_list(before, bucket), "the old credentials are revoked")
    after = temporary_client(node, bea)
    assert can_list(after, bucket)
    s3.delete_bucket(Bucket=bucket)
    s3.create_bucket(Bucket=bucket)
    wait_until(lambda: not can_list(after, bucket), "the new bucket is private")


def test_the_policy_tab_warns_until_a_deny_covers_versions(admin: ConsolePerson, s3: Any, bucket: str) -> None:
    for actions, is_warned in ((["s3:GetObject"], True), (["s3:GetObject", "s3:GetObjectVersion"], False)):
        denial = {"Effect": "Deny", "Principal": "*", "Action": actions, "Resource": f"arn:aws:s3:::{bucket}/teams/*"}
        s3.put_bucket_policy(Bucket=bucket, Policy=document(denial))
        assert ("Add s3:GetObjectVersion" in admin.get(f"control/bucket/settings/{bucket}/policy/")[1]) == is_warned


@pytest.mark.long
def test_an_assumed_role_ends_with_the_members_access(node: RunningNode, admin: ConsolePerson, bucket: str) -> None:
    username, password = new_member(node, admin, bucket, "teams/")
    root, role = App(node.url, node.region, node.access_key, node.secret_key), name("role")
    iam = root.client("iam")
    trusted = trust({"AWS": iam.get_user(UserName=username)["User"]["Arn"]}, "sts:*")
    arn = iam.create_role(RoleName=role, AssumeRolePolicyDocument=trusted)["Role"]["Arn"]
    iam.put_role_policy(RoleName=role, PolicyName="list", PolicyDocument=document(allow("s3:ListBucket")))
    sts = temporary_client(node, ConsolePerson(node, username, password), "sts")
    assumed = root.with_key(sts.assume_role(RoleArn=arn, RoleSessionName="bea")["Credentials"]).s3()
    assert can_list(assumed, bucket)
    node.manage("apps_disable", "--tenant-name", "default", "--app-name", username)
    wait_until(lambda: not can_list(assumed, bucket), "the role's credentials are revoked")


@pytest.mark.long
def test_a_member_sees_the_tables_that_the_catalog_lists(node: RunningNode, admin: ConsolePerson, bucket: str) -> None:
    Catalog(App(node.url, node.region, node.access_key, node.secret_key), bucket).create()
    tables = f"control/bucket/tables/{bucket}/"
    reader, outsider = (ConsolePerson(node, *new_member(node, admin, bucket, each)) for each in ("", "teams/blue"))
    assert tables in reader.get(f"{OBJECTS}{bucket}/")[1]
    assert "sales.orders" in reader.get(tables)[1]
    assert "Snapshots (0)" in reader.get(f"{tables}?namespace=sales&table=orders")[1]
    status, page = outsider.get(tables)
    assert (status, "orders" in page.partition("Connect a client")[0]) == (200, False)
    assert outsider.get(f"{tables}?namespace=sales&table=orders")[0] == 403
