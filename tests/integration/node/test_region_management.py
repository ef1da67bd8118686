"""People and scripts that use only europe's console, REST API and commands, for buckets in america.

america has another key for sessions, another console address, and accepts no host name that the tests use.
"""

from __future__ import annotations

import getpass
import io
import json
import os
import re
import signal
import subprocess
import time
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import httpx
import psycopg
import pytest

from anvil_site import __version__
from anvil_site.configuration.option_sources import load_options
from anvil_site.region_calls.client import PATH, REQUEST
from control.management.commands.buckets_create import Command as CreateCommand
from control.sizes import in_units
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.models import TraceWatcherRow
from dataplane.standby.channel import MessageWriter
from tests.integration.node.test_regions import Region, two_regions
from tests.support.html_forms import Form, forms_of
from tests.support.identities import allow, document
from tests.support.postgres import Cluster
from tests.support.waiting import wait_until

PASSWORD = "correct-horse-battery"
OWN = {
    "america": {
        "DJANGO_SECRET_KEY": os.urandom(32).hex(),
        "ADMIN_TRUSTED_ORIGINS": "https://console.america.test/storage",
        "ADMIN_ALLOWED_HOSTS": "console.america.test",
    },
    "europe": {},
}
BUCKETS = "/admin/control/bucket/"


class Person:
    """Somebody who is signed in to europe's console."""

    def __init__(self, url: str, name: str) -> None:
        no_reuse = httpx.Limits(max_keepalive_connections=0)
        self.browser = httpx.Client(base_url=url, timeout=120, follow_redirects=True, trust_env=False, limits=no_reuse)
        self.submit(self.form("/admin/login/?next=/admin/").filled(username=name, password=PASSWORD))

    def page(self, path: str, status: int = 200) -> str:
        reply = self.browser.get(path)
        assert reply.status_code == status, reply.text
        return reply.text

    def form(self, path: str, field: str = "csrfmiddlewaretoken") -> Form:
        found = forms_of(path, self.page(path))
        return next(each for each in found if field in each.kinds and "logout" not in each.url)

    def submit(self, form: Form) -> httpx.Response:
        return self.browser.post(form.url, data=form.fields)

    def rest(self, method: str, path: str, **fields: object) -> httpx.Response:
        headers = {"X-CSRFToken": self.browser.cookies["anvil_csrf"]}
        return self.browser.request(method, f"/api/v1/{path}", json=fields or None, headers=headers)


@dataclass(frozen=True)
class Sites:
    america: Region
    europe: Region
    admin: Person
    rest: httpx.Client
    """The REST API, with a token of `admin`."""

    def run(self, *arguments: str) -> Any:
        result = self.europe.node.command(*arguments, "--format", "json", check=False)
        assert result.returncode == 0, result.stderr
        return json.loads(result.stdout)

    def refuse(self, *arguments: str, status: int = 1) -> str:
        result = self.europe.node.command(*arguments, check=False)
        assert result.returncode == status, result.stderr
        return result.stderr

    def person(self, name: str, role: str, tenant: str | None = None) -> Person:
        fields = {"username": name, "password": PASSWORD, "role": role, "tenant": tenant}
        self.rest.post("users/", json=fields).raise_for_status()
        return Person(self.europe.node.description["admin_url"].removesuffix("/admin/"), name)

    def audit(self, action: str, target: str) -> list[dict[str, Any]]:
        entries = self.rest.get("audit/", params={"action": action}).json()["results"]
        return [each for each in entries if each["target"] == target]

    def bucket_id(self, name: str) -> int:
        return int(self.rest.get("buckets/", params={"name": name}).json()["results"][0]["id"])

    def execute(self, statement: str) -> None:
        with psycopg.connect(self.europe.node.environ["GLOBAL_DATABASE_URL"], autocommit=True) as connection:
            connection.execute(statement)


@pytest.fixture(scope="module")
def sites(postgres_cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sites]:
    with two_regions(postgres_cluster, tmp_path_factory.mktemp("management"), "management", OWN) as (america, europe):
        europe.node.command("users_create", "--username", "ada", "--role", "SuperAdmin", "--password", PASSWORD)
        url = europe.node.description["admin_url"].removesuffix("/admin/")
        with httpx.Client(base_url=f"{url}/api/v1/", timeout=120, trust_env=False) as rest:
            token = rest.post("token/", json={"username": "ada", "password": PASSWORD}).json()["token"]
            rest.headers["Authorization"] = f"Token {token}"
            yield Sites(america, europe, Person(url, "ada"), rest)


