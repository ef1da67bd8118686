"""The images and the Compose files in real containers."""

from __future__ import annotations

import json
import re
import shutil
import statistics
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import grpc
import pytest

from anvil_site import __version__
from tests.containers import images
from tests.containers.client import BUCKET, Client
from tests.containers.sandbox import ROOT, Sandbox
from tests.support.manual.blocks import shell_block
from tests.support.programs.minio_volumes import (
    KMS_KEY,
    ROOT_KEY,
    Volume,
    add_identities,
    add_objects,
    answers,
    file_states,
)
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(1800)
KEYS = ("root-user", "root-password")
ROOT_USER = (f"--env=ROOT_USER={KEYS[0]}", f"--env=ROOT_PASSWORD={KEYS[1]}")
MINIO_USER = (f"--env=MINIO_ROOT_USER={KEYS[0]}", f"--env=MINIO_ROOT_PASSWORD={KEYS[1]}")
_CPU_IN_TURNS = """
    TIMEFORMAT='%U %S'
    for _ in 1 2 3 4 5 6 7 8 9; do time anvil healthcheck >/dev/null; time python -c pass; done 2>&1
"""
_DETECT_ENCODING = (
    'import chardet; print(chardet.detect(("Это обычный текст на русском языке. " * 9).encode("koi8-r"))["encoding"])'
)


class Container:
    def __init__(self, sandbox: Sandbox, *arguments: str) -> None:
        self._sandbox = sandbox
        self.id = sandbox.run("podman", "run", "--detach", *arguments).strip()

    def inspect(self, field: str) -> str:
        return self._sandbox.run("podman", "inspect", f"--format={{{{{field}}}}}", self.id).strip()

    def execute(self, script: str) -> subprocess.CompletedProcess[str]:
        return self._sandbox.attempt("podman", "exec", self.id, "sh", "-ec", script)

    def output(self, script: str) -> str:
        return self._sandbox.run("podman", "exec", self.id, "sh", "-ec", script)

    def log(self) -> str:
        done = self._sandbox.attempt("podman", "logs", self.id)
        return done.stdout + done.stderr

    def client(self, port: int = 50051) -> Client:
        return Client(self._sandbox, f"http://{self.inspect('.NetworkSettings.IPAddress')}:{port}", *KEYS)

    def is_healthy(self) -> bool:
        assert self.inspect(".State.Running") == "true", self.log()
        return self._sandbox.attempt("podman", "healthcheck", "run", self.id).returncode == 0

    def require_cheap_health_check(self) -> None:
        """Compare it with the start of Python, because a busy machine doubles the CPU time of both."""
        times = [sum(map(float, line.split())) for line in self.output(_CPU_IN_TURNS).splitlines()]
        check, start = statistics.median(times[::2]), statistics.median(times[1::2])
        print(f"The health check takes {check * 1000:.0f} ms of CPU time, and Python alone {start * 1000:.0f} ms.")
        assert check <= 4 * start


@contextmanager
def running(sandbox: Sandbox, *arguments: str) -> Iterator[Container]:
    """Yield a healthy container, and require that it stops in order."""
    container = Container(sandbox, *arguments)
    try:
        wait_until(container.is_healthy, "the container is healthy", 300, 2)
        yield container
        sandbox.run("podman", "stop", "--time=60", container.id)
        assert container.inspect(".State.ExitCode") == "0", container.log()
        assert "without native code" not in container.log()
    finally:
        sandbox.run("podman", "rm", "--force", "--time=0", container.id)


def test_the_default_image_with_any_account_and_no_privileges(sandbox: Sandbox) -> None:
    confined = ("--user=1000:1000", "--cap-drop=ALL", "--volume=named:/data", *ROOT_USER)
    with running(sandbox, *confined, "anvil") as container:
        assert container.output("anvil --version").startswith(f"anvil {__version__} (commit ")
        container.output("anvil smoke")
        container.require_cheap_health_check()
        assert container.output("find /data -mindepth 1 -maxdepth 1 -type f -perm /044 -name '*.env'") == ""
        client = container.client()
        client.fill(8)
    with running(sandbox, *confined, "--read-only", "--read-only-tmpfs=false", "anvil") as container:
        client.connect(container.client().s3.meta.endpoint_url)
        client.check_all()


