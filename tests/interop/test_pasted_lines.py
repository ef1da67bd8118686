"""What the console offers for pasting, pasted: into a shell, into Python, into a file of Terraform's."""

from __future__ import annotations

import html
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.support.programs.clients import VENV
from tests.support.programs.other_stores import INSTALLED
from tests.support.programs.terraform import Terraform, find_plugins, why_not
from tests.support.s3_node import S3Node

_BLOCK = re.compile(r'<(?:pre|code) id="setup-([a-z0-9]+)"[^>]*>(.*?)</(?:pre|code)>', re.DOTALL)
_TOKEN = re.compile(r'name="csrfmiddlewaretoken" value="([^"]+)"')


def blocks(page: str) -> dict[str, str]:
    return {name: html.unescape(text) for name, text in _BLOCK.findall(page)}


@pytest.fixture(scope="module")
def console(s3_node: S3Node) -> Any:
    """A browser's session, signed in."""
    values = s3_node.process.credentials
    with httpx.Client(base_url=values["ANVIL_ADMIN_URL"], follow_redirects=True, timeout=60) as client:
        form = {"username": values["ANVIL_ADMIN_USER"], "password": values["ANVIL_ADMIN_PASSWORD"], "next": "/admin/"}
        submit(client, "login/", form)
        yield client


def submit(client: httpx.Client, path: str, form: dict[str, str]) -> str:
    token = _TOKEN.search(client.get(path).text)
    assert token is not None
    answer = client.post(path, data={**form, "csrfmiddlewaretoken": token[1]})
    assert answer.status_code == 200, answer.text[-2000:]
    return answer.text


@pytest.fixture(scope="module")
def of_a_new_key(console: httpx.Client) -> dict[str, str]:
    """On the page that shows a new secret."""
    choice = re.search(r'<option value="(\d+)"[^>]*>default/root<', console.get("control/credential/add/").text)
    assert choice is not None
    return blocks(submit(console, "control/credential/add/", {"app": choice[1]}))


def paste(text: str, home: Path, *, into: tuple[str, ...] = ("bash", "-e")) -> str:
    """With the clients of the interop tests, and nothing else in the environment."""
    environment = {
        "PATH": f"{VENV / 'bin'}:{INSTALLED}:{os.environ['PATH']}",
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    done = subprocess.run(
        into, input=text, env=environment, cwd=home, capture_output=True, text=True, timeout=300, check=False
    )
    assert done.returncode == 0, f"{text}\n{done.stderr}"
    return done.stdout


@pytest.mark.parametrize("client", ["aws", "boto3", "rclone", "mc"])
def test_the_snippets_for_a_new_key_list_its_buckets(
    client: str, of_a_new_key: dict[str, str], bucket: str, tmp_path: Path
) -> None:
    if client == "mc" and "minio" not in _version_of_mc():
        pytest.skip("MinIO's mc is not installed")
    into = (str(VENV / "bin" / "python"), "-") if client == "boto3" else ("bash", "-e")
    assert bucket in paste(of_a_new_key[client], tmp_path, into=into)


def _version_of_mc() -> str:
    if (program := shutil.which("mc", path=f"{INSTALLED}:{os.environ['PATH']}")) is None:
        return ""
    return subprocess.run([program, "--version"], capture_output=True, text=True, check=False).stdout.lower()


def test_the_dashboard_snippets_work_with_the_initial_key(console: httpx.Client, bucket: str, tmp_path: Path) -> None:
    found = blocks(console.get("").text)
    for client in ("aws", "rclone"):
        assert bucket in paste(f"{found['key']}\n{found[client]}", tmp_path)
    script = f"{found['key']}\npython - <<'END'\n{found['boto3']}\nEND\n"
    assert bucket in paste(script, tmp_path)


@pytest.mark.long
@pytest.mark.skipif(bool(why_not()), reason=why_not())
def test_terraform_reads_a_bucket(s3_node: S3Node, of_a_new_key: dict[str, str], bucket: str, tmp_path: Path) -> None:
    read = f'data "aws_s3_bucket" "it" {{\n  bucket = "{bucket}"\n}}\n'
    show = 'output "region" {\n  value = data.aws_s3_bucket.it.region\n}\n'
    (tmp_path / "main.tf").write_text("\n".join([of_a_new_key["terraform"], read, show]))
    terraform = Terraform(tmp_path, s3_node.main, {})
    terraform.run("init", "-input=false", "-no-color", f"-plugin-dir={find_plugins()}")
    _, said = terraform.run("plan", "-input=false", "-no-color")
    assert s3_node.main.region in said