@pytest.fixture
def bucket(sites: Sites) -> str:
    """A new bucket in america, with the object `notes.txt`."""
    name = f"far-{os.urandom(6).hex()}"
    sites.america.s3.create_bucket(Bucket=name)
    sites.america.s3.put_object(Bucket=name, Key="notes.txt", Body=b"content")
    return name


def scope_of(page: str) -> str:
    [scope] = re.findall(r'id="region-scope".*?<span>(.*?)</span>', page, re.DOTALL)
    return re.sub(r"<.*?>", "", scope)


def new_bucket_form(sites: Sites, name: str) -> Form:
    ids = {
        each["name"]: str(each["id"])
        for kind in ("regions/", "tenants/")
        for each in sites.rest.get(kind).json()["results"]
    }
    return sites.admin.form(f"{BUCKETS}add/", "name").filled(name=name, region=ids["america"], tenant=ids["acme"])


def test_the_console_creates_and_deletes_a_bucket(sites: Sites) -> None:
    admin, s3 = sites.admin, sites.america.s3
    created = admin.submit(new_bucket_form(sites, "by-form").filled(enable_versioning="on"))
    assert "The bucket by-form was created." in created.text
    assert "was created" not in admin.page(str(created.url))
    assert s3.head_bucket(Bucket="by-form")["BucketRegion"] == "america"
    assert s3.get_bucket_versioning(Bucket="by-form")["Status"] == "Enabled"
    [entry] = sites.audit("bucket.create", "by-form")
    assert (entry["actor"], entry["client_address"]) == ("user:ada", "127.0.0.1")

    deletion = f"{BUCKETS}{sites.bucket_id('by-form')}/delete/"
    form, version = admin.form(deletion), s3.put_object(Bucket="by-form", Key="k", Body=b"x")["VersionId"]
    assert "still holds objects" in admin.submit(form).text
    s3.delete_object(Bucket="by-form", Key="k", VersionId=version)
    assert "was deleted" in admin.submit(admin.form(deletion)).text
    assert [each["actor"] for each in sites.audit("bucket.delete", "by-form")] == ["user:ada"]


def test_every_page_of_a_bucket_shows_its_region_and_links_to_this_console(sites: Sites, bucket: str) -> None:
    pending, seen = [f"{BUCKETS}objects/{bucket}/"], set()
    own = re.compile(rf'href="({BUCKETS}(?:\w+/{bucket}|{sites.bucket_id(bucket)})/[^"#]*)"')
    while pending:
        if (path := pending.pop()) in seen or "/download/" in path:
            continue
        seen.add(path)
        page = sites.admin.page(path)
        assert scope_of(page) == "Region america", path
        assert "/storage/" not in page
        assert sites.america.url not in page
        pending += [link.replace("&amp;", "&") for link in own.findall(page)]
    assert {"overview", "lifecycle", "object", "delete"} <= {urlsplit(path).path.split("/")[-2] for path in seen}
    assert "Unversioned" in sites.admin.page(f"{BUCKETS}{sites.bucket_id(bucket)}/overview/")


def test_the_console_changes_settings_and_downloads(sites: Sites, bucket: str) -> None:
    admin, objects = sites.admin, f"{BUCKETS}objects/{bucket}/"
    form = admin.form(f"{BUCKETS}settings/{bucket}/versioning/", "document")
    enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    form = form.filled(document=enabled, what="document")
    assert admin.submit(form.filled(csrfmiddlewaretoken="x" * 64)).status_code == 403
    assert "Status" not in sites.america.s3.get_bucket_versioning(Bucket=bucket)
    assert "settings saved" in admin.submit(form).text
    assert sites.america.s3.get_bucket_versioning(Bucket=bucket)["Status"] == "Enabled"

    download = admin.browser.get(f"{objects}download/?key=notes.txt")
    assert (download.content, str(download.url).startswith(sites.europe.url)) == (b"content", True)
    sites.america.s3.put_object(Bucket=bucket, Key="large", Body=(large := os.urandom(3 << 20)))
    items = json.dumps([{"key": "notes.txt"}, {"key": "large"}])
    archive = admin.submit(Form(f"{objects}zip/", form.fields).filled(items=items))
    assert zipfile.ZipFile(io.BytesIO(archive.content)).read("large") == large


