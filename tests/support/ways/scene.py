"""A scene is the fixture for testing one access rule: a bucket, its owner and a calling app, in dedicated tenants."""

from __future__ import annotations

import json
import threading
import urllib.request
import uuid
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Final

import grpc

from tests.support.identities import document
from tests.support.node_process import RunningNode
from tests.support.s3_node import App
from tests.support.waiting import wait_until

WORK: Final = "work"
"""The folder to which rules apply."""
OPEN: Final = "open"
"""The folder that the actor can still use, unless the rule shuts it out entirely."""
LOGGING: Final = {"Service": "logging.s3.amazonaws.com"}
_BOTO3: Final = threading.Lock()
"""Creating clients from boto3's default session is not thread-safe."""


@dataclass(frozen=True)
class Identity:
    app: App
    tenant: str
    name: str
    id: int

    @property
    def arn(self) -> str:
        return f"arn:aws:iam::{self.tenant}:user/{self.name}"

    def client(self, service: str = "s3") -> Any:
        with _BOTO3:
            return self.app.s3() if service == "s3" else self.app.client(service)


class Administrator:
    """Uses the node's REST API."""

    def __init__(self, node: RunningNode) -> None:
        self.node = node
        self._headers = {"Content-Type": "application/json"}
        user, password = node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"]
        token = self.request("POST", "token/", {"username": user, "password": password})["token"]
        self._headers["Authorization"] = f"Token {token}"

    def request(self, method: str, path: str, body: Any = None) -> Any:
        url = f"http://127.0.0.1:{self.node.admin_port}/api/v1/{path}"
        data = None if body is None else json.dumps(body).encode()
        with urllib.request.urlopen(urllib.request.Request(url, data, self._headers, method=method)) as reply:
            return json.loads(reply.read() or "null")

    def new_tenant(self) -> Identity:
        """Return an app that has all rights in a new tenant."""
        tenant = f"t{uuid.uuid4().hex[:12]}"
        self.request("POST", "tenants/", {"name": tenant})
        owner = self.new_app(tenant, "owner")
        self.grant(owner, "*")
        return owner

    def new_app(self, tenant: str, name: str) -> Identity:
        made = self.request("POST", "apps/", {"tenant": tenant, "name": name})
        app = App(self.node.url, self.node.region, made["client_id"], made["client_secret"])
        return Identity(app, tenant, name, made["app_id"])

    def grant(self, identity: Identity, resource: str) -> int:
        wanted = {"app": f"{identity.tenant}/{identity.name}", "action": "*", "resource": resource}
        return int(self.request("POST", "grants/", wanted)["id"])


def new_bucket(owner: Identity, name: str = "", *, versioned: bool = True) -> str:
    """Create a bucket. A versioned one has object lock, without a default retention."""
    name = name or f"b{uuid.uuid4().hex[:16]}"
    headers = {"x-amz-bucket-object-lock-enabled": "true"} if versioned else {}
    reply = owner.app.raw("PUT", f"/{name}", headers=headers)
    assert reply.status == 200, reply.body
    return name


@dataclass
class Scene:
    administrator: Administrator
    channel: grpc.Channel
    owner: Identity
    actor: Identity
    employer: Identity
    """Has all rights in the actor's tenant, and owns the other buckets that a way needs."""
    bucket: str
    unversioned: str
    folder: str = WORK
    asks_public: bool = False
    is_emptied_later: bool = False
    """Whether the buckets will be deleted, so that nothing in them may be retained."""
    logs: str = ""
    """The bucket that receives the access logs, if there is one."""
    grants: list[int] = field(default_factory=list)

    @classmethod
    def create(cls, administrator: Administrator, channel: grpc.Channel, *, foreign: bool) -> Scene:
        """The actor may do everything at first. A `foreign` one is of another tenant, and a policy lets it in."""
        owner = administrator.new_tenant()
        employer = administrator.new_tenant() if foreign else owner
        actor = administrator.new_app(employer.tenant, "actor")
        buckets = new_bucket(owner), new_bucket(owner, versioned=False)
        scene = cls(administrator, channel, owner, actor, employer, *buckets)
        scene.grants = [administrator.grant(actor, "*")]
        scene.put_policy(*[("Allow", {"AWS": actor.arn}, "s3:*", "*")][:foreign])
        return scene

    @property
    def is_foreign(self) -> bool:
        return self.actor.tenant != self.owner.tenant

    @property
    def buckets(self) -> tuple[str, str]:
        return self.bucket, self.unversioned

    def put_policy(self, *statements: tuple[str, Any, str, str], lets_logs_in: bool = True) -> None:
        """Each statement is an effect, a principal, an action and a key pattern. It covers the bucket itself too."""
        logs = [("Allow", LOGGING, "s3:PutObject", "*")] if lets_logs_in else []
        for bucket in self.buckets:
            arn = f"arn:aws:s3:::{bucket}"
            written = [
                {
                    "Effect": effect,
                    "Principal": principal,
                    "Action": action,
                    "Resource": [f"{arn}/{keys}", *([arn] if action == "s3:*" and keys != f"{OPEN}/*" else [])],
                }
                for effect, principal, action, keys in (*statements, *logs)
            ]
            reply = self.owner.app.raw("PUT", f"/{bucket}", "policy", body=document(*written).encode())
            assert reply.status < 300, reply.body

    def regrant(self, folders: Iterable[str]) -> None:
        """Leave the actor these folders of the scene's buckets, and all of the buckets that ways have made."""
        resources = [f"{bucket}/{folder}/*" for bucket in self.buckets for folder in folders]
        fresh = [self.administrator.grant(self.actor, resource) for resource in (*resources, "aux-*")]
        for grant in self.grants:
            self.administrator.request("DELETE", f"grants/{grant}/")
        self.grants = fresh
        self.wait_until_refused()

    def wait_until_refused(self) -> None:
        """Changes through REST reach the worker by a notification."""
        wait_until(lambda: self.actor.app.raw("GET", f"/{self.bucket}", "cors").status == 403, "the change is known")

    def auxiliary_bucket(self) -> str:
        """Create a bucket of the actor's tenant to which no rule applies."""
        return new_bucket(self.employer, f"aux-{uuid.uuid4().hex[:16]}")