def test_the_slim_image_within_small_limits(sandbox: Sandbox) -> None:
    compared = ("anvil:slim", images.base_of(ROOT)[0])
    size, base = map(int, sandbox.run("podman", "inspect", "--format={{.Size}}", *compared).split())
    print(f"The slim image adds {(size - base) / 1e6:.0f} MB to its base.")
    assert size - base <= 285e6
    limits = ("--memory=512m", "--memory-swap=512m", "--cpus=1", "--env=ADMIN_LISTEN_ADDR=0.0.0.0:50052")
    with running(sandbox, *limits, *ROOT_USER, "anvil:slim") as container:
        assert container.output("cat /proc/[0-9]*/comm | grep worker").split() == ["anvil-worker-1"]
        assert "shared_buffers=8MB" in container.output("cat /proc/[0-9]*/cmdline")
        assert "use the full image" in container.output("anvil smoke")
        assert container.output(f"python -c '{_DETECT_ENCODING}'").lower() == "koi8-r\n"
        page = container.output("curl -fsSL http://127.0.0.1:50052/admin/")
        for path in re.findall(r'"(/static/[^"]+)"', page):
            container.output(f"curl -fsS -o /dev/null http://127.0.0.1:50052{path}")
        client = container.client()
        client.fill(4)
        with sandbox.network(), ThreadPoolExecutor(8) as threads:
            list(threads.map(lambda n: client.s3.put_object(Bucket=BUCKET, Key=f"{n}", Body=bytes(64 << 20)), range(8)))
            with pytest.raises(Exception, match="use the full image"):
                query = {"Expression": "SELECT * FROM S3Object", "ExpressionType": "SQL"}
                formats = {"InputSerialization": {"CSV": {}}, "OutputSerialization": {"CSV": {}}}
                client.s3.select_object_content(Bucket=BUCKET, Key="0", **query, **formats)
            with grpc.insecure_channel(client.s3.meta.endpoint_url.removeprefix("http://")) as channel:
                with pytest.raises(grpc.RpcError, match="use the full image"):
                    channel.unary_unary("/authzed.api.v1.SchemaService/ReadSchema")(b"", timeout=30)
        assert "exited" not in container.log()


@pytest.mark.parametrize("arguments", [("--memory=128m",), ("--memory=256m",), ("--memory=400m", "--env=WORKERS=8")])
def test_too_little_memory_is_explained(sandbox: Sandbox, arguments: tuple[str, ...]) -> None:
    limit = arguments[0].partition("=")[2]
    container = Container(sandbox, *arguments, f"--memory-swap={limit}", "anvil")
    try:
        wait_until(lambda: f"memory limit is {limit[:-1]} MiB" in container.log(), "the log names the limit", 120, 1)
    finally:
        sandbox.run("podman", "rm", "--force", "--time=0", container.id)


def test_minios_command_lines(sandbox: Sandbox) -> None:
    for name in ("of-root", "of-another"):
        sandbox.path(f"/var/tmp/{name}").mkdir(mode=0o755)
    refused = sandbox.attempt(
        "podman", "run", "--rm", "--volume=/var/tmp/of-root:/export", "anvil", "server", "/export"
    )
    assert re.search("chown 10001:10001.*--target minio", refused.stderr), refused.stderr
    shutil.chown(sandbox.path("/var/tmp/of-another"), 1234, 1234)
    script = f"mkdir -p /export/{BUCKET} && /usr/bin/minio server /export --console-address :9001"
    for name, owner, command in (("of-root", 10001, ("sh", "-c", script)), ("of-another", 1234, ("server", "/export"))):
        with running(sandbox, f"--volume=/var/tmp/{name}:/export", *MINIO_USER, "anvil:minio", *command) as container:
            assert container.output("mc ready local >/dev/null; stat -c %u /proc/1") == f"{owner}\n"
            container.client(9000).fill(4)
            assert BUCKET in container.output("anvil ls")
            container.require_cheap_health_check()


@pytest.fixture(scope="module")
def docker(sandbox: Sandbox) -> Iterator[None]:
    """Let `docker compose` use Podman and the built image. Run the health checks, which Podman leaves to systemd."""
    leftovers = sandbox.run("podman", "ps", "--all", "--external", "--quiet").split()  # A killed run leaves them.
    sandbox.run("podman", "rm", "--force", "--ignore", *leftovers or ["--all"])
    sandbox.start("podman", "system", "service", "--time=0", sandbox.environment["DOCKER_HOST"])
    (programs := sandbox.directory / "bin").mkdir()
    (programs / "docker").write_text('#!/bin/bash\nshift\nexec docker-compose "${@/#--build/--no-build}"\n')
    (programs / "docker").chmod(0o755)
    sandbox.environment["PATH"] = f"{programs}:{sandbox.environment['PATH']}"
    wait_until(lambda: sandbox.attempt("docker", "compose", "ls").returncode == 0, "Podman answers", pause_seconds=0.5)
    stop = threading.Event()

    def check_health() -> None:
        while not stop.wait(5):
            for container in sandbox.run("podman", "ps", "--quiet").split():
                sandbox.attempt("podman", "healthcheck", "run", container)

    checker = threading.Thread(target=check_health)
    checker.start()
    yield
    stop.set()
    checker.join()