@pytest.mark.long
def test_a_bucket_with_a_public_object_is_listed_as_public(sites: Sites, bucket: str) -> None:
    def listed() -> Any:
        return sites.rest.get("buckets/", params={"name": bucket}).json()["results"][0]["public_through"]

    sites.america.s3.put_object_acl(Bucket=bucket, Key="notes.txt", ACL="public-read")
    wait_until(lambda: listed() == ["objects"], "america reports the object")
    assert bucket in sites.admin.page(f"{BUCKETS}?access=public")
    sites.america.s3.put_object_acl(Bucket=bucket, Key="notes.txt", ACL="private")
    wait_until(lambda: not listed(), "america reports that it is private")


@pytest.mark.long
def test_totals_cover_both_regions_and_count_a_standby_once(sites: Sites) -> None:
    def text(person: Person, path: str) -> str:
        return " ".join(re.sub(r"<[^>]*>", " ", person.page(path)).split())

    tenant_id = sites.rest.post("tenants/", json={"name": "initech"}).json()["id"]
    for region, mebibytes in (("america", 2), ("europe", 1)):
        name = f"initech-{region}"
        sites.rest.post("buckets/", json={"name": name, "tenant": "initech", "region": region, "object_lock": True})
        url = sites.rest.post(f"buckets/{name}/presign/", json={"key": "k", "method": "PUT"}).json()["url"]
        httpx.put(url, content=bytes(mebibytes << 20), trust_env=False).raise_for_status()
    sites.run("standbys_add", "--bucket", "initech-america", "--region", "europe")
    wait_until(lambda: sites.run("standbys_list", "--bucket", "initech-america")[0]["state"] == "following", "copied")

    owner = sites.person("ian", "TenantAdmin", "initech")
    wait_until(lambda: "Stored in all regions 3.0 MiB 2 object versions" in text(owner, "/admin/"), "america reports")
    assert "Requests and capacity in europe" in text(owner, "/admin/")
    assert "initech-america private 2.0 MiB 1 version" in text(owner, BUCKETS)
    assert "3.0 MiB in all regions; 2 versions" in text(sites.admin, f"/admin/control/tenant/{tenant_id}/change/")
    listed = sites.rest.get("buckets/", params={"tenant": "initech"}).json()["results"]
    assert [each["stored_bytes"] for each in listed] == [2 << 20, 1 << 20]

    def overview_matches_list() -> bool:
        total = sum(each["stored_bytes"] for each in sites.rest.get("buckets/").json()["results"])
        return f"Stored in all regions {in_units(total)}" in text(sites.admin, "/admin/")

    wait_until(overview_matches_list, "the overview has the sum of all buckets")


def test_the_search_indexes_of_either_region_can_be_shown(sites: Sites) -> None:
    assert scope_of(sites.admin.page(f"{BUCKETS}indexes/?region=america")) == "Region america"
    assert scope_of(sites.admin.page("/admin/metadata/personaldbgrouprow/")) == "Region america"
    assert scope_of(sites.admin.page("/admin/metadata/taskrow/")) == "Region europe"
    assert scope_of(sites.admin.page(f"{BUCKETS}indexes/?region=europe")) == "Region europe"
    assert scope_of(sites.admin.page(BUCKETS)) == "All regions"


def test_rest_manages_a_bucket(sites: Sites) -> None:
    rest, fields = sites.rest, {"name": "by-rest", "tenant": "acme", "region": "america", "object_lock": True}
    headers = {"X-Anvil-Reason": "ticket 7", "X-Request-Id": "trace-7"}
    assert rest.post("buckets/", json=fields, headers=headers).status_code == 201
    assert rest.post("buckets/", json=fields).status_code == 409
    [entry] = sites.audit("bucket.create", "by-rest")
    assert (entry["actor"], entry["reason"], entry["request_id"]) == ("user:ada", "ticket 7", "trace-7")
    assert sites.america.s3.get_object_lock_configuration(Bucket="by-rest")["ObjectLockConfiguration"]

    url = rest.post("buckets/by-rest/presign/", json={"key": "k", "method": "PUT"}).json()["url"]
    assert url.startswith(sites.europe.url)
    version = httpx.put(url, content=b"12345", trust_env=False).raise_for_status().headers["x-amz-version-id"]
    assert [each["key"] for each in rest.get("buckets/by-rest/objects/").json()["objects"]] == ["k"]
    assert [each["key"] for each in rest.post("search/", json={"bucket": "by-rest"}).json()["hits"]] == ["k"]
    wait_until(lambda: rest.get("buckets/by-rest/").json()["stored_bytes"] == 5, "the usage is counted")

    assert rest.delete("buckets/by-rest/").json()["type"] == "urn:anvil:problem:bucket-not-empty"
    sites.america.s3.delete_object(Bucket="by-rest", Key="k", VersionId=version)
    assert sites.admin.rest("DELETE", "buckets/by-rest/").status_code == 204


