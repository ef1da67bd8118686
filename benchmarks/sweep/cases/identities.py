"""The cases for IAM and STS, which follow from the table of operations and from the names in it.

Each IAM case has a tenant of its own. It works on sets of a user, a group, a role, a policy and a provider that have
one name, of which it creates those that it needs.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from functools import partial
from itertools import count, repeat
from typing import Any, Final

from benchmarks.bench.signing import Signer
from benchmarks.sweep.cases.rest import new_tenant
from benchmarks.sweep.http_requests import HttpRequest
from benchmarks.sweep.scene import BATCH, Case, Requests, Scene

_PROVIDER: Final = "OpenIDConnectProvider"
_KINDS: Final = ("User", "Group", "Role")
_UNDONE_BY: Final = {
    **{f"Create{kind}": f"Delete{kind}" for kind in (*_KINDS, "Policy", "PolicyVersion", "AccessKey", _PROVIDER)},
    **{f"Tag{kind}": f"Untag{kind}" for kind in ("User", "Role", "Policy", _PROVIDER)},
    **{f"Put{kind}Policy": f"Delete{kind}Policy" for kind in _KINDS},
    **{f"Attach{kind}Policy": f"Detach{kind}Policy" for kind in _KINDS},
    **{f"Put{kind}PermissionsBoundary": f"Delete{kind}PermissionsBoundary" for kind in ("User", "Role")},
    "AddUserToGroup": "RemoveUserFromGroup",
    f"AddClientIDTo{_PROVIDER}": f"RemoveClientIDFrom{_PROVIDER}",
}
_UNDOES: Final = {undo: do for do, undo in _UNDONE_BY.items()}
_NEEDS: Final = {
    **{
        f"{verb}{kind}Polic{end}": f"Put{kind}Policy"
        for kind in _KINDS
        for verb, end in (("Get", "y"), ("List", "ies"))
    },
    **{f"ListAttached{kind}Policies": f"Attach{kind}Policy" for kind in _KINDS},
    **{f"List{kind}Tags": f"Tag{kind}" for kind in ("User", "Role", "Policy", _PROVIDER)},
    **{f"List{kind}s": f"Create{kind}" for kind in (*_KINDS, "AccessKey", _PROVIDER)},
    **dict.fromkeys(("GetGroup", "ListGroupsForUser"), "AddUserToGroup"),
    **dict.fromkeys(("GetPolicyVersion", "ListPolicyVersions", "SetDefaultPolicyVersion"), "CreatePolicyVersion"),
    "ListPolicies": "CreatePolicy",
    "ListEntitiesForPolicy": "AttachUserPolicy",
    "UpdateAccessKey": "CreateAccessKey",
}
"""The operation that makes what another one reads or changes."""
_CREATED_BY: Final = {
    **{f"{kind}Name": f"Create{kind}" for kind in _KINDS},
    **dict.fromkeys(("PolicyArn", "PermissionsBoundary"), "CreatePolicy"),
    f"{_PROVIDER}Arn": f"Create{_PROVIDER}",
}
"""The operation that creates what a parameter names."""
_ABSENT: Final = ("GetLoginProfile", "DeleteLoginProfile")
"""Users have no passwords, so these always answer NoSuchEntity."""
_MANY: Final = 100


def operations() -> dict[str, list[str]]:
    """Return the names of the operations of `iam` and of `sts`. Call this after Django's setup."""
    from control.iam.dispatcher import LDAP_IDENTITY, WEB_IDENTITY
    from control.iam.table import IAM, STS

    return {"iam": list(IAM), "sts": [*STS, WEB_IDENTITY, LDAP_IDENTITY]}


def _document(**statement: Any) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", **statement}]})


class _Entities:
    """The entities of one name."""

    def __init__(self, scene: Scene, signer: Signer, account: str) -> None:
        self._scene, self._signer, self._account = scene, signer, f"arn:aws:iam::{account}"
        self.name = scene.name()
        self._done: set[str] = set()
        self._issued: dict[str, str] = {}
        """The IDs that the server has chosen."""
        self._changes = count()

    def prepare(self, operation: str) -> None:
        """Create what the operation needs."""
        needed = [_CREATED_BY[name] for name in sorted(self._parameters(operation)) if name in _CREATED_BY]
        for each in filter(None, (*needed, _NEEDS.get(operation))):
            if each not in {operation, _UNDOES.get(operation), *self._done}:
                self.call(each)

    def call(self, operation: str) -> None:
        self.prepare(operation)
        self._note(str(self._scene.call(f"iam:{operation}", self._signer, **self._parameters(operation))).encode())
        self._done.add(operation)

    def request(self, operation: str) -> HttpRequest:
        request = self._scene.request(f"iam:{operation}", self._signer, **self._parameters(operation))
        if operation in _ABSENT:
            return request.expect("NoSuchEntity", 404)
        shows_name = operation.startswith(("Get", "List")) and operation in _NEEDS and "Version" not in operation
        return request.expect(self.name if shows_name else f"<{operation}Response", verify=self._note)

    def _note(self, answer: bytes) -> None:
        self._issued |= re.findall(r"\b(AccessKeyId|VersionId)[>': ]+(\w+)", answer.decode())[:1]

    def _parameters(self, operation: str) -> dict[str, Any]:
        name, change, policy = self.name, next(self._changes), f"{self._account}:policy/{self.name}"
        values: dict[str, Any] = {
            **{f"{kind}Name": name for kind in (*_KINDS, "Policy")},
            "PolicyArn": policy,
            "PolicyDocument": _document(Sid=f"S{change}", Action="s3:GetObject", Resource=f"arn:aws:s3:::{name}/*"),
            "AssumeRolePolicyDocument": self._trust(change),
            "Description": f"change {change}",
            "NewPath": f"/{change}/",
            "Status": "Inactive",
            "Url": f"https://{name}.invalid",
            f"{_PROVIDER}Arn": f"{self._account}:oidc-provider/{name}.invalid",
            "ClientID": name,
            "ThumbprintList": [f"{change:040x}"],
            "TagKeys": [name],
            **self._issued,
        }
        if operation.startswith("Tag"):
            values["Tags"] = [{"Key": name, "Value": str(change)}]
        if operation.endswith("Boundary"):
            values["PermissionsBoundary"] = policy
        if operation == "UpdateAssumeRolePolicy":
            values["PolicyDocument"] = self._trust(change)
        return {key: values[key] for key in self._scene.parameters_of(f"iam:{operation}") & values.keys()}

    def _trust(self, change: int) -> str:
        return _document(Sid=f"S{change}", Action="sts:AssumeRole", Principal={"AWS": f"{self._account}:root"})


