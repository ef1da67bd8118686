"""Three machines in network namespaces, set up with the commands of the page "A production cluster"."""

from __future__ import annotations

import os
import pwd
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import psutil
import pytest

from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.database.status import ClusterDatabaseStatus, read_cluster_database_status
from anvil_durability.cluster.membership import Member, load_membership
from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.storage_layout import StorageLayout
from tests.support.cluster.member import API_PORT
from tests.support.cluster.network import Host, Network, why_not_isolated
from tests.support.crashes.crashable_drive import CrashableDrive
from tests.support.crashes.delayed_drive import DelayedDrive
from tests.support.manual.blocks import shell_block
from tests.support.node_process import READY_SECONDS, STOP_SECONDS, Software, compile_once, read_credentials
from tests.support.process_tree import signal_all
from tests.support.s3_node import App
from tests.support.tls import Authority
from tests.support.waiting import wait_until

_TOKEN = re.compile(r"anvil1-[\w-]+(?=\s)")


class ClusterMachine:
    """A machine with four stores. The page's paths /mnt and /etc are moved below `root`."""

    def __init__(self, host: Host, root: Path, drive: CrashableDrive | None) -> None:
        assert host.namespace is not None
        self.host, self.root, self.drive = host, root, drive
        self.stores = [root / "mnt" / f"disk{number}" for number in range(1, 5)]
        self.log = root / "node.log"
        self.delayed_drive = drive if isinstance(drive, DelayedDrive) else None
        self._namespace = host.namespace
        self._process: subprocess.Popen[bytes] | None = None
        self._start_command = ""
        self._wrapper: list[str] = []
        self._environment = {
            "PATH": f"{root}/bin:{Path(sys.executable).parent}:{os.environ['PATH']}",
            "HOME": str(root),
            "TMPDIR": tempfile.gettempdir(),  # Tests look for the database's socket there.
            "LANG": "C.UTF-8",
            "WORKERS": "1",
            "DELETE_GRACE_SECONDS": "1",  # A shard that is deleted wrongly must be gone before the test reads it.
        }
        compile_once(self._environment)
        self.empty_drives()

    @property
    def layout(self) -> StorageLayout:
        return find_layout(self.stores)

    def install(self, software: Software) -> None:
        """Use this version for all later commands."""
        command = self.root / "bin" / "anvil"
        command.parent.mkdir(exist_ok=True)
        command.write_text(f'#!/bin/sh\nexec {shlex.join(software.command())} "$@"\n')
        command.chmod(0o755)

    def configure(self, options: Mapping[str, str]) -> None:
        """Set options for all later commands."""
        self._environment |= options

    def use_account(self, account: pwd.struct_passwd, hosts_file: Path) -> None:
        """Run all later commands under the account, in a mount namespace in which `hosts_file` is /etc/hosts."""
        bytecode = self.root.parent / "bytecode"
        bytecode.mkdir(exist_ok=True)
        for path in (bytecode, self.root, *self.root.rglob("*")):
            os.chown(path, account.pw_uid, account.pw_gid)
        self._environment["PYTHONPYCACHEPREFIX"] = str(bytecode)
        self._wrapper = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(hosts_file)]
        self._wrapper += ["setpriv", f"--reuid={account.pw_uid}", f"--regid={account.pw_gid}", "--clear-groups"]

    def _shell(self, command: str) -> list[str]:
        return [*self._wrapper, "bash", "-c", re.sub(r"(?<=[ =])(?=/mnt/|/etc/)", str(self.root), command)]

    def start(self, command: str = "") -> None:
        """Start the node. Without `command`, repeat the previous one, as a service manager does at boot."""
        self._start_command = command or self._start_command
        with self.host.entered(), self.log.open("ab") as log:
            self._process = subprocess.Popen(
                self._shell(f"exec {self._start_command}"),
                cwd=self.root,
                env=self._environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def run(self, command: str, *, check: bool = True) -> subprocess.CompletedProcess[str]:
        with self.host.entered():
            done = subprocess.run(
                self._shell(command),
                cwd=self.root,
                env=self._environment,
                capture_output=True,
                text=True,
                check=False,
                timeout=READY_SECONDS,
            )
        assert not check or done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
        return done

    def anvil(self, arguments: str, *, check: bool = True) -> subprocess.CompletedProcess[str]:
        return self.run(f"STORAGE_PATH=/mnt/disk{{1...4}} anvil {arguments}", check=check)

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    @property
    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def require_running(self) -> None:
        assert self.is_running, f"{self.host.name} has exited:\n{self.log.read_text()[-4000:]}"

    @property
    def member(self) -> Member:
        record = load_membership(self.layout)
        assert record is not None
        return record.node

    @property
    def database_status(self) -> ClusterDatabaseStatus:
        self.require_running()
        return read_cluster_database_status(self.layout) or ClusterDatabaseStatus(None, ())

    def processes(self) -> list[psutil.Process]:
        found = []
        for pid in self._namespace.processes():
            with suppress(psutil.NoSuchProcess):
                found.append(psutil.Process(pid))
        return found

    def send_signal(self, number: signal.Signals) -> None:
        """Signal every process of the machine, including those that are forked meanwhile."""
        signalled: set[int] = set()
        while pids := set(self._namespace.processes()) - signalled:
            signal_all(pids, number)
            signalled |= pids

    def stop(self) -> None:
        assert self._process is not None
        self._process.terminate()
        assert self._process.wait(STOP_SECONDS) == 0

    def kill(self) -> None:
        self.send_signal(signal.SIGSTOP)  # No process may react to the death of another.
        pids = self._namespace.processes()
        self.send_signal(signal.SIGKILL)
        if self._process is not None:
            self._process.wait()
        wait_until(lambda: not any(Path(f"/proc/{pid}").exists() for pid in pids), f"{self.host.name} is dead")

    def empty_drives(self) -> None:
        for store in self.stores:
            if store.exists():
                shutil.rmtree(store)
            store.mkdir(parents=True)


class ProductionCluster:
    def __init__(self, network: Network, machines: list[ClusterMachine], authority: Authority) -> None:
        self.network, self.machines, self.authority = network, machines, authority
        self.credentials: dict[str, str] = {}

    def set_up(self) -> None:
        first, *others = self.machines
        for machine in self.machines:
            self.authority.issue(machine.root / "etc/anvil/tls", machine.host.address)
        # Patroni's account cannot write the bytecode cache, and would compile these modules at every start.
        first.run("python -c 'import patroni.api, patroni.config, patroni.dcs.etcd3, patroni.ha'")
        first.start(shell_block("deploy/cluster.md", "cluster init"))

        def tokens() -> list[str]:
            first.require_running()
            return _TOKEN.findall(first.log.read_text())

        wait_until(lambda: len(tokens()) == 2, "init prints two tokens", READY_SECONDS, 0.2)
        for machine, token in zip(others, tokens(), strict=True):
            self.join(machine, token)
        self.wait_until_complete()
        status = others[0].run(shell_block("deploy/cluster.md", "cluster status"), check=False)
        assert "The database tolerates the failure of 1 node." in status.stdout, status
        self.credentials = read_credentials(first.layout.root / "credentials.env")

    def join(self, machine: ClusterMachine, token: str) -> None:
        machine.start(shell_block("deploy/cluster.md", "cluster join", {"TOKEN": token}))

    def app(self, machine: ClusterMachine, timeout_seconds: float = 60.0) -> App:
        keys = (self.credentials.get(name, "") for name in ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"))
        url = f"https://{machine.host.address}:{API_PORT}"
        return App(url, "us-east-1", *keys, timeout_seconds=timeout_seconds, tls=self.authority.client_context())

    def others(self, machine: ClusterMachine) -> list[ClusterMachine]:
        return [other for other in self.machines if other is not machine]

    @property
    def primary(self) -> ClusterMachine:
        name = wait_until(lambda: self.machines[0].database_status.primary, "there is a primary")
        return next(machine for machine in self.machines if machine.member.name == name)

    def is_ready(self, machine: ClusterMachine) -> bool:
        machine.require_running()
        try:
            return self.app(machine, 10).raw_signed("GET", "/ready", {"Host": machine.host.address}, b"").status == 200
        except OSError:
            return False

    def wait_until_complete(self) -> None:
        """Wait until all nodes are ready, agree on the primary, and report that the database tolerates a failure."""

        def is_complete() -> bool:
            statuses = [machine.database_status for machine in self.machines]
            if any(
                not each.tolerated_failures or each.problems or each.primary != statuses[0].primary for each in statuses
            ):
                return False
            return all(map(self.is_ready, self.machines))

        wait_until(is_complete, "the cluster is complete", READY_SECONDS, 0.5)


@contextmanager
def production_cluster(
    directory: Path,
    *,
    crashable: bool = False,
    delayable: bool = False,
    software: Software | None = None,
    options: Mapping[str, str] | None = None,
) -> Iterator[ProductionCluster]:
    """Yield a complete cluster, with the calling thread on its network.

    With `crashable`, the stores of each machine are on a file system that can lose its unflushed writes. With
    `delayable`, its `delayed_drive` is that file system, or else a separate one for the store that has the database.
    """
    if reason := why_not_isolated() or " ".join(missing_programs()):
        pytest.skip(reason)
    directory.chmod(0o755)
    with ExitStack() as stack:
        network, machines = Network(), []
        stack.callback(network.close)
        for name in ("node1", "node2", "node3"):
            (directory / name).mkdir()
            drive = (DelayedDrive if delayable else CrashableDrive)(directory / name, "mnt") if crashable else None
            if drive is not None:
                stack.callback(drive.remove)
            machines.append(ClusterMachine(network.host(name), directory / name, drive))
            network.count_name_queries(machines[-1].host)
            if delayable and not crashable:
                (store := machines[-1].stores[0]).rmdir()
                machines[-1].delayed_drive = delayed = DelayedDrive(store.parent, store.name)
                stack.callback(delayed.remove)
            machines[-1].configure(options or {})
            if software is not None:
                machines[-1].install(software)
            stack.callback(_keep_logs, machines[-1])
            stack.callback(machines[-1].kill)
        stack.enter_context(network.host("clients").entered())
        cluster = ProductionCluster(network, machines, Authority(directory))
        cluster.set_up()
        yield cluster


def _keep_logs(machine: ClusterMachine) -> None:
    for log in machine.layout.root.glob("postgres/*.log"):
        shutil.copy(log, machine.root)
