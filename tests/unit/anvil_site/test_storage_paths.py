"""STORAGE_PATH is read as it was meant, or refused."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from anvil.s3.endpoints import endpoint_from_environment
from anvil_site.configuration.ignored_options import ignored_option_warnings
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.s3_requests import require_endpoint


@pytest.fixture(autouse=True)
def _empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def paths_of(value: str) -> list[str]:
    Path("env").write_text(f"STORAGE_PATH={value}\n")
    return [str(path.relative_to(Path.cwd())) for path in load_options({"ENV_FILE": "env"}).storage_paths]


@pytest.mark.parametrize(
    ("value", "expected"),
    [
        ("disk{1...3}", "disk1,disk2,disk3"),
        ("d{9..10}/data, ssd", "d9/data,d10/data,ssd"),
        ('"d{09...10}"', "d09,d10"),
        ("sd{a...b}{1...2}", "sda1,sda2,sdb1,sdb2"),
        ("My Drive/disk 1,pci-0000:00/x", "My Drive/disk 1,pci-0000:00/x"),
        ("d1,\nLOG_LEVEL=debug", "d1"),
    ],
)
def test_accepted_values(value: str, expected: str) -> None:
    assert paths_of(value) == expected.split(",")


@pytest.mark.parametrize(
    ("value", "advice"),
    [
        *((f"/mnt/d1{separator}/mnt/d2", "separate them with commas") for separator in " ;:\t"),
        ("disk{1...2} disk{3...4}", "separate them with commas"),
        ("/mnt/d1,\\\n/mnt/d2", "line 1 of ENV_FILE: the value seems to continue"),
        ("/mnt/d1,\n# second drive\n  /mnt/d2", "seems to continue"),
        ('"/mnt/d1\n/mnt/d2"', "seems to continue"),
        ("\n/mnt/d1", "seems to continue"),
        ('"/mnt/d1', "has a quote"),
        *((f"{variable}/anvil", "contains a variable") for variable in ("$HOME", "${HOME}", "%APPDATA%")),
        *((f"/mnt/d{pattern}", "write a range") for pattern in ("{1,2}", "{1…4}", "*", "[1-4]")),
        ("d{4...1}", "descending"),
        ("d{1...999999999}", "more than 1024"),
        ("http://node{1...4}/data", "is a URL"),
    ],
)
def test_refused_values(value: str, advice: str) -> None:
    with pytest.raises(InvalidOptions, match=advice):
        paths_of(value)


@pytest.mark.parametrize("name", ["disk{1...4}", "d1 /d2", "d1;/d2", "$HOME/anvil", '"/d1', "d1 d2"])
def test_an_existing_directory_keeps_its_name(name: str) -> None:
    Path(name).mkdir(parents=True)
    Path("disk1").mkdir()
    assert paths_of(name) == [name]
    warnings = ignored_option_warnings({}, load_options({"STORAGE_PATH": name}), embedded=True)
    assert any("not expanded" in warning for warning in warnings) == ("{" in name)


def test_mirrors_and_file_commands_expand_ranges_too(tmp_path: Path) -> None:
    environ = {"STORAGE_PATH": "d{1...4}", "EMBEDDED_DATABASE_MIRRORS": "d{1...2}", "HOME": str(tmp_path)}
    assert load_options(environ).embedded_database_mirrors == (tmp_path / "d1", tmp_path / "d2")
    Path("d3").mkdir()
    Path("d3/credentials.env").write_text("AWS_ENDPOINT_URL=http://node.test\r\n", encoding="utf-16")
    assert endpoint_from_environment(environ).url == "http://node.test"


def test_client_commands_fall_back_to_the_node_of_the_options_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    Path("env").write_text('STORAGE_PATH="d{1...3}"\r\n', encoding="utf-8-sig")
    Path("d2").mkdir()
    Path("d2/credentials.env").write_text("AWS_ENDPOINT_URL=http://node.test\n")
    monkeypatch.setattr(os, "environ", {"ENV_FILE": "env", "HOME": str(tmp_path), "AWS_CONFIG_FILE": "config"})
    assert require_endpoint(None).url == "http://node.test"
    Path("config").write_text("[default]\nendpoint_url = http://profile.test\n")
    assert require_endpoint(None).url == "http://profile.test"


def test_one_of_several_oddly_named_drives_may_be_missing(tmp_path: Path) -> None:
    present, missing = tmp_path / "Disk[1]", tmp_path / "Disk[2]"
    present.mkdir()
    assert load_options({"STORAGE_PATH": f"{present},{missing}"}).storage_paths == (present, missing)
