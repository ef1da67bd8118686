"""Runs the manual's pytest examples in a Django project that has installed Anvil."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from tests.integration.installed.conftest import Installed
from tests.support.manual.blocks import code_blocks
from tests.support.node_process import ROOT, compile_once, is_alive

pytestmark = pytest.mark.long

ISOLATION_TESTS = """
import json, os, pathlib, sys
import boto3, pytest
from anvil_store.testing import NodeError, temporary_node

def test_environment(anvil_env, anvil_node):
    assert boto3.client("s3").get_bucket_location(Bucket="media")["LocationConstraint"] == "eu-west-1"
    assert "static/" in anvil_node.run("ls")
    directory = anvil_node.log_path.parent
    pid = json.loads((directory / "data/run/node.json").read_text())["pid"]
    pathlib.Path("node").write_text(f"{pid} {directory}")

def test_the_project_is_unchanged(anvil_node, settings):
    import control
    assert control.OWNER == "project"
    assert not {"anvil", "anvil_site", "dataplane"} & set(sys.modules)
    assert settings.STORAGES["default"]["BACKEND"].endswith("FileSystemStorage")
    assert "AWS_ENDPOINT_URL" not in os.environ

def test_a_failed_start_is_explained():
    with pytest.raises(NodeError, match="WORKERS: 'many'"), temporary_node({"WORKERS": "many"}):
        pass
"""


def test_an_outside_project_gets_a_node(sources: Path, tmp_path: Path) -> None:
    installed, project = Installed(tmp_path / "installed", str(sources)), tmp_path / "project"
    blocks = [block for block in code_blocks("use/clients.md", "python") if "anvil_" in block]
    files = {
        "conftest.py": "\n".join(block for block in blocks if "def test_" not in block),
        "test_project.py": "\n".join(block for block in blocks if "def test_" in block) + ISOLATION_TESTS,
        "site_settings.py": "SECRET_KEY = 'project'\n",
        "control.py": "OWNER = 'project'\n",
    }
    project.mkdir()
    [django_storages] = (ROOT / ".venv-interop").glob("lib/python*/site-packages/storages")
    (installed.packages / "storages").symlink_to(django_storages)
    for name, text in files.items():
        (project / name).write_text(text)
    environment = {
        "PATH": os.defpath,
        "PYTHONPATH": str(project),
        "DJANGO_SETTINGS_MODULE": "site_settings",
        "AWS_PROFILE": "missing",
        "AWS_EC2_METADATA_DISABLED": "true",
        "LOG_LEVEL": "verbose",
    }
    compile_once(environment)
    command = [str(installed.python), "-m", "pytest", "-q", "-W", "error", "-p", "no:asyncio"]
    result = subprocess.run(command, cwd=project, env=environment, capture_output=True, text=True, check=False)
    assert (result.returncode, "5 passed" in result.stdout) == (0, True), result.stdout + result.stderr
    pid, directory = (project / "node").read_text().split()
    assert not is_alive(int(pid))
    assert not Path(directory).exists()