def test_the_callers_rights_and_address_apply(sites: Sites, bucket: str) -> None:
    sites.rest.post("tenants/", json={"name": "globex"}).raise_for_status()
    viewer, stranger = sites.person("vic", "ReadOnlyViewer"), sites.person("sam", "TenantAdmin", "globex")
    objects, deletion = f"{BUCKETS}objects/{bucket}/", f"{BUCKETS}{sites.bucket_id(bucket)}/delete/"
    assert "notes.txt" in viewer.page(objects)
    viewer.page(deletion, 403)
    assert viewer.rest("DELETE", f"buckets/{bucket}/").status_code == 403
    stranger.page(objects, 404)
    assert stranger.rest("GET", f"buckets/{bucket}/objects/").status_code in (403, 404)
    assert sites.admin.browser.delete(f"/api/v1/buckets/{bucket}/").status_code == 403  # It lacks the CSRF token.
    assert sites.rest.get(f"buckets/{bucket}/", headers={"Authorization": "Token wrong"}).status_code == 401

    condition = {"IpAddress": {"aws:SourceIp": "127.0.0.9"}}
    deny = allow("s3:ListBucket", Principal="*", resource=f"arn:aws:s3:::{bucket}", Effect="Deny", Condition=condition)
    sites.america.s3.put_bucket_policy(Bucket=bucket, Policy=document(deny))
    transport = httpx.HTTPTransport(local_address="127.0.0.9")
    with httpx.Client(base_url=sites.rest.base_url, headers=sites.rest.headers, transport=transport) as denied:
        assert denied.get(f"buckets/{bucket}/objects/").status_code == 403
    assert sites.rest.get(f"buckets/{bucket}/objects/").status_code == 200


def test_commands_manage_a_bucket(sites: Sites) -> None:
    create = ("buckets_create", "--bucket", "by-command", "--tenant-name", "acme", "--region", "america")
    assert sites.run(*create, "--reason", "ticket 8")["region"] == "america"
    [entry] = sites.audit("bucket.create", "by-command")
    assert (entry["actor"], entry["reason"]) == (f"command:{getpass.getuser()}", "ticket 8")
    assert "is not a bucket name" in sites.refuse(*create, "--bucket", "A", status=2)

    sites.america.s3.put_object(Bucket="by-command", Key="k", Body=b"x")
    assert "still holds objects" in sites.refuse("buckets_delete", "--bucket", "by-command")
    sites.america.s3.delete_object(Bucket="by-command", Key="k")
    assert sites.run("buckets_delete", "--bucket", "by-command") == {"deleted": "by-command"}


@pytest.mark.long
def test_a_file_is_applied_with_the_secrets_of_its_own_machine(sites: Sites, tmp_path: Path) -> None:
    (tmp_path / "secret").write_text(secret := os.urandom(20).hex())
    key = {"access_key": {"env": "APPLIED_KEY"}, "secret_key": {"file": "secret"}}
    app = {"keys": [key], "access": [{"bucket": "by-file", "access": "read"}]}
    tenant = {"buckets": {"by-file": {"versioning": "Enabled"}}, "apps": {"reader": app}}
    (file := tmp_path / "anvil.json").write_text(json.dumps({"tenants": {"acme": tenant}}))
    apply = ("apply", "--region", "america", str(file))
    assert "The variable APPLIED_KEY is not set" in sites.refuse(*apply)

    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(sites.europe.node.environ, "APPLIED_KEY", "APPLIEDACCESSKEY0001")  # type: ignore[misc]
        assert sites.run(*apply)
        assert sites.run(*apply) == []
    reader = sites.america.client("s3", {"AccessKeyId": "APPLIEDACCESSKEY0001", "SecretAccessKey": secret})
    assert reader.list_objects_v2(Bucket="by-file")["KeyCount"] == 0
    assert sites.america.s3.get_bucket_versioning(Bucket="by-file")["Status"] == "Enabled"
    described = sites.europe.node.command("describe", "--region", "america", "--tenant-name", "acme").stdout
    assert ("by-file:" in described, "in-europe:" in described) == (True, False)


