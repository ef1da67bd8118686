"""`anvil cp`, `sync` and the others, as people type them."""

from __future__ import annotations

import json
import os
import sys
import urllib.request
from pathlib import Path

import pytest

from tests.interop.conftest import Tree
from tests.interop.material import digests
from tests.support.programs.clients import ROOT, ClientFailed, Clients

ANVIL = f"anvil() {{ '{sys.executable}' '{ROOT / 'manage.py'}' \"$@\"; }}\n"


@pytest.fixture(scope="module")
def clients(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Clients:
    """Without the other clients, which these tests do not need."""
    given = os.environ.get("INTEROP_CREDENTIALS")
    file = Path(given).resolve() if given else request.getfixturevalue("node").storage[0] / "credentials.env"
    return Clients(file, tmp_path_factory.mktemp("home"))


@pytest.mark.long
def test_files_there_and_back(clients: Clients, tmp_path: Path) -> None:
    (tmp_path / "small ü 👩‍👧").write_bytes(b"abc")
    (tmp_path / "large").write_bytes(os.urandom(1 << 20) * 40)
    listed = clients.shell(
        f"{ANVIL} anvil mb s3://anvil-files\n"
        "anvil cp small* large s3://anvil-files/in/\n"
        "anvil cp s3://anvil-files/in/large back; cmp large back\n"
        "mkfifo pipe; cat pipe > piped & anvil cp s3://anvil-files/in/large pipe; wait; test -p pipe; cmp large piped\n"
        "anvil mv 's3://anvil-files/in/large' s3://anvil-files/moved\n"
        "echo streamed | anvil cp - s3://anvil-files/stream; anvil cat s3://anvil-files/stream\n"
        "anvil ls -r --json s3://anvil-files",
        cwd=tmp_path,
    )
    rows = [json.loads(line) for line in listed.splitlines() if line.startswith("{")]
    assert "streamed" in listed.splitlines()
    assert [(row["name"].removeprefix("s3://anvil-files/"), row["size"]) for row in rows] == [
        ("in/small ü 👩‍👧", 3),
        ("moved", 40 << 20),
        ("stream", 9),
    ]


def test_a_tree_there_and_back(clients: Clients, tree: Tree, tmp_path: Path) -> None:
    clients.shell(
        f"{ANVIL} anvil mb s3://anvil-tree; anvil sync -q '{tree.folder}' s3://anvil-tree/in\n"
        "anvil sync -q s3://anvil-tree/in back",
        cwd=tmp_path,
    )
    assert digests(tmp_path / "back") == tree.digests
    # Nothing has changed, so nothing is copied; what is gone here goes there only when that is asked for.
    gone = next(path for path in (tmp_path / "back").rglob("*") if path.is_file())
    gone.unlink()
    again = f"{ANVIL} anvil sync back s3://anvil-tree/in"
    assert clients.shell(again, cwd=tmp_path) == ""
    assert clients.shell(f"{again} --delete", cwd=tmp_path).splitlines() == [
        f"removed s3://anvil-tree/in/{gone.relative_to(tmp_path / 'back')}"
    ]
    clients.shell(f"{ANVIL} anvil rm -q -r --force s3://anvil-tree; anvil rb s3://anvil-tree")


def test_what_would_lose_something_is_refused(clients: Clients, tmp_path: Path) -> None:
    (tmp_path / "empty").mkdir()
    (tmp_path / "file").write_text("x")
    clients.shell(f"{ANVIL} anvil mb s3://anvil-kept; anvil cp -q file s3://anvil-kept/a", cwd=tmp_path)
    for command, reason in (
        ("mv s3://anvil-kept/a s3://anvil-kept/a", "both source and target"),
        ("sync --delete empty s3://anvil-kept", "would empty"),
        ("rm -r s3://anvil-kept", "whole bucket"),
        ("sync s3://anvil-kept s3://anvil-kept/b", "overlap"),
    ):
        with pytest.raises(ClientFailed, match=reason):
            clients.shell(f"{ANVIL} anvil {command}", cwd=tmp_path)
    assert clients.shell(f"{ANVIL} anvil cat s3://anvil-kept/a") == "x"


def test_keys_that_are_no_names_of_files(clients: Clients, tmp_path: Path) -> None:
    """They stay out of the folder and are said; alone, and under another name, each can be had."""
    keys = ["../out", "/etc/x", "a//b", "esc\x1b[2J", "fine"]
    put = "".join(f"echo '{key}' | anvil cp - 's3://anvil-odd/{key}'\n" for key in keys)
    clients.shell(f"{ANVIL} anvil mb s3://anvil-odd\n{put}", cwd=tmp_path)
    with pytest.raises(ClientFailed, match=r"\.\./out cannot be a file here"):
        clients.shell(f"{ANVIL} anvil cp -r s3://anvil-odd in", cwd=tmp_path)
    assert {path.name for path in tmp_path.rglob("*")} == {"in", "fine", "esc\x1b[2J"}
    assert clients.shell(f"{ANVIL} anvil cp -q s3://anvil-odd/../out saved; cat saved", cwd=tmp_path) == "../out\n"
    clients.shell(f"{ANVIL} anvil rm -r --force s3://anvil-odd; anvil rb s3://anvil-odd")


def test_a_shared_url_needs_no_account(clients: Clients, tmp_path: Path) -> None:
    (tmp_path / "a b&ü=1+1").write_text("shared")
    url = clients.shell(
        f"{ANVIL} anvil mb s3://anvil-shared; anvil cp -q 'a b&ü=1+1' s3://anvil-shared\n"
        "anvil share 's3://anvil-shared/a b&ü=1+1'",
        cwd=tmp_path,
    ).splitlines()[-1]
    with urllib.request.urlopen(url) as reply:
        assert reply.read() == b"shared"


def test_an_alias_holds_its_keys_for_its_owner(clients: Clients, tmp_path: Path) -> None:
    listed = clients.shell(
        f"{ANVIL} export XDG_CONFIG_HOME='{tmp_path}'; anvil alias set here $AWS_ENDPOINT_URL\n"
        "unset AWS_ENDPOINT_URL AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY\n"
        "anvil mb here:anvil-alias; anvil ls here:"
    )
    assert "anvil-alias/" in listed
    assert (tmp_path / "anvil" / "aliases.json").stat().st_mode & 0o777 == 0o600
