"""AWS's profiles, against botocore where both have an answer."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from pathlib import Path

import botocore.session
import pytest

from anvil.s3.endpoints import Endpoint, endpoint_from_environment
from anvil.s3.errors import UsageError
from anvil.s3.request_signing import Credential

CONFIG = """\
[default]
region = eu-1
endpoint_url = https://default.example

[profile work]
region = eu-2
services = local
endpoint_url = https://work.example

[profile "in quotes"]
endpoint_url = https://quotes.example
aws_access_key_id = config
aws_secret_access_key = secret

[profile printed]
endpoint_url = https://printed.example
credential_process = PYTHON -c "print('{\\"Version\\": 1, \\"AccessKeyId\\": \\"p\\", \\"SecretAccessKey\\": \\"s\\"}')"

[profile role]
role_arn = arn:aws:iam::1:role/x
source_profile = nobody

[profile half]
aws_access_key_id = one

[profile lost]
services = nowhere

[services local]
s3 =
  endpoint_url = https://s3.local.example
sts =
  endpoint_url = https://sts.local.example
""".replace("PYTHON", sys.executable)
KEYS = """\
[default]
aws_access_key_id = default
aws_secret_access_key = secret
[work]
aws_access_key_id = work
aws_secret_access_key = secret%1
aws_session_token = token
"""
ENVIRONMENT_KEYS = {"AWS_ACCESS_KEY_ID": "environment", "AWS_SECRET_ACCESS_KEY": "secret"}


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """An environment with both files, in a folder without a node."""
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws" / "config").write_text(CONFIG)
    (tmp_path / ".aws" / "credentials").write_text(KEYS)
    monkeypatch.chdir(tmp_path)
    variables = {"HOME": str(tmp_path), "AWS_EC2_METADATA_DISABLED": "true"}
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    return variables


@pytest.mark.parametrize(
    ("environment", "profile"),
    [
        ({}, ""),
        ({"AWS_PROFILE": "work"}, ""),
        ({"AWS_PROFILE": "in quotes"}, ""),
        ({"AWS_PROFILE": "printed"}, ""),
        ({"AWS_PROFILE": "work", **ENVIRONMENT_KEYS}, ""),
        (ENVIRONMENT_KEYS, "work"),
        ({"AWS_ENDPOINT_URL": "https://environment.example"}, "work"),
        ({"AWS_ENDPOINT_URL": "https://all.example", "AWS_ENDPOINT_URL_S3": "https://s3.example"}, ""),
        ({"AWS_PROFILE": "work", "AWS_DEFAULT_REGION": "us-9"}, ""),
        ({"AWS_PROFILE": "default", "AWS_CONFIG_FILE": "/nowhere"}, ""),
        ({"HOME": "/nowhere", "AWS_ENDPOINT_URL": "https://plain.example", **ENVIRONMENT_KEYS}, ""),
    ],
)
def test_endpoint_region_and_key_are_botocores(
    environment: Mapping[str, str], profile: str, home: dict[str, str], monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    theirs = botocore.session.Session(profile=profile or None)
    client = theirs.create_client("s3", region_name=theirs.get_config_variable("region") or "us-east-1")
    keys = theirs.get_credentials().get_frozen_credentials()
    found = endpoint_from_environment(home | dict(environment), profile)
    credential = Credential(keys.access_key, keys.secret_key, keys.token or "")
    assert found == Endpoint(client.meta.endpoint_url, client.meta.region_name, credential)


def test_the_source_of_a_key_is_named(home: dict[str, str]) -> None:
    assert endpoint_from_environment(home, "work").key_source == "the profile 'work' (shared-credentials-file)"
    assert endpoint_from_environment(home, "in quotes").key_source == "the profile 'in quotes' (config-file)"
    assert endpoint_from_environment(home | ENVIRONMENT_KEYS).key_source == "AWS_ACCESS_KEY_ID in the environment"


def test_the_node_here_goes_before_a_profile_that_nobody_chose(home: dict[str, str]) -> None:
    (Path(home["HOME"]) / "credentials.env").write_text("AWS_ENDPOINT_URL=http://here\n")
    home["STORAGE_PATH"] = home["HOME"]
    assert endpoint_from_environment(home).url == "http://here"
    assert endpoint_from_environment(home | {"AWS_PROFILE": "default"}).url == "https://default.example"


@pytest.mark.parametrize(
    ("profile", "said"),
    [
        ("nobody", "no profile 'nobody' in "),
        ("role", 'source_profile "nobody" .* does not exist'),
        ("half", "missing: aws_secret_access_key"),
        ("lost", '"nowhere" services configuration does not exist'),
    ],
)
def test_what_a_profile_lacks_is_said(profile: str, said: str, home: dict[str, str]) -> None:
    with pytest.raises(UsageError, match=said):
        endpoint_from_environment(home, profile)


def test_a_damaged_file_is_named(home: dict[str, str]) -> None:
    (Path(home["HOME"]) / ".aws" / "config").write_text("no heading = 1\n")
    with pytest.raises(UsageError, match=r"Unable to parse .*\.aws/config"):
        endpoint_from_environment(home)
