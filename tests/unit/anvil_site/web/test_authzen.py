"""`POST /access/v1/evaluation`: decisions, and what is wrong with a question."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any

import pytest

from anvil_site.web.authzen import MAX_BYTES, AuthZenApplication
from dataplane.contracts.principals import Grant
from dataplane.errors import DomainError
from dataplane.native.authentication import CallAuthenticator
from dataplane.relations.api_types import CheckRequest, NotDefined
from dataplane.relations.evaluate import PermissionResult
from dataplane.runtime.clock import SYSTEM_CLOCK
from tests.support.doubles.memory_directory import MemoryDirectory
from tests.support.doubles.memory_permissions import MemoryPermissions

ASKED = {
    "subject": {"type": "user", "id": "ann@example.com"},
    "action": {"name": "read"},
    "resource": {"type": "folder", "id": "photos/2026"},
}


class Relations(MemoryPermissions):
    async def check(self, tenant_id: int, questions: Sequence[CheckRequest]) -> list[PermissionResult | DomainError]:
        [question] = questions
        if question.thing.type != "folder":
            return [NotDefined("definition", question.thing.type)]
        [names] = await self.held(tenant_id, question.subject, [question.thing], [question.name])
        return [PermissionResult(bool(names))]


@pytest.fixture
def evaluations() -> AuthZenApplication:
    directory = MemoryDirectory()
    directory.add_app("GATEWAY", "secret", grants=(Grant("relation:read", "*"),))
    directory.add_app("OTHER", "secret", grants=())
    relations: Any = Relations("folder:photos/2026#reader@user:ann=40example=2Ecom")
    return AuthZenApplication(
        relations, CallAuthenticator(directory, "a secret of more than thirty-two bytes", SYSTEM_CLOCK)
    )


async def ask(
    evaluations: AuthZenApplication, body: bytes, bearer: str = "GATEWAY:secret"
) -> tuple[int, Any, dict[str, str]]:
    sent: list[Any] = []
    pieces = [{"body": body[:9], "more_body": True}, {"body": body[9:]}]

    async def receive() -> Any:
        return {"type": "http.request", **pieces.pop(0)}

    async def send(message: Any) -> None:
        sent.append(message)

    headers = [(b"authorization", f"Bearer {bearer}".encode()), (b"x-request-id", b"r1")]
    await evaluations({"type": "http", "headers": headers}, receive, send)
    start, end = sent
    return start["status"], json.loads(end["body"]), {name.decode(): value.decode() for name, value in start["headers"]}


async def test_a_decision(evaluations: AuthZenApplication) -> None:
    status, answer, headers = await ask(evaluations, json.dumps(ASKED).encode())
    assert (status, answer, headers["x-request-id"]) == (200, {"decision": True}, "r1")
    assert (await ask(evaluations, json.dumps({**ASKED, "action": {"name": "write"}}).encode()))[1] == {
        "decision": False
    }


@pytest.mark.parametrize(
    ("change", "said"),
    [
        ({"action": {}}, "action.name"),
        ({"subject": "ann"}, "subject.type"),
        ({"context": [1]}, "context"),
        ({"resource": {"type": "car", "id": "1"}}, "car"),
    ],
)
async def test_what_is_no_question(evaluations: AuthZenApplication, change: dict[str, Any], said: str) -> None:
    status, answer, _ = await ask(evaluations, json.dumps({**ASKED, **change}).encode())
    assert status == 400
    assert said in answer


async def test_what_is_no_json_or_too_long(evaluations: AuthZenApplication) -> None:
    assert (await ask(evaluations, b"subject=ann&action"))[0] == 400
    assert (await ask(evaluations, b" " * (MAX_BYTES + 1)))[0] == 400
    assert (await ask(evaluations, b"[1, 2, 3, 4, 5]"))[0] == 400


async def test_who_may_ask(evaluations: AuthZenApplication) -> None:
    body = json.dumps(ASKED).encode()
    status, _, headers = await ask(evaluations, body, "GATEWAY:wrong")
    assert (status, headers["www-authenticate"]) == (401, "Bearer")
    assert (await ask(evaluations, body, "OTHER:secret"))[0] == 403
