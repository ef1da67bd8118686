"""One node on six or seven drives that can lose power. Its background jobs run only when a step enables them."""

from __future__ import annotations

import random
import signal
import subprocess
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import requests

from anvil_durability.node_state.primary_store import find_layout
from dataplane.runtime.failpoints import ENVIRONMENT_NAME, FAILPOINTS
from tests.model.deployment import COMMAND_SECONDS, WAIT_SECONDS, Deployment
from tests.model.reference import require
from tests.support.cluster.member import clock_options
from tests.support.crashes.drive_node import destroy
from tests.support.crashes.volatile_drive import VolatileDrive
from tests.support.node_process import (
    PRESENT,
    STOP_SECONDS,
    Software,
    give_database,
    is_alive,
    node_environment,
    read_credentials,
)
from tests.support.ports import free_ports
from tests.support.process_tree import freeze_family, signal_all, writes_database_in
from tests.support.s3_node import App
from tests.support.waiting import wait_until

DRIVES = 6
PARITY = 2
_IDLE_JOBS = {"PACK_AFTER_SECONDS": "86400", "METADATA_SNAPSHOT_INTERVAL_SECONDS": "86400"}
_PYTHON_POINTS = ("shards.opened", "shards.appended", "shards.synced", "shards.renamed", "shards.published")
"""Arming one of these disables the native code that writes small shards, so they are armed only on demand."""


class Crashed(Exception):
    """The node has reached the fail point of a trap, and is dead."""


