"""AssumeRoleWithLDAPIdentity on a node with HTTPS and a real OpenLDAP server, which also freezes and stops."""

from __future__ import annotations

import statistics
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import pytest
import requests

from control.sign_in.attempts import PER_ADDRESS
from tests.support.identities import allow, document
from tests.support.programs import otlp_spans
from tests.support.programs.clients import Clients
from tests.support.programs.slapd import BIND_PASSWORD, PASSWORD, Slapd, running_slapd
from tests.support.programs.webhook_receiver import Receiver
from tests.support.s3_node import App
from tests.support.tls import Authority, TlsNode, running_tls_node
from tests.support.waiting import wait_until

TIMEOUT_SECONDS = 3
OPTIONS = {
    "SIGN_IN_ROLES": "ops=SuperAdmin,staff=Member:default,interns=Member:default",
    "LDAP_STS_ROLES": "analysts=home:default,strays=missing:default",
    "LDAP_TIMEOUT_SECONDS": str(TIMEOUT_SECONDS),
    "TLS_REQUIRED": "false",
    "TRUSTED_PROXIES": "127.0.0.1",
    "ACCESS_LOG": "true",
    "LOG_LEVEL": "debug",
}


@dataclass(frozen=True)
class Site:
    """Requests arrive as if through a proxy, so that each test has its own limit on attempts."""

    node: TlsNode
    slapd: Slapd
    traces: Receiver

    @property
    def root(self) -> App:
        process = self.node.process
        return App(f"http://127.0.0.1:{process.port}", process.region, process.access_key, process.secret_key)

    def assume(self, user: str, password: str = PASSWORD, *, client: int = 1, **more: str) -> requests.Response:
        query = {"Action": "AssumeRoleWithLDAPIdentity", "LDAPUsername": user, "LDAPPassword": password, **more}
        return requests.post(self.root.url, params=query, headers={"X-Forwarded-For": f"192.0.2.{client}"})

    def session(self, user: str, **parameters: str) -> App:
        return self.root.with_key(fields(self.assume(user, **parameters)))

    def console(self, path: str, client: int = 1, **form: str) -> requests.Response:
        """Submit a form to the console."""
        url, token = f"http://127.0.0.1:{self.node.process.admin_port}{path}", "x" * 32
        headers = {"X-Forwarded-For": f"192.0.2.{client}", "X-CSRFToken": token}
        return requests.post(url, form, headers=headers, cookies={"anvil_csrf": token}, allow_redirects=False)

    def sign_in(self, user: str, password: str = PASSWORD, *, client: int = 1) -> requests.Response:
        return self.console("/admin/login/", client, username=user, password=password)

    def rest(self, method: str, path: str, **body: Any) -> None:
        credentials = self.node.process.credentials
        user, password = credentials["ANVIL_ADMIN_USER"], credentials["ANVIL_ADMIN_PASSWORD"]
        reply = self.console("/api/v1/token/", username=user, password=password)
        headers = {"Authorization": f"Token {reply.json()['token']}"}
        requests.request(method, reply.url.replace("token/", path), json=body, headers=headers).raise_for_status()