def test_an_interrupted_command_commits_nothing_in_the_other_region(sites: Sites, tmp_path: Path) -> None:
    (file := tmp_path / "anvil.json").write_text(json.dumps({"tenants": {"interrupted": {}}}))
    node, far = sites.europe.node, sites.america.node
    blocked = "SELECT FROM pg_locks WHERE relation = 'control_tenant'::regclass AND NOT granted"
    earlier = len(far.log.read_text())
    with psycopg.connect(node.environ["GLOBAL_DATABASE_URL"]) as holder:
        holder.execute("LOCK control_tenant IN SHARE MODE")
        # A test run in the background ignores SIGINT, and the command would inherit that.
        arguments = ["env", "--default-signal=INT", *node.software.command("apply", "--region", "america", str(file))]
        with subprocess.Popen(arguments, env=node.environ, stderr=subprocess.PIPE, text=True) as command:
            wait_until(lambda: holder.execute(blocked).rowcount, "the command waits in america")
            command.send_signal(signal.SIGINT)
            assert "running in the region 'america'" in command.communicate(timeout=120)[1]
        wait_until(lambda: "has left" in far.log.read_text()[earlier:], "america has noticed")
    wait_until(
        lambda: "A command of another region was interrupted" in far.log.read_text()[earlier:], "the command has ended"
    )
    assert sites.rest.get("tenants/interrupted/").status_code == 404


def test_a_call_is_carried_out_once_and_needs_the_server_key(sites: Sites) -> None:
    def message(key: bytes, age_seconds: float = 0) -> bytes:
        writer = MessageWriter(Envelope(KeyRing(key_id, {key_id: key})), REQUEST)
        call = {"command": "buckets_create", "options": options, "region": "america", "id": os.urandom(8).hex()}
        return (
            writer.begin() + writer.write(call | {"time": time.time() - age_seconds}) + writer.write(b"") + writer.end()
        )

    def creates(body: bytes) -> bool:
        httpx.post(sites.america.url + PATH, content=body, timeout=120, trust_env=False)
        return sites.rest.delete("buckets/by-call/").status_code == 204

    key_id, keys = load_options(sites.europe.node.environ).secret_keys
    arguments = ("--bucket", "by-call", "--tenant-name", "acme")
    options = vars(CreateCommand().create_parser("anvil", "buckets_create").parse_args(arguments))
    first = message(keys[key_id])
    assert [creates(each) for each in (first, first, message(bytes(32)), message(keys[key_id], 400))] == [
        True,
        False,
        False,
        False,
    ]


@pytest.mark.long
def test_a_bucket_is_fetched_and_gets_a_standby(sites: Sites, bucket: str) -> None:
    sites.america.s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    assert sites.run("standbys_add", "--bucket", bucket, "--region", "europe")["standby"] == "europe"
    assert sites.run("standbys_switch", "--bucket", bucket)["region"] == "europe"
    assert sites.run("standbys_list_returned", "--bucket", bucket, "--region", "america") == []
    sites.run("buckets_move", "--bucket", bucket, "--region", "america")
    wait_until(lambda: not sites.run("standbys_list", "--bucket", bucket), "the old copy is deleted")
    assert sites.run("buckets_move", "--bucket", bucket, "--region", "europe")["region"] == "europe"
    assert sites.europe.s3.get_object(Bucket=bucket, Key="notes.txt")["Body"].read() == b"content"


@pytest.mark.long
def test_other_commands_ask_the_buckets_region(sites: Sites, bucket: str) -> None:
    assert sites.run("buckets_show", "--bucket", bucket)["saved_bytes"] == 0
    assert sites.run("replication_status", "--bucket", bucket)["bucket"] == bucket
    assert sites.run("buckets_list_unclaimed", "--region", "america") == []
    assert sites.run("statistics_show", "--bucket", bucket)
    asked = ("--client-id", sites.europe.key["AccessKeyId"], "--action", "s3:GetObject")
    assert "note" not in sites.run("policies_explain", *asked, "--resource", f"{bucket}/notes.txt")
    assert "no such region" in sites.refuse("buckets_list_unclaimed", "--region", "asia", status=2)


