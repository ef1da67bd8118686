"""Obtains every kind of credential that a holder can get from a node, each with a probe of whether it still works."""

from __future__ import annotations

import hashlib
import html
import re
import uuid
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Final
from urllib.parse import urlencode
from xml.etree import ElementTree

import grpc
import requests
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from dataplane.native.v1 import auth_pb2, auth_pb2_grpc, buckets_pb2, buckets_pb2_grpc
from tests.support.iceberg import Catalog, path_of
from tests.support.identities import allow, document, trust
from tests.support.minio_admin import add_service_account
from tests.support.programs import oidc_provider
from tests.support.programs.open_id import OpenIdIssuer
from tests.support.programs.slapd import PASSWORD, Slapd
from tests.support.s3_node import App, signed_headers
from tests.support.waiting import wait_until
from tests.support.ways.background import replication_rule
from tests.support.ways.scene import Administrator, Identity, new_bucket

Probe = Callable[[], bool]
CONSOLE_ROLES: Final = {"member": "Member", "tenant admin": "TenantAdmin", "super admin": "SuperAdmin"}


@dataclass(frozen=True)
class Site:
    administrator: Administrator
    slapd: Slapd
    provider: oidc_provider.OidcProvider
    issuer: OpenIdIssuer
    authority_file: Path
    channel: grpc.Channel
    cleanup: ExitStack


