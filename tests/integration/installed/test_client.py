"""The client's wheel without extras. tests/conformance/test_personal_db_client.py installs it with `personaldb`."""

from __future__ import annotations

import zipfile
from email.parser import Parser
from pathlib import Path

from tests.support.programs.installed_client import InstalledClient

PROGRAM = """
from anvil.client import Client, PersonalDB, Unsupported
print(Client("http://127.0.0.1:1", "id", "key").bucket("photos"))
try:
    PersonalDB("notes.db").log()
except Unsupported as error:
    print(str(error).rpartition(": ")[2])
"""


def test_the_client_needs_no_server(tmp_path: Path) -> None:
    installed = InstalledClient(tmp_path)
    with zipfile.ZipFile(installed.wheel) as opened:
        names = opened.namelist()
        [about] = [opened.read(name).decode() for name in names if name.endswith("/METADATA")]
    assert "anvil/client/py.typed" in names
    assert "anvil/__init__.py" not in names  # that would take the package from others of this name
    required = [line.split(">")[0] for line in Parser().parsestr(about).get_all("Requires-Dist", []) if ";" not in line]
    assert sorted(required) == ["grpcio", "protobuf"]
    assert installed.run(PROGRAM) == "Bucket('photos')\npip install 'anvil-store-client[personaldb]'\n"
