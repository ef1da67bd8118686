"""Arguments, aliases and what shells complete: nothing here asks a store."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from anvil.s3.endpoints import (
    Endpoint,
    endpoint_from_environment,
    read_aliases,
    validate_alias,
    validate_url,
    write_aliases,
)
from anvil.s3.errors import UsageError
from anvil.s3.request_signing import Credential
from anvil_cli import COMMANDS
from anvil_cli.arguments import duration, size
from anvil_cli.commands.completion import completion_script
from anvil_cli.main import parse
from anvil_cli.output import progress_bar, readable_size
from anvil_cli.patterns import FilterRule

KEYS = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "s"}


def test_sizes_and_times() -> None:
    assert [size(text) for text in ("10", "10k", "2GiB")] == [10, 10240, 2 << 30]
    assert [duration(text) for text in ("90", "30m", "7d")] == [90, 1800, 604800]


def test_patterns_keep_their_order() -> None:
    given = parse(["cp", "--exclude", "*", "--include", "*.jpg", "a", "b", "s3://c"])
    assert given.rules == [FilterRule(False, "*"), FilterRule(True, "*.jpg")]
    assert (given.sources, given.target) == (["a", "b"], "s3://c")


@pytest.mark.parametrize(
    "line", ["cp -r a b s3://c", "cp a b -r s3://c", "cp a -r b s3://c", "cp a b s3://c -r", "cp -r -- a b s3://c"]
)
def test_options_may_stand_between_names(line: str) -> None:
    given = parse(line.split())
    assert (given.sources, given.target, given.recursive) == (["a", "b"], "s3://c", True)


def test_names_that_look_like_options_follow_two_hyphens() -> None:
    given = parse(["cp", "--", "-r", "s3://c"])
    assert (given.sources, given.target, given.recursive) == (["-r"], "s3://c", False)


@pytest.mark.parametrize(
    "line", ["cp a", "share s3://a/b --expires 8d", "cp a s3://b --jobs 0", "cp a s3://b --content-type x", "find"]
)
def test_wrong_lines(line: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match="2"):
        parse(line.split())
    assert "usage: anvil" in capsys.readouterr().err


@pytest.mark.parametrize(
    "url", ["store:9000", "ftp://store", "http://", "http://store:x", "http://a@store", "http://a b"]
)
def test_wrong_endpoints(url: str) -> None:
    with pytest.raises(UsageError, match="is no endpoint"):
        validate_url(url)


@pytest.mark.parametrize("url", ["https://key:SECRET@host", "key:SECRET/x@host", "http://host?token=SECRET"])
def test_a_wrong_endpoint_is_quoted_without_its_secret(url: str) -> None:
    with pytest.raises(UsageError, match="host") as refusal:
        validate_url(url)
    assert "SECRET" not in str(refusal.value)


@pytest.mark.parametrize("name", ["c", "s3", "a/b", "a:b", ""])
def test_wrong_aliases(name: str) -> None:
    with pytest.raises(UsageError, match="cannot be an alias"):
        validate_alias(name)


def test_aliases_are_kept_for_their_owner(tmp_path: Path) -> None:
    environment = {"XDG_CONFIG_HOME": str(tmp_path)}
    aliases = {"work": Endpoint("https://store", "eu-1", Credential("a", "s")), "open": Endpoint("http://other")}
    write_aliases(environment, aliases)
    assert read_aliases(environment) == aliases
    assert (tmp_path / "anvil" / "aliases.json").stat().st_mode & 0o077 == 0


def test_the_endpoint_of_the_environment_or_of_the_node_here(tmp_path: Path) -> None:
    written = "AWS_ENDPOINT_URL=http://here:1\nexport AWS_ACCESS_KEY_ID='a'\nAWS_SECRET_ACCESS_KEY=s=\n"
    (tmp_path / "credentials.env").write_text(written)
    here = {"STORAGE_PATH": f"{tmp_path},/other"}
    assert endpoint_from_environment(here) == Endpoint("http://here:1", credential=Credential("a", "s="))
    there = {"AWS_ENDPOINT_URL": "http://there", "AWS_REGION": "eu-1", **KEYS}
    assert endpoint_from_environment(here | there) == Endpoint("http://there", "eu-1", Credential("a", "s"))
    with pytest.raises(UsageError, match="anvil alias set"):
        endpoint_from_environment({"STORAGE_PATH": str(tmp_path / "nothing")})


def test_progress() -> None:
    assert [readable_size(count) for count in (0, 999, 1000, 1 << 20)] == ["0 B", "999 B", "1.0 KiB", "1.0 MiB"]
    assert progress_bar(5 << 20, 10 << 20, 2.0) == "[############------------]  50% of 10.0 MiB, 2.5 MiB/s, 2 s left"
    assert progress_bar(5 << 20, None, 2.0) == "5.0 MiB, 2.5 MiB/s"


def test_completion() -> None:
    others = {"": ["admin", "serve"], "admin": ["buckets"]}
    for shell in ("zsh", "fish"):
        assert all(name in completion_script(shell, others) for name in (*COMMANDS, "buckets"))
    for typed, completed in (("cp --dry", "--dry-run"), ("s", "sync stat share serve"), ("admin ''", "buckets")):
        line = (
            f"{completion_script('bash', others)}\nCOMP_WORDS=(anvil {typed}); COMP_CWORD=$((${{#COMP_WORDS[@]}}-1))\n"
            'COMP_LINE="${COMP_WORDS[*]}"; COMP_POINT=${#COMP_LINE}; _anvil; echo "${COMPREPLY[@]}"'
        )
        finished = subprocess.run(["bash", "-c", line], capture_output=True, text=True, check=True)
        assert finished.stdout == f"{completed}\n"