@pytest.mark.long
def test_a_trace_watches_the_buckets_region_until_it_is_interrupted(sites: Sites, bucket: str, tmp_path: Path) -> None:
    def is_traced() -> bool:
        sites.america.s3.head_object(Bucket=bucket, Key="notes.txt")
        return "HeadObject" in output.read_text()

    def watchers() -> Any:
        with psycopg.connect(sites.america.node.environ["REGIONAL_DATABASE_URL"]) as connection:
            return connection.execute(f"SELECT FROM {TraceWatcherRow._meta.db_table}").rowcount

    node, output = sites.europe.node, tmp_path / "trace"
    command = node.software.command("trace", "--bucket", bucket)
    with output.open("w") as file, subprocess.Popen(command, env=node.environ, stdout=file) as tracing:
        try:
            wait_until(is_traced, "a request is shown")
        finally:
            tracing.send_signal(signal.SIGINT)
    assert tracing.returncode == 0
    wait_until(lambda: not watchers(), "america ends the trace")


@pytest.mark.long
def test_a_region_with_old_nodes_is_refused(sites: Sites, bucket: str) -> None:
    of_america = "WHERE region_id = (SELECT id FROM control_region WHERE name = 'america')"
    sites.execute(f"UPDATE control_node SET version = '0.4.0' {of_america}")
    try:
        assert "'america' has nodes of version 0.4" in sites.refuse("buckets_delete", "--bucket", bucket)
        wait_until(lambda: "version 0.4" in sites.rest.get(f"buckets/{bucket}/objects/").text, "europe notices")
        assert "version 0.4" in sites.admin.page(f"{BUCKETS}objects/{bucket}/", 503)
    finally:
        sites.execute(f"UPDATE control_node SET version = '{__version__}' {of_america}")
    wait_until(lambda: sites.rest.get(f"buckets/{bucket}/objects/").is_success, "europe notices")


@contextmanager
def frozen(region: Region) -> Iterator[None]:
    processes = region.node.descendants()
    for pid in processes:
        os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        for pid in processes:
            os.kill(pid, signal.SIGCONT)


@pytest.mark.long
def test_a_frozen_region_is_named_and_its_access_can_still_be_ended(sites: Sites, bucket: str) -> None:
    admin, member = sites.admin, sites.person("mia", "Member", "acme")
    for name in (bucket, "in-europe"):
        form = admin.form(f"{BUCKETS}objects/{name}/access/", "recipient")
        assert "Gave mia" in admin.submit(form.filled(recipient_type="user", recipient="mia", access="read")).text
    sites.rest.patch(f"buckets/{bucket}/", json={"public_read": True}).raise_for_status()
    form = new_bucket_form(sites, "after-the-outage")
    with frozen(sites.america):
        assert "&#x27;america&#x27; is unreachable" in admin.page(f"{BUCKETS}objects/{bucket}/", 503)
        assert admin.submit(form).status_code == 503
        assert "'america' is unreachable" in sites.rest.delete(f"buckets/{bucket}/").json()["detail"]
        assert "'america' is unreachable" in sites.refuse("replication_status", "--bucket", bucket)
        assert sites.run("buckets_show", "--bucket", bucket)["region"] == "america"
        sites.rest.patch(f"buckets/{bucket}/", json={"public_read": False}).raise_for_status()
        assert sites.rest.get(f"buckets/{bucket}/").json()["public"] is False
        assert bucket in admin.page(BUCKETS)
        admin.page(f"{BUCKETS}objects/in-europe/")
        listed = member.page(f"{BUCKETS}objects/_mine/")
        assert ("in-europe" in listed, "at present: america" in listed) == (True, True)
        member.page(f"{BUCKETS}objects/in-america/", 404)
    wait_until(lambda: sites.rest.get(f"buckets/{bucket}/objects/").is_success, "america answers again")
    assert "was created" in admin.submit(form).text
    assert "notes.txt" in member.page(f"{BUCKETS}objects/{bucket}/")
