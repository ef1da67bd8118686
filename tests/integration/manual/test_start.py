"""The pages of docs/start. tests/interop/test_from_minio.py runs the commands that need MinIO."""

from __future__ import annotations

import os
import secrets
import shutil
from pathlib import Path

import pytest

from tests.support.manual.blocks import inline_command, shell_block
from tests.support.manual.deployment import has_photo, upload_photo
from tests.support.manual.machine import Machine
from tests.support.node_process import ROOT, give_database
from tests.support.s3_node import App

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]


@pytest.fixture
def checkout(machine: Machine) -> Machine:
    """A machine whose directory links to this checkout, including its installed `.venv`."""
    with_c_code = {source.parts[-3] for source in ROOT.glob("[a-z]*/*/*.c")}
    for name in {"Makefile", "manage.py", "pyproject.toml", "setup.py", "requirements", "tests", ".venv"} | with_c_code:
        (machine.root / name).symlink_to(ROOT / name)
    # Stop if make would install into the environment that runs the tests.
    machine.run("make --question install")
    return machine


def test_the_quickstart_page_commands_work(checkout: Machine) -> None:
    substitutions = {
        "127.0.0.1:50051": checkout.address,
        "0.0.0.0:50051": checkout.address,
        "/path/to/checkout": checkout.root,
        ":50052/admin": f":{checkout.admin_port}/admin",
    }
    banner = shell_block("start/quickstart.md", "is ready, node", substitutions)
    readme = Path(shutil.copy(ROOT / "README.md", checkout.root)).read_bytes()
    with checkout.serve(shell_block("start/quickstart.md", "make serve")) as node:
        for fragment in banner.replace("...", "\n").splitlines():
            assert fragment.strip() in node.output
        upload = shell_block("start/quickstart.md", "aws s3 mb")
        download = inline_command("start/quickstart.md", "aws s3 cp s3://photos/README.md copy.md")
        assert f"{len(readme)} README.md" in checkout.run(upload + download)
        assert (checkout.root / "copy.md").read_bytes() == readme
    with checkout.serve(inline_command("start/quickstart.md", "make serve")):
        activate = inline_command("start/quickstart.md", ". .venv/bin/activate")
        assert f"bytes {len(readme)}" in checkout.run(f"{activate}; anvil verify")


def test_install_from_a_checkout_and_keep_minios_root_key(checkout: Machine) -> None:
    store, secret = checkout.root / "var/lib/anvil", secrets.token_hex(12)
    give_database(store)
    (store / "credentials.env").write_text(shell_block("start/minio.md", "AWS_ACCESS_KEY_ID=", {"...": secret}))
    with checkout.serve(shell_block("start/quickstart.md", "make install")):
        app = App(checkout.url, "us-east-1", "myminioadmin", secret)
        upload_photo(app)
        assert has_photo(checkout, app)


def test_install_with_pip(machine: Machine) -> None:
    """Install the last commit, with dependencies from the package index that pip is configured to use."""
    *install, serve = shell_block("start/quickstart.md", "-m venv", {"/path/to/checkout": ROOT}).splitlines()
    del machine.environment["PYTHONPYCACHEPREFIX"]
    isolated = machine.environment
    machine.environment = {**os.environ, "PATH": isolated["PATH"], "PYTHONPYCACHEPREFIX": ""}
    output = machine.run("\n".join(install))
    assert "does not provide the extra" not in output
    machine.environment = isolated
    with machine.serve(serve):
        app = machine.app("var/lib/anvil")
        upload_photo(app)
        assert has_photo(machine, app)
