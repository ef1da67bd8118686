"""Keys and other user data cannot control the terminal or forge lines in the output of commands."""

from __future__ import annotations

import io
import json
from typing import Any
from urllib.parse import quote_plus

import pytest
from django.core.management import call_command

from anvil_cli.s3.watch import WatchEvent
from anvil_site.management.commands import search, watch

HOSTILE = "a\x1b[2J\x9b1A\r\nforged\u202e"


def output_of(*arguments: str) -> str:
    output = io.StringIO()
    call_command(*arguments, stdout=output)
    return output.getvalue()


@pytest.fixture(autouse=True)
def hostile_store(monkeypatch: pytest.MonkeyPatch) -> None:
    change = {"eventTime": "now", "eventName": "s3:ObjectCreated:Put", "s3": {"object": {"key": quote_plus(HOSTILE)}}}
    events = [WatchEvent("object", {"lastModified": "now", "key": HOSTILE}, ""), WatchEvent("change", change, "token")]
    hit = {"key": HOSTILE, "modified": "now", "size": 1, "snippet": HOSTILE}
    monkeypatch.setattr(watch, "follow_events", lambda *_: events)
    monkeypatch.setattr(search, "send_json_request", lambda *_: {"hits": [hit], "next_token": None})
    for module in (watch, search):
        monkeypatch.setattr(module, "require_endpoint", lambda url: None)


@pytest.mark.parametrize("command", ["watch", "search"])
def test_text_is_escaped(command: str) -> None:
    lines = output_of(command, "s3://photos").split("\n")[:-1]
    assert len(lines) == 2
    assert all(line.isprintable() and line.endswith(r"a\x1b[2J\x9b1A\r\nforged\u202e") for line in lines)


@pytest.mark.parametrize("command", ["watch", "search"])
def test_json_is_escaped_and_keeps_its_meaning(command: str) -> None:
    first = output_of(command, "s3://photos", "--json").split("\n")[0]
    parsed: Any = json.loads(first)
    assert first.isprintable()
    assert parsed["key"] == HOSTILE