class SingleNode(Deployment):
    is_concurrent = False

    def __init__(self, directory: Path, file_system: str, software: Software, stack: ExitStack) -> None:
        super().__init__()
        self.software = software
        self.clock_offset = 0
        """The seconds by which the clock of the node and its database is ahead, from the next start on."""
        self.drives: list[VolatileDrive] = []
        for number in range(1, DRIVES + 2):
            self.drives.append(VolatileDrive(directory, f"drive{number}", file_system))
            stack.callback(self.drives[-1].remove)
        self.in_use = self.drives[:DRIVES]
        self.state_home = directory / "state"
        """Where the node remembers its mount points."""
        self._log, self._traps = directory / "node.log", directory / "traps"
        self._traps.mkdir()
        self._port, self._admin_port = free_ports(2)
        self._process: subprocess.Popen[bytes] | None = None
        self._jobs: Mapping[str, str] = {}
        self._has_crashed = threading.Event()
        stack.callback(self.kill)

    @property
    def apps(self) -> list[App]:
        keys = (self.credentials.get(name, "") for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"))
        return [App(f"http://127.0.0.1:{self._port}", "us-east-1", *keys, timeout_seconds=120)]

    @property
    def stores(self) -> list[Path]:
        return [drive.path / "store" for drive in self.in_use]

    @property
    def primary_store(self) -> Path:
        """The store that holds the database."""
        return find_layout(self.stores).root

    def set_up(self) -> None:
        self.start_anew()
        self.credentials = read_credentials(self.stores[0] / "credentials.env")

    def start(self, jobs: Mapping[str, str] | None = None) -> None:
        self._launch(jobs)
        self.wait_until_ready()

    def try_to_start(self) -> bool:
        """Start a node that may refuse its drives, and return whether it serves."""
        process = self._launch(None)
        wait_until(
            lambda: process.poll() is not None or self._is_ready(), "the node serves or exits", WAIT_SECONDS, 0.2
        )
        return process.poll() is None

    def _launch(self, jobs: Mapping[str, str] | None) -> subprocess.Popen[bytes]:
        self._jobs = jobs or {}
        environment = self._environment(self.options) | self._failpoints() | self._jobs
        environment |= clock_options(f"+{self.clock_offset}s") if self.clock_offset else {}
        with self._log.open("ab") as log:
            command = [*self._clock_wrapper(), *self.software.command("anvil_serve")]
            self._process = subprocess.Popen(
                command, cwd="/", env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        return self._process

    def wait_until_ready(self) -> None:
        self.wait(self._is_ready, "the node is ready", 0.2)

    def _is_ready(self) -> bool:
        try:
            return requests.get(f"{self.apps[0].url}/ready", timeout=5).ok
        except requests.RequestException:
            return False

    def terminate(self) -> int:
        """Ask the node to stop unless it has exited, and return its status."""
        assert self._process is not None
        self._process.terminate()
        return self._process.wait(STOP_SECONDS)

    def stop(self) -> None:
        status = self.terminate()
        if self._has_crashed.is_set():
            raise Crashed
        require(status == 0, f"The node stopped with the status {status}.")

    def restart(self, jobs: Mapping[str, str] | None = None) -> None:
        self.stop()
        self.start(jobs)

    def enable(self, jobs: Mapping[str, str]) -> None:
        if not jobs.items() <= self._jobs.items():
            self.restart(jobs)

    def disable_jobs(self) -> None:
        if self._jobs:
            self.restart()

    def boot(self) -> None:
        self.start()

    def require_running(self) -> None:
        assert self._process is not None
        has_exited = self._process.poll() is not None
        if self._has_crashed.is_set():
            raise Crashed
        require(not has_exited, has_exited and f"The node has exited:\n{self._log.read_text()[-3000:]}")

    def start_anew(self, *, from_nothing: bool = False) -> None:
        self.kill()
        self.erase(*self.stores)
        if not from_nothing:
            give_database(self.stores[0], self.software)
            self.in_use[0].sync()
        self.start()

    def lose_drives(self, chance: random.Random) -> int:
        lost = chance.sample(self.stores, chance.randint(1, PARITY))
        self.destroy_stores(lost)
        return len(lost)

    def erase(self, *paths: Path) -> None:
        """Delete directories durably, so that no later power loss brings them back."""
        destroy(*paths)
        for drive in self.drives:
            if any(path.is_relative_to(drive.path) for path in paths):
                drive.sync()

    def destroy_stores(self, stores: list[Path]) -> None:
        """Delete the stores at once, with the database processes that could still write to their deleted files."""
        family = self._freeze()
        doomed = [pid for pid in family if writes_database_in(pid, stores)]
        self.erase(*stores)
        signal_all(doomed, signal.SIGKILL)
        signal_all(family, signal.SIGCONT)

    def replace_drives(self) -> None:
        self.wait(lambda: self.command("admin", "stores", "list", status=None).status == 0, "the database answers", 1)
        self.wait_until_ready()
        for store in self.stores:
            if not (store / "store.json").exists():
                store.mkdir(mode=0o700, exist_ok=True)
                self.command("admin", "stores", "replace", "--path", store)

    def kill(self, chance: random.Random | None = None) -> None:
        self._end(self._freeze())

    def kill_all(self, chance: random.Random) -> list[Path]:
        self.kill()
        return chance.sample(self.stores, len(self.stores))

    def cut_power(self, chance: random.Random) -> None:
        family = self._freeze()
        for drive in self.drives:
            drive.cut(flushes=chance.choice((None, None, 0, 1, 2)))
        self._end(family)
        for drive in self.drives:
            drive.unmount()
            drive.mount()

    @contextmanager
    def trap(self, point: str, chance: random.Random | None) -> Iterator[threading.Event]:
        """Kill the node when it reaches the fail point, or cut its power if `chance` is given.

        That sets the event, and ends the block at its next request or wait.
        """
        if point in _PYTHON_POINTS:
            self.enable(self._failpoints(point))
        file, is_over, sprung = self._traps / point, threading.Event(), threading.Event()

        def watch() -> None:
            while file.exists() and not is_over.wait(0.005):
                pass
            try:
                file.unlink()
            except FileNotFoundError:  # A process has taken the file, and stops itself.
                self._has_crashed.set()
                self.cut_power(chance) if chance else self.kill()
                sprung.set()

        file.touch()
        watcher = threading.Thread(target=watch)
        watcher.start()
        try:
            yield sprung
        except Crashed, AssertionError, OSError:
            if not self._has_crashed.is_set():
                raise
        finally:
            is_over.set()
            watcher.join()
            self._has_crashed.clear()

    def _clock_wrapper(self) -> list[str]:
        """PostgreSQL does not inherit the node's variables, so it finds libfaketime in a private overlay of /etc."""
        if not self.clock_offset:
            return []
        overlay, offset = self._log.with_name("etc"), f"+{self.clock_offset}s"
        overlay.mkdir(exist_ok=True)
        (overlay / "faketimerc").write_text(offset)
        (overlay / "ld.so.preload").write_text(clock_options(offset)["LD_PRELOAD"])
        script = 'mount -t overlay overlay -o "lowerdir=$0:/etc" /etc && exec "$@"'
        return ["unshare", "--mount", "--propagation", "private", "sh", "-c", script, str(overlay)]

    def _failpoints(self, *more: str) -> dict[str, str]:
        """Return the option that arms the fail points. Each does nothing until its file in `traps` exists."""
        points = [*(point for point in FAILPOINTS if point not in _PYTHON_POINTS), *more]
        armed = ";".join(f"{point}=stop:{self._traps / point}" for point in points)
        return {ENVIRONMENT_NAME: armed} if self.software == PRESENT else {}

    def _freeze(self) -> set[int]:
        return freeze_family(self._process.pid) if self._process and self._process.poll() is None else set()

    def _end(self, family: set[int]) -> None:
        signal_all(family, signal.SIGKILL)
        if self._process is not None:
            self._process.wait()
        wait_until(lambda: not any(map(is_alive, family)), "all processes of the node have ended")

    def _environment(self, options: Mapping[str, str]) -> dict[str, str]:
        return {
            **node_environment(self.software),
            "STORAGE_PATH": ",".join(map(str, self.stores)),
            "API_LISTEN_ADDR": f"127.0.0.1:{self._port}",
            "ADMIN_LISTEN_ADDR": f"127.0.0.1:{self._admin_port}",
            "XDG_STATE_HOME": str(self.state_home),
            **_IDLE_JOBS,
            **options,
        }

    def _execute(self, arguments: list[str], options: Mapping[str, str]) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self.software.command(*arguments),
            cwd="/",
            env=self._environment(options),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
            timeout=COMMAND_SECONDS,
        )

    def _request(self, method: str, path: str, **arguments: Any) -> requests.Response:
        return requests.request(method, f"http://127.0.0.1:{self._admin_port}/api/v1/{path}", timeout=120, **arguments)