class Holder:
    """A person or app that has the same name as its tenant, group and bucket. Its role is in the tenant `NAME-host`."""

    def __init__(self, site: Site, name: str, kind: str) -> None:
        self.site, self.name, self.rest = site, name, site.administrator.request
        self.origin, _, role = kind.partition(" ")
        self.probes: dict[str, Probe] = {}
        self.console = f"http://127.0.0.1:{site.administrator.node.admin_port}"
        self.owner, self.host = self._tenant(name), self._tenant(f"{name}-host")
        self._create_role()
        self._let_host_write()
        if self.origin == "LDAP":
            self.dn = site.slapd.add_person(name)
            self.group = site.slapd.add_group(name, self.dn)
        if role in CONSOLE_ROLES:
            self._add_account(CONSOLE_ROLES[role])
        elif kind == "LDAP role":
            self._add_role_session(self._ldap_session())
        elif kind == "web identity":
            token = site.issuer.token(sub=name, aud="app")
            self._add_role_session(self._sts(None, "AssumeRoleWithWebIdentity", WebIdentityToken=token, **self.role))
        else:
            self._add_key(site.administrator.new_app(name, name).id)
            self._sign_in(self.key.access_key, self.key.secret_key, "Member")

    def _tenant(self, name: str) -> Identity:
        self.rest("POST", "tenants/", {"name": name})
        owner = self.site.administrator.new_app(name, "root")
        self.site.administrator.grant(owner, "*")
        owner.app.raw("PUT", f"/{new_bucket(owner, name)}/file")
        return owner

    def _let_host_write(self) -> None:
        """Jobs and watches need new objects even after the holder's tenant is disabled."""
        statement = allow("s3:*", resource=f"arn:aws:s3:::{self.name}/*", Principal={"AWS": self.host.arn})
        reply = self.owner.app.raw("PUT", f"/{self.name}", "policy", body=document(statement).encode())
        assert reply.status == 204, reply.body
        rule = b"<Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule>"
        controls = b"<OwnershipControls>%s</OwnershipControls>" % rule
        reply = self.owner.app.raw("PUT", f"/{self.name}", "ownershipControls", body=controls)
        assert reply.status == 200, reply.body

    def _create_role(self) -> None:
        iam = self.host.client("iam")
        provider = iam.create_open_id_connect_provider(Url=self.site.issuer.url, ClientIDList=["app"])
        self.provider_arn = provider["OpenIDConnectProviderArn"]
        accounts = [f"arn:aws:iam::{each.tenant}:root" for each in (self.owner, self.host)]
        trusted = trust({"AWS": accounts, "Federated": self.provider_arn}, "sts:*")
        arn = iam.create_role(RoleName="work", AssumeRolePolicyDocument=trusted)["Role"]["Arn"]
        iam.put_role_policy(RoleName="work", PolicyName="all", PolicyDocument=document(allow("*")))
        self.role = {"RoleArn": arn, "RoleSessionName": self.name}

    def _add_account(self, role: str) -> None:
        login = {"username": self.name, "password": PASSWORD}
        if self.origin == "local":
            self.rest("POST", "users/", login | {"role": role, "tenant": None if role == "SuperAdmin" else self.name})
        if self.origin == "local" and role == "SuperAdmin":
            headers = {"Authorization": f"Token {self.rest('POST', 'token/', login)['token']}"}
            self.probes["REST token"] = lambda: requests.get(f"{self.console}/api/v1/users/", headers=headers).ok
        self._sign_in(self.name, PASSWORD, role)
        if self.origin == "LDAP" and role == "Member":
            self.probes["LDAP session"] = _reader(self._ldap_session(), self.name)

    def _sign_in(self, username: str, password: str, role: str) -> None:
        browser = self.site.cleanup.enter_context(requests.Session())
        browser.trust_env, browser.verify = False, str(self.site.authority_file)

        def submit(path: str, **form: str) -> str:
            form["csrfmiddlewaretoken"] = browser.cookies["anvil_csrf"]
            return browser.post(f"{self.console}/admin/{path}", form, allow_redirects=False).text

        browser.get(f"{self.console}/admin/login/")
        if self.origin == "OIDC":
            self.site.provider.set_person(username, self.name)
            page = browser.get(f"{self.console}/admin/login/oidc/")
            browser.post(page.url, {"login": username, "password": oidc_provider.PASSWORD})
        else:
            submit("login/", username=username, password=password)
        if role == "Member":
            if self.origin != "app":
                self._add_key(self.rest("GET", f"users/{username}/")["app"])
            text = submit("control/bucket/temporary-credentials/", seconds="3600")
            values = (
                _find(f'id="{name}"[^>]*>([^<]+)', text) for name in ("access-key", "secret-key", "session-token")
            )
            session = App(self.key.url, self.key.region, *values)
            self.probes["console credentials"] = _reader(session, self.name)
            self.probes["console role session"] = _reader(
                self._sts(session, "AssumeRole", **self.role), self.host.tenant
            )
        else:
            tab = f"control/bucket/settings/{self.name}/replication/"
            submit(tab, document=_new_rule(self.owner).decode(), seen=hashlib.sha256().hexdigest())
            self.probes["console job"] = partial(self._replicates, self.name)
        text = submit(f"control/bucket/objects/{self.name}/object/?key=file", key="file", action="share", share="86400")
        link = html.unescape(_find(r'(http://[^"<\s]+X-Amz-Expires=86400[^"<\s]+)', text))
        self.probes["share link"] = lambda: requests.get(link).ok
        url = f"{self.console}/admin/control/bucket/objects/"
        self.probes["cookie"] = lambda: "/login/" not in browser.head(url).headers.get("Location", "")

    def _add_key(self, app_id: int) -> None:
        self.app_id = app_id
        self.rest("POST", "grants/", {"app": app_id, "action": "*", "resource": "*"})
        issued = self.rest("POST", "credentials/", {"app": app_id})
        key = self.key = App(self.owner.app.url, self.owner.app.region, issued["client_id"], issued["client_secret"])
        session = self._sts(key, "GetSessionToken")
        signers = {
            "key": key,
            "service account": add_service_account(key),
            "session": session,
            "MinIO session": self._sts(key, "AssumeRole"),
            "federated session": self._sts(key, "GetFederationToken", Name="guest", Policy=document(allow("s3:*"))),
        }
        self.probes |= {name: _reader(signer, self.name) for name, signer in signers.items()}
        url = key.s3().generate_presigned_url("get_object", {"Bucket": self.name, "Key": "file"})
        catalog = Catalog(key, self.name).with_token()
        self.probes |= {
            "catalog token": lambda: catalog.send("GET", "namespaces").status == 200,
            "table credentials": _table_reader(catalog),
            "presigned URL": lambda: requests.get(url).ok,
            "access token": self._access_token(),
            "role session of a session": _reader(self._sts(session, "AssumeRole", **self.role), self.host.tenant),
            "job": self._job(key, self.owner),
            "watch": self._watch(key, self.owner),
        }
        self._add_role_session(self._sts(key, "AssumeRole", **self.role))

    def _add_role_session(self, session: App) -> None:
        chained = self._sts(session, "AssumeRole", **self.role)
        self.probes |= {
            "role session": _reader(session, self.host.tenant),
            "chained session": _reader(chained, self.host.tenant),
            "role table credentials": _table_reader(Catalog(chained, self.host.tenant)),
            "renewal": lambda: _call_sts(chained, "AssumeRole", self.role).ok,
            "role job": self._job(chained, self.host),
            "role watch": self._watch(chained, self.host),
        }

    def _ldap_session(self) -> App:
        return self._sts(None, "AssumeRoleWithLDAPIdentity", LDAPUsername=self.name, LDAPPassword=PASSWORD)

    def _sts(self, caller: App | None, action: str, **parameters: str) -> App:
        reply = _call_sts(caller or App(self.owner.app.url, self.owner.app.region), action, parameters)
        assert reply.ok, reply.text
        elements = ElementTree.fromstring(reply.text).iter()
        return self.owner.app.with_key({each.tag.partition("}")[2]: each.text for each in elements})

    def _access_token(self) -> Probe:
        request = auth_pb2.GetAccessTokenRequest(client_id=self.key.access_key, client_secret=self.key.secret_key)
        token = auth_pb2_grpc.AuthServiceStub(self.site.channel).GetAccessToken(request).access_token
        call = buckets_pb2_grpc.BucketServiceStub(self.site.channel).ListBuckets
        metadata = [("authorization", f"Bearer {token}")]
        return lambda: call.future(buckets_pb2.ListBucketsRequest(), metadata=metadata).code() is grpc.StatusCode.OK

    def _watch(self, caller: App, owner: Identity) -> Probe:
        path, query = f"/{owner.tenant}", {"events": "s3:ObjectCreated:Put"}
        headers = signed_headers(caller, "GET", path, query, headers={})
        response = requests.get(caller.url + path, query, headers=headers, stream=True, timeout=120)
        lines = self.site.cleanup.enter_context(response).iter_lines()

        def receives_events() -> bool:
            key = uuid.uuid4().hex
            assert self.host.app.raw("PUT", f"{path}/{key}").status == 200
            return any(key.encode() in line for line in lines)

        return receives_events

    def _job(self, caller: App, owner: Identity) -> Probe:
        reply = caller.raw("PUT", f"/{owner.tenant}", "replication", body=_new_rule(owner))
        assert reply.status == 200, reply.body
        return partial(self._replicates, owner.tenant)

    def _replicates(self, bucket: str) -> bool:
        path = f"/{bucket}/job/{uuid.uuid4().hex}"

        def status() -> str:
            return self.host.app.raw("HEAD", path).headers["x-amz-replication-status"]

        assert self.host.app.raw("PUT", path).status == 200
        wait_until(lambda: status() != "PENDING", "the replication is attempted", pause_seconds=0.3)
        return status() == "COMPLETED"


def _call_sts(caller: App, action: str, parameters: dict[str, str]) -> requests.Response:
    body = urlencode({"Action": action, "Version": "2011-06-15", **parameters})
    request = AWSRequest("POST", f"{caller.url}/", {"Content-Type": "application/x-www-form-urlencoded"}, body)
    if caller.access_key:
        key = Credentials(caller.access_key, caller.secret_key, caller.session_token or None)
        SigV4Auth(key, "sts", caller.region).add_auth(request)
    return requests.post(request.url, body, headers=dict(request.headers))


def _find(pattern: str, page: str) -> str:
    match = re.search(pattern, page)
    assert match, page
    return match[1]


def _reader(signer: App, bucket: str) -> Probe:
    return lambda: signer.raw("GET", f"/{bucket}/file").status == 200


def _table_reader(catalog: Catalog) -> Probe:
    table = catalog.create()
    return lambda: catalog.vended(table).raw("GET", path_of(table["metadata-location"])).status == 200


def _new_rule(owner: Identity) -> bytes:
    return replication_rule("job/", f"arn:aws:s3:::{new_bucket(owner)}")
