"""A node for drive failure tests. It keeps its ports across restarts, even if its primary store changes."""

from __future__ import annotations

import shutil
import subprocess
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from anvil_durability.databases.mirrors.status import DatabaseStatus, read_database_status
from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, running_socket_dir, socket_url
from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.storage_layout import StorageLayout
from tests.integration.node.conftest import Node
from tests.support.node_process import PRESENT, Software, is_alive, read_credentials
from tests.support.ports import free_ports
from tests.support.postgres import Databases
from tests.support.process_tree import family_of
from tests.support.s3_node import App
from tests.support.waiting import wait_until


class DriveNode:
    def __init__(self, directory: Path, stores: int, options: Mapping[str, str] | None = None) -> None:
        self.paths = [directory / f"d{number}" for number in range(1, stores + 1)]
        api, admin = free_ports(2)
        self.url, self.admin_url = f"http://127.0.0.1:{api}", f"http://127.0.0.1:{admin}"
        self.credentials: dict[str, str] = {}
        self._options = {
            "WORKERS": "1",
            "API_LISTEN_ADDR": f"127.0.0.1:{api}",
            "ADMIN_LISTEN_ADDR": f"127.0.0.1:{admin}",
            **(options or {}),
        }
        self._life: Node | None = None

    @property
    def life(self) -> Node:
        assert self._life is not None
        return self._life

    @property
    def app(self) -> App:
        given = self.credentials
        return App(self.url, given["AWS_REGION"], given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"])

    @property
    def primary(self) -> Path:
        return find_layout(self.paths).root

    @property
    def databases(self) -> Databases:
        """The URLs of the running embedded databases."""
        socket_dir = running_socket_dir(self.primary / "postgres")
        assert socket_dir is not None
        return Databases(socket_url(socket_dir, GLOBAL_DATABASE), socket_url(socket_dir, REGIONAL_DATABASE))

    def status(self) -> DatabaseStatus | None:
        return read_database_status(StorageLayout(self.primary))

    def mirrors(self) -> list[Path]:
        """Return the stores with a current mirror."""
        status = self.status()
        return [Path(mirror.path) for mirror in status.mirrors if mirror.state == "current"] if status else []

    def launch(
        self, *flags: str, paths: Sequence[Path] | None = None, software: Software = PRESENT, **options: str
    ) -> Node:
        """Start the node without waiting for it."""
        environ = {**self._options, "STORAGE_PATH": ",".join(map(str, paths or self.paths)), **options}
        # The template of a first start has the default version of PostgreSQL.
        from_nothing = self._life is not None or "EMBEDDED_DATABASE_BINARIES" in environ
        self._life = Node(self.paths[0], environ, *flags, from_nothing=from_nothing, software=software)
        return self._life

    def start(
        self, *flags: str, paths: Sequence[Path] | None = None, software: Software = PRESENT, **options: str
    ) -> None:
        self.launch(*flags, paths=paths, software=software, **options)
        self.wait_ready()
        if not self.credentials and (self.paths[0] / "credentials.env").exists():
            self.credentials = read_credentials(self.paths[0] / "credentials.env")

    def refusal(self, *flags: str, paths: Sequence[Path] | None = None, **options: str) -> str:
        """Start the node, which must exit with status 1, and return its message."""
        life = self.launch(*flags, paths=paths, **options)
        wait_until(lambda: life.process.poll() is not None or self.is_ready(), "the node exits or serves")
        assert life.process.poll() == 1, life.log_text()
        return [line for line in life.log.read_text().splitlines() if line.startswith("anvil: ")][-1]

    def is_ready(self) -> bool:
        try:
            return self.life.get("/ready", url=self.url, timeout=2)[0] == 200
        except OSError:
            return False

    def wait_ready(self, without: Sequence[Path] = ()) -> None:
        """Wait until the node serves from a primary store that is not among `without`."""

        def serves() -> bool:
            assert self.life.process.poll() is None, self.life.log_text()
            return (not without or self.primary not in without) and self.is_ready()

        wait_until(serves, "the node is ready", pause_seconds=0.1)

    def wait_mirrored(self, count: int, without: Sequence[Path] = ()) -> list[Path]:
        """Wait until there are exactly `count` mirrors, all current and none on `without`, and return their stores."""

        def mirrored() -> bool:
            assert self.life.process.poll() is None, self.life.log_text()
            status, mirrors = self.status(), self.mirrors()
            return status is not None and len(status.mirrors) == len(set(mirrors) - set(without)) == count

        wait_until(mirrored, f"the database has {count} mirrors", pause_seconds=0.1)
        return self.mirrors()

    def logged(self, message: str) -> list[dict[str, str]]:
        return [line for line in self.life.log_lines() if line["message"] == message]

    def command(self, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return self.life.command(*arguments, check=check)

    def stop(self) -> None:
        assert self.life.stop() == 0, self.life.log_text()

    def kill(self) -> None:
        """Kill all processes of the node at once, so that none of them ends in order."""
        if self._life is None:
            return
        family = family_of(self._life.process.pid)
        # Otherwise, the database could begin its shutdown when it sees its parent die.
        subprocess.run(["kill", "-STOP", *map(str, family)], check=False, capture_output=True)
        subprocess.run(["kill", "-KILL", *map(str, family)], check=False, capture_output=True)
        self._life.process.wait()
        wait_until(lambda: not any(map(is_alive, family)), "all processes have ended")
        (StorageLayout(self.primary).database_status).unlink(missing_ok=True)

    def replace_drive(self, path: Path) -> None:
        path.mkdir(mode=0o700)
        self.command("admin", "stores", "replace", "--path", str(path))

    def console_login_works(self) -> bool:
        """Sign in to the console as a browser would."""
        cookies = urllib.request.HTTPCookieProcessor()
        browser, url = urllib.request.build_opener(cookies), f"{self.admin_url}/admin/login/?next=/admin/"
        browser.open(url, timeout=60).close()
        form = {
            "username": self.credentials["ANVIL_ADMIN_USER"],
            "password": self.credentials["ANVIL_ADMIN_PASSWORD"],
            "csrfmiddlewaretoken": next(cookie.value for cookie in cookies.cookiejar if "csrf" in cookie.name),
        }
        with browser.open(url, urllib.parse.urlencode(form).encode(), timeout=60) as reply:
            return reply.url == f"{self.admin_url}/admin/"


@contextmanager
def drive_node(directory: Path, stores: int, options: Mapping[str, str] | None = None) -> Iterator[DriveNode]:
    """Yield a node that is not started yet, and kill it at the end."""
    node = DriveNode(directory, stores, options)
    try:
        yield node
    finally:
        node.kill()


def destroy(*paths: Path) -> None:
    """Delete stores file by file, also while a node still creates files in them."""

    def is_gone(path: Path) -> bool:
        shutil.rmtree(path, ignore_errors=True)
        return not path.exists()

    for path in paths:
        wait_until(lambda path=path: is_gone(path), f"{path} is deleted")


def flip_byte(path: Path, offset: int) -> None:
    with path.open("r+b") as file:
        file.seek(offset)
        [byte] = file.read(1)
        file.seek(offset)
        file.write(bytes([byte ^ 0x10]))
