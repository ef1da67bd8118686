"""No secret leaves a node: not in logs at their most talkative, errors, pages, metrics, audit rows or process lists.

A node on databases with passwords, at LOG_LEVEL=debug with its access log, is asked everything that involves a secret,
rightly and wrongly, and loses a database in between. Then all that it said is searched for all secrets that are known.
"""

from __future__ import annotations

import base64
import contextlib
import http.client
import http.cookiejar
import json
import os
import re
import secrets
import subprocess
import sys
import threading
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import Any

import grpc
import psycopg
import pytest
from psycopg import sql

from dataplane.native.v1 import auth_pb2, auth_pb2_grpc
from tests.integration.node.conftest import Node, StartNode
from tests.support.node_process import ROOT
from tests.support.postgres import Cluster
from tests.support.process_tree import command_line_of
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

SIGNATURE = re.compile(r"(?:Signature=)([0-9A-Za-z%]{16,})")


@dataclass
class Ledger:
    """The secrets that are known, and all that was said."""

    secrets: dict[str, str] = field(default_factory=dict)
    said: list[tuple[str, str]] = field(default_factory=list)

    def new(self, name: str) -> str:
        self.secrets[name] = f"{name.replace(' ', '-')}-{secrets.token_hex(12)}"
        return self.secrets[name]

    def receive_message(self, where: str, text: str) -> None:
        self.said.append((where, text))

    def leaks(self) -> set[str]:
        found = set()
        for name, secret in self.secrets.items():
            spellings = {secret, urllib.parse.quote(secret, safe=""), urllib.parse.unquote(secret)}
            spellings.add(base64.b64encode(secret.encode()).decode().rstrip("="))
            for where, text in self.said:
                if any(spelling in text for spelling in spellings):
                    found.add(f"{name} in {where}")
        return found


class Processes:
    """The command lines of a node's processes, looked at over and over: some live for a moment only."""

    def __init__(self, node: Node) -> None:
        self._node = node
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._watch)
        self.lines: set[str] = set()

    def _watch(self) -> None:
        while not self._stop.wait(0.05):
            self.lines.update(map(command_line_of, [self._node.process.pid, *self._node.descendants()]))

    def __enter__(self) -> Processes:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()