@pytest.fixture
def checkout(sandbox: Sandbox, docker: None, tmp_path: Path) -> Iterator[Path]:
    shutil.copytree(ROOT / "deploy/compose", tmp_path / "deploy/compose")
    yield tmp_path
    sandbox.run("podman", "rm", "--all", "--force", "--time=0")


def test_one_node_with_compose(sandbox: Sandbox, checkout: Path) -> None:
    block = shell_block("deploy/containers.md", "small.yaml up")
    sandbox.run("bash", "-ec", block, cwd=checkout)
    [secret] = re.findall(r"SECRET=(\S+)", block)
    [found] = json.loads(sandbox.run("podman", "inspect", *sandbox.run("podman", "ps", "--quiet").split()))
    [network] = found["NetworkSettings"]["Networks"].values()
    with sandbox.network():
        Client(sandbox, f"http://{network['IPAddress']}:50051", "gallery", secret).s3.put_object(
            Bucket="photos", Key="a"
        )


def test_three_nodes_with_compose(sandbox: Sandbox, checkout: Path) -> None:
    sandbox.run("bash", "-ec", shell_block("deploy/containers.md", "three-nodes.yaml up"), cwd=checkout)
    folder = checkout / "deploy/compose"
    keys = dict(line.split("=") for line in (folder / ".env").read_text().split())
    client = Client(sandbox, "http://127.0.0.1:50071", keys["ROOT_USER"], keys["ROOT_PASSWORD"])
    client.fill(12)
    for command in (["down"], ["up", "--no-build", "--wait"]):
        sandbox.run("docker", "compose", "-f", "three-nodes.yaml", *command, cwd=folder)
    for port in (50051, 50061, 50071):
        client.connect(f"http://127.0.0.1:{port}")
        client.check_all()


def test_a_compose_file_of_minio_keeps_its_data(sandbox: Sandbox, checkout: Path) -> None:
    """MinIO has no image here, so its program writes the volume, as root and with the variables of the file."""
    volume = Volume(checkout)
    with volume.minio() as minio:
        add_objects(minio.s3())
        add_identities(minio)
        expected = answers(minio)
    before = file_states(checkout / "data")
    service = {
        "image": "anvil:minio",
        "command": 'server /data --console-address ":9001"',
        "environment": volume.variables | {"IMPORT_MINIO": "true"},
        "ports": ["127.0.0.1:9000:9000"],
        "volumes": ["./data:/data"],
        "healthcheck": {"test": ["CMD", "mc", "ready", "local"], "interval": "5s", "retries": 60},
    }
    (checkout / "compose.yaml").write_text(json.dumps({"services": {"minio": service}}))
    compose, anvil = ("docker", "compose"), App("http://127.0.0.1:9000", "us-east-1", *ROOT_KEY.values())
    sandbox.run(*compose, "up", "--no-build", "--wait", cwd=checkout)
    with sandbox.network():
        assert answers(anvil) == expected
    assert file_states(checkout / "data") == before
    sandbox.run("bash", "-ec", shell_block("start/minio.md", "remove-minio"), cwd=checkout)
    assert [path.name for path in (checkout / "data").iterdir()] == [".anvil"]
    for command in (["down"], ["up", "--no-build", "--wait"]):
        sandbox.run(*compose, *command, cwd=checkout)
    with sandbox.network():
        assert answers(anvil) == expected
    sandbox.run(*compose, "down", cwd=checkout)
    (checkout / "files").mkdir()
    mounts = (f"--volume={checkout}/data:/data:ro", f"--volume={checkout}/files:/files")
    key = [f"--env={name}={value}" for name, value in KMS_KEY.items()]
    export = ("anvil:minio", "anvil", "export", "/data", "/files")
    sandbox.run("podman", "run", "--rm", "--network=none", *mounts, *key, *export)
    assert (checkout / "files" / "history" / "report").read_bytes() == b"latest"
