"""The cases for MinIO's admin API, which is where MinIO has what Anvil also offers through IAM."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import partial
from itertools import count, repeat
from typing import Final

from benchmarks.sweep.client import require_text
from benchmarks.sweep.scene import Case, Requests, Scene
from dataplane.crypto.sealed_body import SealAlgorithm, open_body, seal_body

_ROOT: Final = "minio/admin/v3"
POLICY: Final = json.dumps(
    {
        "Version": "2012-10-17",
        "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::*"}],
    }
).encode()


def _new_key(scene: Scene, algorithm: SealAlgorithm = SealAlgorithm.ARGON2ID_AES_GCM) -> bytes:
    """Return the body that adds a user. By default it is encrypted as mc does it, with a new salt."""
    fields = {"secretKey": "a secret of the sweep", "status": "enabled"}
    return seal_body(scene.server.target.signer.secret_key, json.dumps(fields).encode(), algorithm)


def new_user(scene: Scene) -> str:
    name = scene.name()
    scene.raw_call("PUT", f"{_ROOT}/add-user", {"accessKey": name}, _new_key(scene, SealAlgorithm.PBKDF2_AES_GCM))
    return name


def remove_later(scene: Scene, name: str) -> None:
    scene.cleanup.callback(scene.raw_call, "DELETE", f"{_ROOT}/remove-user", {"accessKey": name})


def _add_user(scene: Scene) -> Requests:
    for name in scene.names():
        remove_later(scene, name)
        yield scene.raw_request("PUT", f"{_ROOT}/add-user", {"accessKey": name}, _new_key(scene))


def _remove_user(scene: Scene) -> Requests:
    while True:
        yield scene.raw_request("DELETE", f"{_ROOT}/remove-user", {"accessKey": new_user(scene)})


def _user_info(scene: Scene) -> Requests:
    return repeat(
        scene.raw_request("GET", f"{_ROOT}/user-info", {"accessKey": scene.shared(new_user)}).expect("enabled")
    )


def _list_users(scene: Scene) -> Requests:
    name, secret = scene.shared(new_user), scene.server.target.signer.secret_key
    request = scene.raw_request("GET", f"{_ROOT}/list-users", {})
    return repeat(request.expect(verify=lambda body: require_text(name, open_body(secret, body))))


def _set_status(scene: Scene) -> Requests:
    remove_later(scene, name := new_user(scene))
    for number in count():
        query = {"accessKey": name, "status": "enabled" if number % 2 else "disabled"}
        yield scene.raw_request("PUT", f"{_ROOT}/set-user-status", query)


def _new_policy(scene: Scene) -> str:
    scene.raw_call("PUT", f"{_ROOT}/add-canned-policy", {"name": (name := scene.name())}, POLICY)
    return name


def _add_policy(scene: Scene) -> Requests:
    for name in scene.names():
        scene.cleanup.callback(scene.raw_call, "DELETE", f"{_ROOT}/remove-canned-policy", {"name": name})
        yield scene.raw_request("PUT", f"{_ROOT}/add-canned-policy", {"name": name}, POLICY)


def _remove_policy(scene: Scene) -> Requests:
    while True:
        yield scene.raw_request("DELETE", f"{_ROOT}/remove-canned-policy", {"name": _new_policy(scene)})


def _read_policies(path: str, scene: Scene) -> Requests:
    name = scene.shared(_new_policy)
    query = {"name": name, "v": "2"} if path.startswith("info") else {}
    return repeat(scene.raw_request("GET", f"{_ROOT}/{path}", query).expect(name))


def _report(path: str, shows: str, scene: Scene) -> Requests:
    return repeat(scene.raw_request("GET", f"{_ROOT}/{path}", {}).expect(shows))


def cases() -> Iterator[Case]:
    yield Case("admin:add-user", _add_user, slow=True)
    yield Case("admin:list-users", _list_users, slow=True)
    yield Case("admin:remove-user", _remove_user)
    yield Case("admin:user-info", _user_info)
    yield Case("admin:set-user-status", _set_status)
    yield Case("admin:add-canned-policy", _add_policy)
    yield Case("admin:remove-canned-policy", _remove_policy)
    for path in ("info-canned-policy", "list-canned-policies"):
        yield Case(f"admin:{path}", partial(_read_policies, path))
    for path, shows in {"info": '"servers"', "datausageinfo": '"objectsCount"'}.items():
        yield Case(f"admin:{path}", partial(_report, path, shows))
