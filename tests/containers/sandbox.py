"""Namespaces in which container engines run without changing the machine.

A sandbox has its own network, mounts, processes and control groups, and sees the kernel's settings read-only. Run as a
module, this is its first process, which prepares it and then waits for the end of its standard input.
"""

from __future__ import annotations

import ctypes
import os
import resource
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

ROOT = Path(__file__).parents[2]
TOOLS = ROOT / ".cache" / "container-tools" / "bin"
IMAGE_STORE = ROOT / ".cache" / "containers" / "storage"
"""The images and their layers, which later runs reuse."""
COMMAND_SECONDS = 1800
_CGROUPS = Path("/sys/fs/cgroup")
_PRIVATE_DIRECTORIES = ("/var/lib", "/var/log", "/var/tmp", "/var/cache", "/etc/containers", "/etc/cni")
_CLONE_NEWNET = 0x40000000


def why_unavailable() -> str:
    if os.geteuid() != 0:
        return "The containers need root, for their namespaces."
    if not (_CGROUPS / "memory").is_dir():
        return "The sandbox supports only control groups of version 1."
    if not shutil.which("podman") or not TOOLS.is_dir():
        return "The container engines are not installed. Run `make container-tools`."
    return ""


def _hierarchies() -> Iterator[tuple[str, Path]]:
    """Yield the controller and the directory of each control group of this process."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controller, path = line.split(":", 2)
        yield controller, _CGROUPS / (controller.removeprefix("name=") or "unified") / path.lstrip("/")


class Sandbox:
    """Use it as a context manager. Leaving it ends all of its processes."""

    def __init__(self, directory: Path, *, is_online: bool = False) -> None:
        """With `is_online`, it shares the machine's network, so that a build can download packages."""
        self.directory = directory
        self._is_online = is_online
        self._groups = [parent / f"anvil-{os.getpid()}-{directory.name}" for _, parent in _hierarchies()]
        self.environment = {
            **os.environ,
            "PATH": f"{TOOLS}:{os.environ['PATH']}",
            "HOME": str(directory),
            "TMPDIR": "/var/tmp",
            "DOCKER_HOST": "unix:///run/podman.sock",
            "DISABLE_HC_SYSTEMD": "true",
        }

    def __enter__(self) -> Sandbox:
        self.directory.mkdir(parents=True, exist_ok=True)
        for group in self._groups:
            group.mkdir()
            for name in ("cpuset.cpus", "cpuset.mems"):
                if (group / name).exists():
                    (group / name).write_text((group.parent / name).read_text())
            if (group / "cpu.shares").exists():  # By default, all containers together would count as one process.
                (group / "cpu.shares").write_text("8192")
        network = [] if self._is_online else ["--net"]
        unshare = ["unshare", *network, "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--fork", "--kill-child"]
        first = ["catatonit", "--", sys.executable, __file__, str(self.directory), *network]
        self._outer = subprocess.Popen(
            self._in_groups([*unshare, "--mount-proc", *first]), stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        assert self._outer.stdout is not None and self._outer.stdout.readline(), "the sandbox has not started"
        self._pid = int(Path(f"/proc/{self._outer.pid}/task/{self._outer.pid}/children").read_text())
        return self

    def __exit__(self, *_: object) -> None:
        self._outer.communicate()  # The end of its input ends the first process, and with it all others.
        for group in self._groups:
            for path, _, _ in os.walk(group, topdown=False):
                os.rmdir(path)

    def path(self, inside: str) -> Path:
        """Return the path at which this process sees a file in one of the sandbox's private directories."""
        return self.directory / inside.lstrip("/")

    def command(self, *words: object, cwd: Path = ROOT) -> list[str]:
        namespaces = ["--net", "--mount", "--pid", "--uts", "--ipc", "--cgroup"]
        return self._in_groups(["nsenter", f"--target={self._pid}", *namespaces, f"--wdns={cwd}", *map(str, words)])

    def attempt(self, *words: object, text: str = "", cwd: Path = ROOT) -> subprocess.CompletedProcess[str]:
        """Run a command with `text` as its standard input."""
        return subprocess.run(
            self.command(*words, cwd=cwd),
            env=self.environment,
            input=text,
            capture_output=True,
            text=True,
            timeout=COMMAND_SECONDS,
            check=False,
        )

    def run(self, *words: object, text: str = "", cwd: Path = ROOT) -> str:
        """Run a command that must succeed, and return its output."""
        done = self.attempt(*words, text=text, cwd=cwd)
        assert done.returncode == 0, f"{words} has failed:\n{done.stdout[-3000:]}\n{done.stderr[-3000:]}"
        return done.stdout

    def start(self, *words: object) -> None:
        """Start a server, which logs to /var/log."""
        with self.path(f"/var/log/{Path(str(words[0])).name}.log").open("ab") as log:
            command = self.command("setsid", "--fork", *words)
            subprocess.run(command, env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, check=True)

    @contextmanager
    def network(self) -> Iterator[None]:
        """Move the calling thread, and the threads that it starts, into the sandbox's network."""
        setns = ctypes.CDLL(None).setns
        with open("/proc/thread-self/ns/net") as own, open(f"/proc/{self._pid}/ns/net") as inner:
            assert setns(inner.fileno(), _CLONE_NEWNET) == 0
            try:
                yield
            finally:
                assert setns(own.fileno(), _CLONE_NEWNET) == 0

    def _in_groups(self, command: list[str]) -> list[str]:
        joins = "".join(f"echo $$ > '{group}/cgroup.procs'; " for group in self._groups)
        return ["sh", "-ec", f'{joins}exec "$@"', "sh", *command]


def _mount(*arguments: object) -> None:
    subprocess.run(["mount", *map(str, arguments)], check=True)


def _isolate_kernel(*, has_own_network: bool) -> None:
    hierarchies = list(_hierarchies())
    subprocess.run(["umount", "--recursive", "--lazy", "/sys"], check=True)
    _mount("-t", "sysfs", "sysfs", "/sys")
    _mount("-o", "remount,bind,ro", "/sys")
    _mount("-t", "tmpfs", "tmpfs", _CGROUPS)
    for controller, path in hierarchies:
        path.mkdir()
        options = f"none,{controller}" if controller.startswith("name=") else controller
        _mount(*(["-t", "cgroup", "-o", options] if controller else ["-t", "cgroup2"]), "cgroup", path)
    for path in ["/proc/sys", *(["/proc/sys/net"] if has_own_network else [])]:
        _mount("--bind", path, path)
    _mount("-o", "remount,bind,ro", "/proc/sys")


def _configure_podman() -> None:
    limits = {"nofile": resource.RLIMIT_NOFILE, "nproc": resource.RLIMIT_NPROC}
    ulimits = [f"{name}={(most := resource.getrlimit(limit)[1])}:{most}" for name, limit in limits.items()]
    files = {
        "policy.json": '{"default": [{"type": "insecureAcceptAnything"}]}',
        "storage.conf": f'[storage]\ndriver = "overlay"\nrunroot = "/run/storage"\ngraphroot = "{IMAGE_STORE}"\n',
        "containers.conf": f"""
            [containers]
            log_driver = "k8s-file"
            default_ulimits = {ulimits}
            [network]
            network_backend = "netavark"
            [engine]
            cgroup_manager = "cgroupfs"
            events_logger = "file"
            pull_policy = "never"
            runtime = "runc"
            volume_path = "/var/lib/volumes"
        """,
    }
    for name, text in files.items():
        Path("/etc/containers", name).write_text(text)
    # Podman's list of containers is private. The option `static_dir` would not do, because its cleanup ignores it.
    (IMAGE_STORE / "libpod").mkdir(parents=True, exist_ok=True)
    _mount("-t", "tmpfs", "tmpfs", IMAGE_STORE / "libpod")


def _prepare(directory: Path, *, has_own_network: bool) -> None:
    subprocess.run(["hostname", "sandbox"], check=True)
    _isolate_kernel(has_own_network=has_own_network)
    if has_own_network:
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        for name, text in (("resolv.conf", "nameserver 127.0.0.1\n"), ("hosts", "127.0.0.1 localhost sandbox\n")):
            (directory / name).write_text(text)
            _mount("--bind", directory / name, f"/etc/{name}")
    for path in ("/run", "/dev/shm"):
        _mount("-t", "tmpfs", "tmpfs", path)
    for path in filter(os.path.isdir, _PRIVATE_DIRECTORIES):
        (private := directory / path.lstrip("/")).mkdir(parents=True, exist_ok=True)
        _mount("--bind", private, path)
    _configure_podman()
    _mount("--make-rshared", "/")


if __name__ == "__main__":
    _prepare(Path(sys.argv[1]), has_own_network="--net" in sys.argv)
    print("ready", flush=True)
    sys.stdin.read()
