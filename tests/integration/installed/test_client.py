"""The client's wheel, in an environment that has nothing but what it asks for."""

from __future__ import annotations

import shutil
import subprocess
import sys
import sysconfig
import zipfile
from email.parser import Parser
from pathlib import Path

from tests.support.node_process import ROOT

NEEDED = ("grpc", "google", "typing_extensions.py")
"""What the client needs, and what that needs."""
IMPORT = """
import sys
from anvil.client import Client
print(Client("http://127.0.0.1:1", "id", "key").bucket("photos"))
print(sorted({name.split(".")[0] for name in sys.modules} & {"django", "psycopg", "dataplane", "anvil_store"}))
"""


def test_the_client_needs_no_server(tmp_path: Path) -> None:
    shutil.copytree(
        ROOT / "client", tmp_path / "client", ignore=shutil.ignore_patterns("__pycache__", "build", "*.egg-info")
    )
    pip = [sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check"]
    offline = ["--no-index", "--no-deps"]
    build = ["wheel", *offline, "--no-build-isolation", "--wheel-dir", str(tmp_path), str(tmp_path / "client")]
    subprocess.run([*pip, *build], check=True)
    [wheel] = tmp_path.glob("anvil_store_client-*-py3-none-any.whl")
    with zipfile.ZipFile(wheel) as opened:
        names = opened.namelist()
        [about] = [opened.read(name).decode() for name in names if name.endswith("/METADATA")]
    assert "anvil/client/py.typed" in names
    assert "anvil/__init__.py" not in names  # that would take the package from others of this name
    required = [line.split(">")[0] for line in Parser().parsestr(about).get_all("Requires-Dist", []) if ";" not in line]
    assert sorted(required) == ["grpcio", "protobuf"]

    environment = tmp_path / "environment"
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(environment)], check=True)
    python = environment / "bin" / "python"
    subprocess.run([*pip, "--python", str(python), "install", *offline, str(wheel)], check=True)
    [packages] = (environment / "lib").glob("python*/site-packages")
    for name in NEEDED:
        (packages / name).symlink_to(Path(sysconfig.get_path("purelib")) / name)
    done = subprocess.run([str(python), "-c", IMPORT], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (done.stdout, done.stderr) == ("Bucket('photos')\n[]\n", "")