@dataclass
class Stage:
    node: Node
    ledger: Ledger
    cluster: Cluster
    databases: dict[str, str]
    """Name of the database -> URL without a password, for the test itself."""

    # ------------------------------------------------------------ S3

    def made(self, *arguments: str, given: str = "") -> Any:
        """A command's answer; what secrets it takes come by standard input."""
        finished = subprocess.run(
            [sys.executable, str(ROOT / "manage.py"), *arguments, "--format", "json"],
            env=self.node.environ, cwd="/", capture_output=True, text=True, check=True, timeout=60, input=given,
        )  # fmt: skip
        self.ledger.receive_message(f"stderr of {arguments[0]}", finished.stderr)
        return json.loads(finished.stdout)

    def app(self) -> App:
        url, region = self.node.description["api_url"], "us-east-1"
        self.made("tenants_create", "--name", "acme")
        issued = self.made("apps_create", "--tenant-name", "acme", "--app-name", "web")
        self.made(
            "policies_grant", "--tenant-name", "acme", "--app-name", "web", "--action", "*", "--resource", "*"
        )  # fmt: skip
        self.ledger.secrets["first client secret"] = issued["client_secret"]
        reset = self.made("apps_reset_secret", "--tenant-name", "acme", "--app-name", "web")
        self.ledger.secrets["client secret"] = reset["client_secret"]
        return App(url, region, reset["client_id"], reset["client_secret"])

    def use_s3(self, app: App) -> None:
        content = self.ledger.new("content")
        s3 = app.s3()
        wait_until(lambda: app.raw("GET", "/").status == 200, "the worker knows the app")
        s3.create_bucket(Bucket="bucket")
        s3.put_object(
            Bucket="bucket", Key="key", Body=content.encode() * 9000, Metadata={"a": self.ledger.new("metadata")}
        )
        assert s3.get_object(Bucket="bucket", Key="key")["Body"].read()
        wrong = App(app.url, app.region, app.access_key, self.ledger.new("wrong secret"))
        for one, method, path in (
            (wrong, "GET", "/bucket/key"),
            (app, "GET", "/bucket/none"),
            (app, "PATCH", "/bucket"),
        ):
            self._hear_reply(one.raw(method, path))
        self._hear_reply(app.raw("PUT", "/bucket/bad", headers={"Content-MD5": "AAAA"}, body=content.encode()))
        self._presigned(app)
        self._strange_authorizations(app)

    def _presigned(self, app: App) -> None:
        for version in ("s3v4", "s3"):
            client = app.s3(signature_version=version)
            for key in ("key", "none"):
                url = client.generate_presigned_url(
                    "get_object", Params={"Bucket": "bucket", "Key": key}, ExpiresIn=600
                )
                signature = SIGNATURE.search(url)
                assert signature is not None
                self.ledger.secrets[f"signature {version} {key}"] = signature[1]
                self._fetch(url, tell=False)
                self._fetch(url + "&acl", tell=False)
            self._fetch(url.replace("Signature=", "Signature=A"), tell=False)
        token = self.ledger.new("session token")
        self._fetch(f"{app.url}/bucket/key?X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Security-Token={token}", tell=False)

    def _fetch(self, url: str, *, tell: bool = True) -> None:
        """`tell`: the reply is searched too; that of a presigned URL names to its sender what he sent."""
        try:
            with urllib.request.urlopen(url, timeout=60) as reply:
                body = reply.read()
        except urllib.error.HTTPError as error:
            body = error.read()
        if tell:
            self.ledger.receive_message(f"reply of {url.partition('?')[0]}", body.decode("utf-8", "replace"))

    def _hear_reply(self, reply: Any) -> None:
        self.ledger.receive_message("an S3 reply", f"{reply.headers} {reply.body[:10_000].decode('utf-8', 'replace')}")

    def _strange_authorizations(self, app: App) -> None:
        password = self.ledger.new("basic password")
        basic = base64.b64encode(f"{app.access_key}:{password}".encode()).decode()
        self.ledger.secrets["basic header"] = basic
        bearer = self.ledger.new("bearer token")
        for value in (f"Basic {basic}", f"Bearer {bearer}", f"AWS {app.access_key}:{self.ledger.new('signature-v2')}"):
            for path in ("/bucket/key", "/health", "/metrics", "/ready"):
                reply = app.raw_signed("GET", path, {"Host": "x", "Authorization": value}, b"")
                self._hear_reply(reply)

    # ------------------------------------------------------------ tokens, console, REST

    def use_grpc(self, app: App) -> None:
        with grpc.insecure_channel(self.node.description["api_address"]) as channel:
            auth = auth_pb2_grpc.AuthServiceStub(channel)
            request = auth_pb2.GetAccessTokenRequest(client_id=app.access_key, client_secret=app.secret_key)
            token = auth.GetAccessToken(request).access_token
            self.ledger.secrets["access token"] = token
            self.ledger.secrets["access token's signature"] = token.rpartition(".")[2]
            request.client_secret = self.ledger.new("wrong client secret")
            for client in (app.access_key, "nobody"):
                request.client_id = client
                with pytest.raises(grpc.RpcError) as refused:
                    auth.GetAccessToken(request, metadata=[("authorization", f"Bearer {token}")])
                self.ledger.receive_message("a gRPC refusal", str(refused.value))

    def use_console(self) -> None:
        password = self.ledger.new("password")
        self.made(
            "users_create", "--username", "ada", "--role", "SuperAdmin", "--password-stdin", given=f"{password}\n"
        )
        base = self.node.description["admin_url"].partition("/admin")[0]
        jar = http.cookiejar.CookieJar()
        browser = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(jar))
        for given in (self.ledger.new("wrong password"), password):
            page = browser.open(f"{base}/admin/login/", timeout=60).read().decode()
            token = re.search(r'name="csrfmiddlewaretoken" value="([^"]+)"', page)
            assert token is not None
            form = {"username": "ada", "password": given, "csrfmiddlewaretoken": token[1], "next": "/admin/"}
            request = urllib.request.Request(f"{base}/admin/login/", urllib.parse.urlencode(form).encode())
            request.add_header("Referer", f"{base}/admin/login/")
            self.ledger.receive_message("the answer to a login", browser.open(request, timeout=60).read().decode())
        cookies = {cookie.name: str(cookie.value) for cookie in jar}
        assert "anvil_session" in cookies, self.ledger.said[-1]
        session = cookies["anvil_session"]
        self.ledger.secrets["session cookie"] = session
        index = browser.open(f"{base}/admin/", timeout=60).read().decode()
        pages = {"/admin/", *re.findall(r'href="(/admin/[^"#?]*)"', index)} - {"/admin/logout/"}
        assert len(pages) > 5
        [setup_page] = [page for page in pages if "factor" in page]
        setup = browser.open(base + setup_page, timeout=60).read().decode()
        [setup_key] = set(re.findall(r"(?:[A-Z2-7]{4} ){7}[A-Z2-7]{4}", setup))
        self.ledger.secrets["second factor"] = setup_key
        self.ledger.receive_message(f"console {setup_page}", setup.replace(setup_key, ""))
        for page in sorted(pages - {setup_page}):
            with contextlib.suppress(urllib.error.HTTPError):
                self.ledger.receive_message(f"console {page}", browser.open(base + page, timeout=60).read().decode())
        with contextlib.suppress(urllib.error.HTTPError):
            browser.open(f"{base}/admin/nowhere/?token={session}", timeout=60)

    def use_rest(self) -> None:
        base = self.node.description["admin_url"].partition("/admin")[0]
        password = self.ledger.secrets["password"]
        for given in (password, self.ledger.secrets["wrong password"]):
            body = json.dumps({"username": "ada", "password": given}).encode()
            request = urllib.request.Request(f"{base}/api/v1/token/", body, {"Content-Type": "application/json"})
            try:
                token = json.loads(urllib.request.urlopen(request, timeout=60).read())["token"]
                self.ledger.secrets["REST token"] = token
            except urllib.error.HTTPError as error:
                self.ledger.receive_message("a refused REST token", error.read().decode())
        for value in (self.ledger.secrets["REST token"], self.ledger.new("wrong REST token")):
            for path in ("apps/", "credentials/", "audit/", "users/", "tenants/none/", "nowhere/"):
                request = urllib.request.Request(f"{base}/api/v1/{path}", headers={"Authorization": f"Token {value}"})
                try:
                    text = urllib.request.urlopen(request, timeout=60).read().decode()
                except urllib.error.HTTPError as error:
                    text = error.read().decode()
                self.ledger.receive_message(f"REST {path}", text)

    # ------------------------------------------------------------ a lost database, and what is left

    def lose_the_database(self, app: App) -> None:
        name = "secret_regional"
        with psycopg.connect(self.cluster.url(), autocommit=True) as connection:
            database = sql.Identifier(name)
            connection.execute(sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS false").format(database))
            connection.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = %s", (name,))
            try:
                wait_until(lambda: self.node.get("/ready")[0] == 503, "the node is not ready")
                self._hear_reply(app.raw("PUT", "/bucket/lost", body=b"x" * 100_000))
                self._hear_reply(app.raw("GET", "/bucket/key"))
                self.look()
            finally:
                connection.execute(sql.SQL("ALTER DATABASE {} ALLOW_CONNECTIONS true").format(database))
        wait_until(lambda: self.node.get("/ready")[0] == 200, "the node is ready again")

    def look(self) -> None:
        for path in ("/", "/ready", "/health", "/health/live", "/health/ready", "/metrics"):
            self.ledger.receive_message(path, self.node.get(path)[1].decode())

    def search_files_and_rows(self) -> None:
        """Neither what the node wrote to its directory, nor rows in the clear."""
        for path in self.node.storage.rglob("*"):
            if path.is_file() and not path.is_socket():
                self.ledger.receive_message(
                    f"file {path.relative_to(self.node.storage)}", path.read_bytes().decode("latin-1")
                )
        for name, url in self.databases.items():
            with psycopg.connect(url, autocommit=True) as connection:
                tables = connection.execute(
                    "SELECT quote_ident(tablename) FROM pg_tables WHERE schemaname = 'public'"
                ).fetchall()
                for (table,) in tables:
                    rows = connection.execute(sql.SQL("SELECT t::text FROM {} t").format(sql.SQL(table))).fetchall()
                    self.ledger.receive_message(f"rows of {name}.{table}", "\n".join(row for (row,) in rows))


def _with_password(url: str, password: str) -> str:
    return re.sub(r"^(postgres(?:ql)?://[^@/:]+)(:[^@]*)?@", rf"\1:{password}@", url)


@pytest.fixture
def stage(start_node: StartNode, postgres_cluster: Cluster) -> Iterator[Stage]:
    ledger = Ledger()
    databases = {name: postgres_cluster.create(f"secret_{name}") for name in ("global", "regional")}
    key = os.urandom(32).hex()
    ledger.secrets |= {"server key": key, "server key, raw": bytes.fromhex(key).decode("latin-1")}
    environ = {
        "GLOBAL_DATABASE_URL": _with_password(databases["global"], ledger.new("global-database")),
        "REGIONAL_DATABASE_URL": _with_password(databases["regional"], ledger.new("regional-database")),
        "JWT_SECRET": ledger.new("jwt-secret-that-is-long-enough"),
        "DJANGO_SECRET_KEY": ledger.new("console-key-of-more-than-fifty-characters-to-sign-with"),
        "CLUSTER_SECRET": ledger.new("cluster-secret-that-is-long-enough"),
        "CLUSTER_LISTEN_ADDR": "/ip4/127.0.0.1/udp/0/quic-v1",
        "ANVIL_SECRET_ENCRYPTION_KEY": key,
        "LOG_LEVEL": "debug",
        "ACCESS_LOG": "true",
    }
    node = start_node(environ=environ)
    try:
        node.wait_ready()
        yield Stage(node, ledger, postgres_cluster, databases)
    finally:
        node.kill()
        for name in databases:
            postgres_cluster.drop(f"secret_{name}")


@pytest.mark.slow
def test_a_node_keeps_its_secrets(stage: Stage) -> None:
    with Processes(stage.node) as processes:
        app = stage.app()
        stage.use_s3(app)
        stage.use_grpc(app)
        stage.use_console()
        stage.use_rest()
        stage.lose_the_database(app)
        stage.look()
        config = stage.node.command("config").stdout
        stage.ledger.receive_message("config", config)
    assert stage.node.stop() == 0
    log = stage.node.log.read_text()
    assert '"anvil.access"' in log
    assert re.search(r"LOG_LEVEL\W+debug", config)
    stage.ledger.receive_message("the log", log)
    assert any("processes.entry" in line for line in processes.lines)
    stage.ledger.receive_message("a command line", "\n".join(processes.lines))
    assert stage.ledger.leaks() == set()
    # Rows in the clear by intent: docs/security/threat-model.md says so.
    kept = {"metadata", "session cookie", "REST token"}
    stage.ledger.secrets = {name: value for name, value in stage.ledger.secrets.items() if name not in kept}
    stage.search_files_and_rows()
    assert stage.ledger.leaks() == set()


def test_a_leak_would_be_found() -> None:
    ledger = Ledger()
    secret = ledger.new("p+ss/word")
    ledger.receive_message("the log", f"connecting to postgres://anvil:{urllib.parse.quote(secret, safe='')}@db")
    ledger.receive_message("a page", base64.b64encode(secret.encode()).decode())
    assert ledger.leaks() == {"p+ss/word in the log", "p+ss/word in a page"}
