"""ENV_FILE as people write and save it."""

from __future__ import annotations

import codecs
from pathlib import Path

import pytest

from anvil_site.configuration.env_file import parse_env_file
from anvil_site.configuration.option_checks import variables_with_comments
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options, option_file_warnings

OPTIONS = frozenset(("REGION", "JWT_SECRET", "JWT_SECRET_FILE"))
TEXT = "REGION=eu-west-1\r\n# Größe\r\nLOG_LEVEL=debug\r\n"


def test_values_with_and_without_quotes() -> None:
    text = """
        # a comment
    ; another
export REGION=eu-west-1
JWT_SECRET='a # b'
DOUBLE="a \\"b\\" # \\n"
BLANKS =  ignored: no option of ours
PADDED= value\t
HASH=a#b
REGION=eu-west-2
"""
    assert parse_env_file(text, OPTIONS) == (
        {"REGION": "eu-west-2", "JWT_SECRET": "a # b", "DOUBLE": 'a "b" # \\n', "PADDED": " value\t", "HASH": "a#b"},
        [],
    )


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("JWT_SECRET=hunter2hunter2  # at least 16 characters", "a comment needs a line of its own"),
        ('JWT_SECRET="hunter2hunter2" # quoted', "a comment needs a line of its own"),
        ("JWT_SECRET=\t# none", "a comment needs a line of its own"),
        ("JWT_SECRET=# none", "a comment needs a line of its own"),
        ("JWT_SECRET='hunter2hunter2' ", "remove the spaces around its quotes"),
        ("JWT_SECRET = hunter2hunter2", "write JWT_SECRET= at the start of the line"),
        ("export  JWT_SECRET=hunter2hunter2", "write JWT_SECRET= at the start of the line"),
        (" JWT_SECRET=hunter2hunter2", "write JWT_SECRET= at the start of the line"),
        ("JWT_SECRET hunter2hunter2", "write JWT_SECRET= at the start of the line"),
        ("JWT_SECRET: hunter2hunter2", "write JWT_SECRET= at the start of the line"),
        ("JWT_SECRET_FILE=/run/jwt # hunter2", "a comment needs a line of its own"),
    ],
)
def test_a_line_that_could_mean_two_things_is_refused_without_its_value(line: str, reason: str) -> None:
    values, (problem,) = parse_env_file(f"\n{line}\n", OPTIONS)
    assert values == {}
    assert f": line 2 of ENV_FILE: {reason}" in problem
    assert "hunter" not in problem
    assert parse_env_file(line, frozenset()) == ({}, [])


@pytest.mark.parametrize(
    "data",
    [
        TEXT.encode(),
        TEXT.encode("utf-8-sig"),
        TEXT.encode("utf-16"),
        TEXT.encode("utf-16-le"),
        codecs.BOM_UTF16_BE + TEXT.encode("utf-16-be"),
    ],
)
def test_every_way_of_saving_gives_the_same_options(data: bytes, tmp_path: Path) -> None:
    (tmp_path / "env").write_bytes(data)
    options = load_options({"ENV_FILE": str(tmp_path / "env")})
    assert (options.region, options.log_level) == ("eu-west-1", "debug")


def test_a_secret_of_a_file_has_no_byte_order_mark(tmp_path: Path) -> None:
    (tmp_path / "jwt").write_bytes("hunter2hunter2hunter2\r\n".encode("utf-8-sig"))
    assert load_options({"JWT_SECRET_FILE": str(tmp_path / "jwt")}).jwt_secret == "hunter2hunter2hunter2"


@pytest.mark.parametrize("variable", ["ENV_FILE", "JWT_SECRET_FILE"])
def test_a_file_in_another_encoding_is_refused(variable: str, tmp_path: Path) -> None:
    (tmp_path / "env").write_bytes(TEXT.encode("cp1252"))
    with pytest.raises(InvalidOptions, match="neither UTF-8 nor UTF-16"):
        load_options({variable: str(tmp_path / "env")})


def test_comments_that_others_pass_on_are_noticed() -> None:
    """systemd's EnvironmentFile and Docker's --env-file keep them."""
    options = load_options(
        {"JWT_SECRET": "hunter2hunter2  # at least 16 characters", "STORAGE_PATH": "/data # a drive"}
    )
    assert variables_with_comments(options) == ["STORAGE_PATH", "JWT_SECRET"]
    assert variables_with_comments(load_options({"JWT_SECRET": "hunter2#hunter2#hunter2"})) == []
    with pytest.raises(InvalidOptions, match="a comment needs a line of its own") as caught:
        load_options({"GLOBAL_DATABASE_URL": "postgresql://u:hunter2@db/control   # the one that all share"})
    assert "hunter" not in str(caught.value)


@pytest.mark.parametrize(
    ("line", "advice", "secret"),
    [
        ("STORAGE_DIR=hunter2", "STORAGE_DIR is not an option", None),
        ("MINIO_VOLUMES=hunter2", "Did you mean STORAGE_PATH?", None),
        ("ANVIL_WORKERS=2", "Did you mean WORKERS?", None),
        ("MINIO_ROOT_PASSWORD=hunter2", "Did you mean ROOT_USER and ROOT_PASSWORD?", None),
        ("https_proxy=hunter2", "environment instead", None),
        ("COLOUR=hunter2", "COLOUR is not an option", None),
        ("hunter2hunter2==", "sets no option", None),
        (r'JWT_SECRET="hunter2hunter2\klm$qrs"', "backslash in JWT_SECRET is dropped", "hunter2hunter2klm$qrs"),
        ('JWT_SECRET="hunter2hunter2abc', "is not closed", '"hunter2hunter2abc'),
        ("JWT_SECRET=${hunter2hunter2}", "not expanded", "${hunter2hunter2}"),
    ],
)
def test_a_doubtful_line_is_reported_and_no_secret_changes(
    line: str, advice: str, secret: str | None, tmp_path: Path
) -> None:
    (tmp_path / "env").write_text(f"REGION=eu\n# a comment\n{line}\n")
    environ = {"ENV_FILE": str(tmp_path / "env")}
    (warning,) = option_file_warnings(environ)
    assert warning.startswith("Line 3 of ENV_FILE: ")
    assert advice in warning
    assert "hunter" not in warning
    assert load_options(environ).jwt_secret == secret


@pytest.mark.parametrize("name", ["STORAGE_PATHS", "storage_path", "STORGE_PATH"])
def test_a_misspelled_option_is_refused_unless_the_option_is_set(name: str, tmp_path: Path) -> None:
    (tmp_path / "env").write_text(f"{name}=/mnt/d1,/mnt/d2\n")
    environ = {"ENV_FILE": str(tmp_path / "env")}
    with pytest.raises(InvalidOptions, match=f"{name}: ENV_FILE has this name, but the option is STORAGE_PATH"):
        load_options(environ)
    assert load_options({**environ, "STORAGE_PATH": "/data"}).storage_paths == (Path("/data"),)


@pytest.mark.parametrize("following", ["set +a", "other_setting=1"])
def test_an_empty_value_may_precede_another_programs_line(following: str, tmp_path: Path) -> None:
    file = tmp_path / "anvil.env"
    file.write_text(f"BOOTSTRAP_ADDRS=\n{following}\nREGION=eu-west-1\n")
    assert load_options({"ENV_FILE": str(file)}).region == "eu-west-1"
