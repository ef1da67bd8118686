"""The walk through the REST API as typed from its page, with curl."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

from tests.support.manual.blocks import code_blocks
from tests.support.programs.clients import Clients


def test_every_line_does_what_it_says(clients: Clients, tmp_path: Path) -> None:
    lines = "\n".join(code_blocks("operate/automate.md", "sh"))
    (tmp_path / "anvil-data").mkdir()
    shutil.copy(clients.credentials_file, tmp_path / "anvil-data")
    (tmp_path / "cat.jpg").write_bytes(b"a cat")
    more = "rest apps/acme/web/reset-secret/ -X POST\nrest buckets/photos-of-acme/ -X PATCH -d '{\"quota\": 1}'\n"
    said = [json.loads(line) for line in clients.shell(lines + more, cwd=tmp_path).splitlines() if line]
    tenant, app, grant, bucket, changed, folder, _, onboarded, reset, refused = said
    assert onboarded["client_secret"] and onboarded["admin_password"]
    assert (tenant["name"], grant["app_name"], bucket["tenant"]) == ("acme", "web", "acme")
    assert changed["quota_bytes"] == 10_000_000_000
    assert [(each["key"], each["size"]) for each in folder["objects"]] == [("2026/cat.jpg", 5)]
    assert reset["client_id"] == app["client_id"]
    assert "choose from" in refused["fields"]["quota"][0]
