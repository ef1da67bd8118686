"""Generates snippets that configure common S3 clients for this store."""

from __future__ import annotations

import json
import shlex
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class SnippetSettings:
    endpoint: str
    region: str
    access_key: str = ""
    """The access key to embed. If it is empty, the snippets read both keys from the environment."""
    secret_key: str = ""
    session_token: str = ""


@dataclass(frozen=True, slots=True)
class SetupSnippet:
    client: str
    name: str
    """The identifier for the HTML element that shows the snippet."""
    where: str
    """The place to paste the snippet, such as a shell or a file."""
    text: str


def setup_snippets(store: SnippetSettings) -> tuple[SetupSnippet, ...]:
    """Return a snippet for each client. All except Terraform's end by listing the buckets, to verify the setup."""
    return (
        SetupSnippet("AWS CLI", "aws", "a shell", _aws(store)),
        SetupSnippet("Python (boto3)", "boto3", "Python", _boto3(store)),
        SetupSnippet("rclone", "rclone", "a shell", _rclone(store)),
        SetupSnippet("MinIO client (mc)", "mc", "a shell", _mc(store)),
        SetupSnippet("Terraform", "terraform", "main.tf", _terraform(store)),
    )


def _aws(store: SnippetSettings) -> str:
    values = {"AWS_ENDPOINT_URL": store.endpoint, "AWS_REGION": store.region, "AWS_DEFAULT_REGION": store.region}
    if store.access_key:
        values = {"AWS_ACCESS_KEY_ID": store.access_key, "AWS_SECRET_ACCESS_KEY": store.secret_key, **values}
    if store.session_token:
        values["AWS_SESSION_TOKEN"] = store.session_token
    return "\n".join([*(f"export {name}={shlex.quote(value)}" for name, value in values.items()), "aws s3 ls"])


def _boto3(store: SnippetSettings) -> str:
    values = {"endpoint_url": store.endpoint, "region_name": store.region}
    if store.access_key:
        values |= {"aws_access_key_id": store.access_key, "aws_secret_access_key": store.secret_key}
    if store.session_token:
        values["aws_session_token"] = store.session_token
    lines = (f"    {name}={json.dumps(value, ensure_ascii=False)}," for name, value in values.items())
    call = "\n".join(["import boto3", "", "s3 = boto3.client(", '    "s3",', *lines, ")"])
    return f'{call}\nprint([bucket["Name"] for bucket in s3.list_buckets()["Buckets"]])'


def _rclone(store: SnippetSettings) -> str:
    values = {"provider": "Other", "endpoint": store.endpoint, "region": store.region}
    if store.access_key:
        values |= {"access_key_id": store.access_key, "secret_access_key": store.secret_key}
    else:
        values["env_auth"] = "true"
    if store.session_token:  # A member may not create buckets, which rclone tries before an upload.
        values |= {"session_token": store.session_token, "no_check_bucket": "true"}
    given = " ".join(f"{name}={shlex.quote(value)}" for name, value in values.items())
    return f"rclone config create anvil s3 {given}\nrclone lsd anvil:"


def _mc(store: SnippetSettings) -> str:
    if store.session_token:
        url = store.endpoint.replace("://", f"://{store.access_key}:{store.secret_key}:{store.session_token}@", 1)
        return f"export MC_HOST_anvil={shlex.quote(url)}\nmc ls anvil"
    keys = '"$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY"'
    if store.access_key:
        keys = shlex.join([store.access_key, store.secret_key])
    return f"mc alias set anvil {shlex.quote(store.endpoint)} {keys}\nmc ls anvil"


def _terraform(store: SnippetSettings) -> str:
    values = {"region": store.region}
    if store.access_key:
        values |= {"access_key": store.access_key, "secret_key": store.secret_key}
    if store.session_token:
        values["token"] = store.session_token
    flags = (
        "s3_use_path_style",
        "skip_credentials_validation",
        "skip_metadata_api_check",
        "skip_region_validation",
    )
    width = max(map(len, flags))
    lines = [f"  {name:<{width}} = {_hcl_string(value)}" for name, value in values.items()]
    lines += [f"  {name:<{width}} = true" for name in flags]
    endpoints = (f'    {name:<9} = "{store.endpoint}"' for name in ("s3", "s3control", "iam", "sts"))
    return "\n".join(['provider "aws" {', *lines, "", "  endpoints {", *endpoints, "  }", "}"])


def _hcl_string(value: str) -> str:
    """Quote a value for Terraform, including the sequences that would start a template."""
    return json.dumps(value, ensure_ascii=False).replace("${", "$${").replace("%{", "%%{")
