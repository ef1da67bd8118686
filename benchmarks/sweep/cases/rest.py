"""The cases for the REST API: each list and report in its OpenAPI description."""

from __future__ import annotations

import json
import urllib.error
import urllib.request
from collections.abc import Iterator
from functools import cache, partial
from itertools import repeat
from typing import Any, Final

import yaml

from benchmarks.bench.signing import Signer
from benchmarks.bench.target import CALL_TIMEOUT_SECONDS, Target, TargetRefused
from benchmarks.sweep.client import WrongAnswer
from benchmarks.sweep.http_requests import HttpRequest
from benchmarks.sweep.scene import Case, Requests, Scene
from tests.support.node_process import ROOT

_PREFIX: Final = "/api/v1/"
_MANY: Final = 100
_GROWING: Final = ("tenants", "apps", "credentials", "grants", "buckets", "usage")
"""The lists that are timed again after `_MANY` tenants have been added, each with an app and a bucket."""


@cache
def lists() -> dict[str, dict[str, Any]]:
    """Return the schema of the answer for each path that lists or reports, by the path without its prefix."""
    description = yaml.load((ROOT / "docs/reference/openapi.yaml").read_text(), yaml.CSafeLoader)
    found = {}
    for path, methods in description["paths"].items():
        if "get" in methods and not path.endswith("}/"):
            schema = methods["get"]["responses"]["200"]["content"]["application/json"]["schema"]
            named = description["components"]["schemas"].get(schema.get("$ref", "").rpartition("/")[2])
            found[path.removeprefix(_PREFIX).rstrip("/")] = named or schema
    return found


def _console(scene: Scene) -> Target:
    assert scene.server.console is not None
    return scene.server.console


def _call(scene: Scene, path: str, fields: dict[str, Any] | None, headers: dict[str, str]) -> Any:
    console = _console(scene)
    url = f"{'https' if console.tls else 'http'}://{console.host}{_PREFIX}{path}/"
    data = None if fields is None else json.dumps(fields).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json", **headers})
    try:
        with urllib.request.urlopen(request, timeout=CALL_TIMEOUT_SECONDS, context=console.tls) as reply:
            return json.load(reply)
    except urllib.error.HTTPError as error:
        raise TargetRefused(f"{path} was answered {error.code}: {error.read()[:300]!r}") from None


def _authorization(scene: Scene) -> dict[str, str]:
    assert scene.server.node is not None
    given = scene.server.node.credentials
    user = {"username": given["ANVIL_ADMIN_USER"], "password": given["ANVIL_ADMIN_PASSWORD"]}
    return {"Authorization": f"Token {_call(scene, 'token', user, {})['token']}"}


def _rest(scene: Scene, path: str, **fields: Any) -> Any:
    return _call(scene, path, fields or None, scene.shared(_authorization))


def new_tenant(scene: Scene) -> Signer:
    """Create a tenant, and return the key of an app that has all rights in it."""
    name = scene.name()
    _rest(scene, "tenants", name=name)
    app = _rest(scene, "apps", tenant=name, name="owner")
    _rest(scene, "grants", app=f"{name}/owner", action="*", resource="*")
    return Signer(app["client_id"], app["client_secret"], scene.server.target.signer.region)


def _many_tenants(scene: Scene) -> None:
    for _ in range(_MANY):
        signer = new_tenant(scene)
        scene.raw_call("PUT", scene.name(), {}, signer=signer)


def _resolve(path: str, scene: Scene) -> str:
    if "{name}" in path:
        return path.format(name=scene.listed_bucket)
    if "{id}" in path:
        statement = {"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}
        document = json.dumps({"Version": "2012-10-17", "Statement": [statement]})
        scene.call("iam:CreatePolicy", PolicyName=scene.name(), PolicyDocument=document)
        return path.format(id=_rest(scene, "iam/policies")["results"][0]["id"])
    return path


def _has_shape(schema: dict[str, Any], body: bytes) -> None:
    found = json.loads(body)
    if not isinstance(found, list if schema["type"] == "array" else dict):
        raise WrongAnswer(f"expected a JSON {schema['type']}, got {body[:400]!r}")
    if missing := [name for name in schema.get("required", ()) if name not in found]:
        raise WrongAnswer(f"expected the fields {missing} in {body[:400]!r}")


def _list(path: str, scene: Scene, *, large: bool) -> Requests:
    if large:
        scene.shared(_many_tenants)
    request = HttpRequest.of(_console(scene), "GET", f"{_PREFIX}{_resolve(path, scene)}/", scene.shared(_authorization))
    return repeat(request.expect(verify=partial(_has_shape, lists()[path])))


def cases() -> Iterator[Case]:
    for path in lists():
        yield Case(f"rest:{path}", partial(_list, path, large=False), slow=True, compared=False)


def large_cases() -> Iterator[Case]:
    """These come last in a sweep, because their tenants stay."""
    for path in _GROWING:
        yield Case(f"rest:{path} {_MANY} tenants", partial(_list, path, large=True), slow=True, compared=False)
