"""Installed from a wheel or a git URL a node serves with its whole console, also beside packages of the same names."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from http.cookiejar import CookieJar
from pathlib import Path

import pytest

from anvil_site import __version__
from tests.integration.installed.conftest import Installed
from tests.support.git_repository import git
from tests.support.node_process import compile_once, give_database, read_credentials
from tests.support.ports import free_ports
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = pytest.mark.long

OF_OTHERS = ("anvil", "control", "dataplane", "gossip")
LINK = re.compile(r'\s(?:href|src|action)="([^"#]+)')
NOT_OPENED = re.compile(r"logout|/zip/|/jsi18n/|\?|/api/v1/docs/")
"""Pages that end the session or accept only POST, and the same lists sorted and filtered in other ways."""
ROW = re.compile(r"/[^/]*[0-9][^/]*/(?=[a-z_-]+/$)")


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_an_installed_node_serves(sources: Path, tmp_path: Path) -> None:
    installed = Installed(tmp_path / "of-wheel", str(_wheel(sources, tmp_path / "wheels")))
    commit = git(sources, "rev-parse", "HEAD")
    assert installed.run("-m", "anvil_store", "--version") == f"anvil {__version__} (commit {commit})\n"
    for name in OF_OTHERS:
        (installed.packages / name).mkdir()
        (installed.packages / name / "__init__.py").write_text("OWNER = 'another'\n")
    with _serving(installed) as credentials:
        _put_and_get(credentials, 300_000)
        console = Console(credentials)
        assert len(console.open_all()) > 40
    assert installed.run("-c", "import control, dataplane, gossip; print(control.OWNER)") == "another\n"


def test_installing_from_git_gives_the_files_of_the_wheel(sources: Path, tmp_path: Path) -> None:
    from_wheel = Installed(tmp_path / "of-wheel", str(_wheel(sources, tmp_path / "wheels")))
    assert Installed(tmp_path / "of-git", f"git+file://{sources}").files() == from_wheel.files()


def test_a_node_installed_without_a_compiler_serves(
    sources: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Slower, which the node says when it starts."""
    shutil.rmtree(sources / "build", ignore_errors=True)
    with monkeypatch.context() as changed:
        changed.delenv("CC", raising=False)
        changed.setenv("PATH", str(tmp_path / "without-programs"))
        installed = Installed(tmp_path / "installed", str(_wheel(sources, tmp_path / "wheels")))
    shutil.rmtree(sources / "build", ignore_errors=True)
    assert not any(name.endswith(".so") for name in installed.files())
    with _serving(installed) as credentials:
        _put_and_get(credentials, 1 << 10, 16 << 20)
    said = (installed.folder / "log").read_text()
    assert "without native code, slower: it was not built when Anvil was installed, which takes a C compiler" in said


def _wheel(sources: Path, folder: Path) -> Path:
    command = ["-m", "pip", "wheel", "--quiet", "--disable-pip-version-check", "--no-deps", "--no-build-isolation"]
    subprocess.run([sys.executable, *command, "--wheel-dir", str(folder), str(sources)], check=True)
    [wheel] = folder.iterdir()
    assert wheel.name.startswith("anvil_store-")
    return wheel


@contextmanager
def _serving(installed: Installed) -> Iterator[Mapping[str, str]]:
    """`anvil serve` in the empty folder with two stores; the credentials that it made."""
    storage = installed.folder / "anvil-data"
    give_database(storage)
    api, admin = free_ports(2)
    environment = {
        "PATH": os.defpath,
        "STORAGE_PATH": f"{storage},{installed.folder / 'second'}",
        "API_LISTEN_ADDR": f"127.0.0.1:{api}",
        "ADMIN_LISTEN_ADDR": f"127.0.0.1:{admin}",
        "WORKERS": "1",
    }
    compile_once(environment)
    with (installed.folder / "log").open("wb") as log:
        node = subprocess.Popen(
            [str(installed.python.with_name("anvil")), "serve"],
            cwd=installed.folder,
            env=environment,
            stdout=log,
            stderr=log,
        )
    try:
        wait_until(lambda: node.poll() is not None or _answers(f"http://127.0.0.1:{api}/ready"), "ready")
        assert node.poll() is None, (installed.folder / "log").read_text()[-4000:]
        yield read_credentials(storage / "credentials.env")
    finally:
        node.terminate()
        node.wait(60)


def _answers(url: str) -> bool:
    try:
        with urllib.request.urlopen(url, timeout=5):
            return True
    except OSError:
        return False


def _put_and_get(credentials: Mapping[str, str], *sizes: int) -> None:
    s3 = App(
        credentials["AWS_ENDPOINT_URL"],
        credentials["AWS_REGION"],
        credentials["AWS_ACCESS_KEY_ID"],
        credentials["AWS_SECRET_ACCESS_KEY"],
    ).s3()
    s3.create_bucket(Bucket="photos")
    for size in sizes:
        body = os.urandom(size)
        s3.put_object(Bucket="photos", Key="a/b", Body=body)
        assert s3.get_object(Bucket="photos", Key="a/b")["Body"].read() == body


class Console:
    """A browser that signed in."""

    def __init__(self, credentials: Mapping[str, str]) -> None:
        self._start = credentials["ANVIL_ADMIN_URL"]
        self._opener = urllib.request.build_opener(urllib.request.HTTPCookieProcessor(CookieJar()))
        login = urllib.parse.urljoin(self._start, "login/")
        token = re.search(r'name="csrfmiddlewaretoken" value="([^"]+)"', self._open(login))
        assert token is not None
        form = {
            "username": credentials["ANVIL_ADMIN_USER"],
            "password": credentials["ANVIL_ADMIN_PASSWORD"],
            "csrfmiddlewaretoken": token[1],
            "next": "/admin/",
        }
        request = urllib.request.Request(login, urllib.parse.urlencode(form).encode(), {"Referer": login})
        assert "logout" in self._open(request)

    def open_all(self) -> set[str]:
        """Every page and file that links lead to from the first one, of rows one of each kind. Each answers 200."""
        waiting, opened, known = [self._start], set(), {self._start}
        while waiting:
            url = waiting.pop()
            opened.add(url)
            for link in LINK.findall(self._open(url)) if "/static/" not in url else ():
                found = urllib.parse.urljoin(url, link)
                kind = ROW.sub("/ROW/", found)
                if found.startswith(self._start.removesuffix("admin/")) and not NOT_OPENED.search(found):
                    waiting += [] if kind in known else [found]
                    known.add(kind)
        return opened

    def _open(self, request: str | urllib.request.Request) -> str:
        try:
            with self._opener.open(request, timeout=60) as reply:
                return reply.read().decode(errors="replace")
        except urllib.error.HTTPError as error:
            raise AssertionError(f"{error.url}: {error.code}") from error