def _prepared(operation: str, scene: Scene, signer: Signer) -> Iterator[_Entities]:
    account = scene.call("sts:GetCallerIdentity", signer)["Account"]
    while True:
        entities = _Entities(scene, signer, account)
        entities.prepare(operation)
        yield entities


def _read(operation: str, number: int, scene: Scene) -> Requests:
    sets = _prepared(operation, scene, new_tenant(scene))
    first, *_others = [next(sets) for _ in range(number)]
    return repeat(first.request(operation))


def _write(operation: str, scene: Scene) -> Requests:
    """Yield the operation for `BATCH` sets in turn. Each is put into the state that the operation changes."""
    fresh, sets = _prepared(operation, scene, new_tenant(scene)), list[_Entities]()
    for number in count():
        if number < BATCH:
            sets.append(next(fresh))
        entities = sets[number % BATCH]
        if operation in _UNDOES:
            entities.call(_UNDOES[operation])
        elif operation in _UNDONE_BY and number >= BATCH:
            entities.call(_UNDONE_BY[operation])
        yield entities.request(operation)


def _session(operation: str, shows: str, scene: Scene, /, **parameters: Any) -> Requests:
    return repeat(scene.request(f"sts:{operation}", **parameters).expect(shows))


def _assume_role(scene: Scene) -> Requests:
    signer = new_tenant(scene)
    role = next(_prepared("GetRole", scene, signer))
    arn = scene.call("iam:GetRole", signer, RoleName=role.name)["Role"]["Arn"]
    return repeat(scene.request("sts:AssumeRole", signer, RoleArn=arn, RoleSessionName="sweep").expect("SessionToken"))


def _assume_role_with_token(scene: Scene) -> Requests:
    signer, issuer = new_tenant(scene), scene.server.issuer
    assert issuer is not None
    provider = scene.call(f"iam:Create{_PROVIDER}", signer, Url=issuer.url, ClientIDList=["sweep"])[f"{_PROVIDER}Arn"]
    ann = {"StringEquals": {f"{issuer.url.removeprefix('http://')}:sub": "ann"}}
    trust = _document(Action="sts:AssumeRoleWithWebIdentity", Principal={"Federated": provider}, Condition=ann)
    arn = scene.call("iam:CreateRole", signer, RoleName="sweep", AssumeRolePolicyDocument=trust)["Role"]["Arn"]
    asked = {"RoleArn": arn, "RoleSessionName": "ann", "WebIdentityToken": issuer.token(sub="ann", aud="sweep")}
    return _session("AssumeRoleWithWebIdentity", "<SessionToken>", scene, **asked)


def cases() -> Iterator[Case]:
    for operation in operations()["iam"]:
        reads = operation.startswith(("Get", "List"))
        requests = partial(_read, operation, 1) if reads else partial(_write, operation)
        yield Case(f"iam:{operation}", requests, compared=False)
    for operation in ("ListUsers", "ListGroups", "ListRoles", "ListPolicies"):
        yield Case(f"iam:{operation} {_MANY}", partial(_read, operation, _MANY), slow=True, compared=False)
    yield Case("sts:AssumeRole role", _assume_role, compared=False)
    yield Case("sts:AssumeRoleWithWebIdentity", _assume_role_with_token, compared=False)
    # MinIO has no roles. Its clients send a placeholder, and get a session with their own rights.
    placeholder = {"RoleArn": "arn:xxx:xxx:xxx:xxxx", "RoleSessionName": "sweep"}
    yield Case("sts:AssumeRole own rights", partial(_session, "AssumeRole", "SessionToken", **placeholder))
    yield Case("sts:GetCallerIdentity", partial(_session, "GetCallerIdentity", "<Arn>"), compared=False)
    yield Case("sts:GetSessionToken", partial(_session, "GetSessionToken", "<SessionToken>"), compared=False)
    federation = {"Name": "sweep", "Policy": _document(Action="s3:GetObject", Resource="*")}
    requests = partial(_session, "GetFederationToken", "<SessionToken>", **federation)
    yield Case("sts:GetFederationToken", requests, compared=False)