def fields(response: requests.Response) -> dict[str, str]:
    assert response.status_code == 200, response.text
    return {each.tag.partition("}")[2]: each.text or "" for each in ElementTree.fromstring(response.text).iter()}


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    folder = tmp_path_factory.mktemp("ldap-node")
    authority = Authority(folder)
    with running_slapd(tmp_path_factory.mktemp("slapd"), authority.ca) as slapd, otlp_spans.collector() as traces:
        groups = {"analysts": ["ann", "jürgen"], "staff": ["bea", "dan"], "ops": ["olga"], "strays": ["sam"]}
        for group, people in groups.items():
            slapd.add_group(group, *map(slapd.add_person, people))
        options = OPTIONS | slapd.options | otlp_spans.endpoint(traces)
        with running_tls_node(folder, authority=authority, options=options) as node:
            site = Site(node, slapd, traces)
            site.root.raw("PUT", "/files")
            nobody = document({"Effect": "Deny", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"})
            home = allow("s3:*Object", resource="arn:aws:s3:::files/${aws:PrincipalTag/username}/*")
            iam = site.root.client("iam")
            iam.create_role(RoleName="home", AssumeRolePolicyDocument=nobody)
            iam.put_role_policy(
                RoleName="home", PolicyName="p", PolicyDocument=document(home, allow("s3:GetBucketLocation"))
            )
            for group in ("staff", "interns"):
                site.rest(
                    "POST",
                    "access/",
                    bucket="files",
                    folder="team/",
                    recipient_type="group",
                    recipient=group,
                    access="read-write",
                )
            yield site


@pytest.mark.parametrize(("user", "key"), [("ANN", "ann/note"), ("bea", "team/note")])
def test_minio_py_works_for_a_role_and_a_member(site: Site, tmp_path: Path, user: str, key: str) -> None:
    clients = Clients(site.node.process.storage[0] / "credentials.env", tmp_path)
    address = site.node.url.removeprefix("https://")
    assert clients.program("minio_ldap", address, site.node.authority.file, user, PASSWORD, key) == "from minio-py\n"
    assert site.session(user).raw("PUT", "/files/other/note").status == 403


@pytest.mark.parametrize(("user", "path"), [("ann", "/files/ann/a"), ("bea", "/files/team/a")])
def test_policy_and_duration_only_restrict(site: Site, user: str, path: str) -> None:
    for each in (path, "/files/other/a"):
        site.root.raw("PUT", each)
    issued = fields(site.assume(user, Policy=document(allow("s3:GetObject")), DurationSeconds="900"))
    assert datetime.fromisoformat(issued["Expiration"]).timestamp() == pytest.approx(time.time() + 900, abs=120)
    reader = site.root.with_key(issued)
    assert reader.raw("GET", path).status == 200
    assert reader.raw("PUT", path).status == reader.raw("GET", "/files/other/a").status == 403
    assert "seconds are allowed" in site.assume(user, DurationSeconds="30000").text


def test_a_folder_reveals_the_region_of_only_its_bucket(site: Site) -> None:
    site.root.raw("PUT", "/files-2")
    deny = {**allow("s3:GetBucketLocation"), "Effect": "Deny"}
    member = site.session("bea")
    assert [member.raw("GET", bucket, "location").status for bucket in ("/files", "/files-2")] == [200, 403]
    for policy in (document(allow("s3:*"), deny), document(allow("s3:GetObject"))):
        assert site.session("bea", Policy=policy).raw("GET", "/files", "location").status == 403


def test_a_name_that_is_no_session_name_is_replaced_by_the_id(site: Site) -> None:
    assert len(fields(site.assume("jürgen"))["Arn"].rpartition("/")[2]) == 36


@pytest.mark.parametrize(
    ("user", "password", "status", "text"),
    [
        ("ann", "wrong", 403, "name or password is wrong"),
        ("*", PASSWORD, 403, "name or password is wrong"),
        ("an*", PASSWORD, 403, "name or password is wrong"),
        ("ann", "", 400, "must not be empty"),
        ("olga", PASSWORD, 403, "is in no group"),
        ("sam", PASSWORD, 403, "the role does not exist"),
    ],
)
def test_refusals(site: Site, user: str, password: str, status: int, text: str) -> None:
    response = site.assume(user, password, client=2)
    assert response.status_code == status and text in response.text


def test_losing_the_group_or_the_account_revokes_a_members_credentials(site: Site) -> None:
    group = site.slapd.add_group("interns", site.slapd.add_person("ida"))
    sessions = [site.session("ida"), site.session("dan")]
    assert [session.raw("PUT", "/files/team/b").status for session in sessions] == [200, 200]
    site.slapd.delete(group)
    site.rest("PATCH", "users/dan/", is_active=False)
    assert site.assume("ida").status_code == site.assume("dan").status_code == 403
    wait_until(lambda: all(each.raw("PUT", "/files/team/b").status in (400, 403) for each in sessions), "revocation")


def test_failed_attempts_share_the_consoles_limit(site: Site) -> None:
    assert {site.assume("bea", "wrong", client=3).status_code for _ in range(PER_ADDRESS)} == {403}
    assert "<Code>Throttling</Code>" in site.assume("bea", client=3).text
    assert site.sign_in("bea", client=3).status_code == 429
    assert site.sign_in("bea").status_code == 302


def test_passwords_stay_out_of_logs_and_traces(site: Site) -> None:
    for password in (PASSWORD, f"{PASSWORD}-mistyped"):
        request_id = site.assume("ann", password, client=4).headers["x-amz-request-id"]
    for read in (site.node.process.log.read_text, lambda: str(site.traces.messages)):
        wait_until(lambda read=read: request_id in read(), "the request is recorded")
        assert PASSWORD.split()[0] not in read() and BIND_PASSWORD not in read()


@contextmanager
def stopped(slapd: Slapd) -> Iterator[None]:
    slapd.program.end()
    try:
        yield
    finally:
        slapd.program.start_again()


@pytest.mark.parametrize("fault", ["frozen", pytest.param("stopped", marks=pytest.mark.long)])
def test_an_outage_under_load_affects_only_ldap_sign_ins(site: Site, fault: str) -> None:
    session, credentials = site.session("ann"), site.node.process.credentials
    done, statuses, durations = threading.Event(), {}, []

    def sign_in_repeatedly(client: int) -> None:
        send = site.sign_in if client < 12 else site.assume
        while not done.wait(0.2):
            statuses.setdefault(client, set()).add(send("bea" if client < 20 else "ann", client=client).status_code)

    def all_have_failed() -> bool:
        start = time.monotonic()
        assert session.raw("PUT", "/files/ann/load", body=b"data").status == 200
        durations.append(time.monotonic() - start)
        return sum(503 in seen for seen in list(statuses.values())) == 16

    with ThreadPoolExecutor(16) as pool:
        clients = [pool.submit(sign_in_repeatedly, client) for client in range(10, 26)]
        try:
            wait_until(lambda: statuses, "the load has started")
            with site.slapd.program.frozen() if fault == "frozen" else stopped(site.slapd):
                wait_until(all_have_failed, "each client has been told of the outage", pause_seconds=0.1)
                assert site.root.client("iam").get_role(RoleName="home")
                local = site.sign_in(credentials["ANVIL_ADMIN_USER"], credentials["ANVIL_ADMIN_PASSWORD"], client=25)
                assert local.status_code == 302
        finally:
            done.set()
    for client in clients:
        client.result()
    assert set().union(*statuses.values()) <= {200, 302, 503}
    assert statistics.median(durations) < TIMEOUT_SECONDS / 2
    wait_until(lambda: site.assume("ann").status_code == 200, "sign-ins work again", pause_seconds=0.2)
