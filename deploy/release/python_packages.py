"""Builds the wheels and source distributions of the server and the client, and uses each in a new environment."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from deploy.release.processes import NODE_TIMEOUT_SECONDS, run, succeeds, wait_until_ready
from deploy.release.source import ReleaseError, Source

UV = Path(sys.executable).with_name("uv")
CLIENT_PROGRAM = """
import importlib.metadata, os, sys
from anvil.client import Client

assert importlib.metadata.version("anvil-store-client") == sys.argv[1]
body = os.urandom(1 << 20)
with Client() as client:
    bucket = client.create_bucket("release", exist_ok=True)
    bucket.put("object", body)
    assert bucket.get("object").read() == body
"""


def release_python(source: Source, work: Path, output: Path) -> str:
    for project in (source.directory, source.directory / "client"):
        # uv builds the wheel from the source distribution, here with the pinned setuptools of this environment.
        options = ["--quiet", "--no-build-isolation", "--no-create-gitignore", "--python", sys.executable]
        run(UV, "build", *options, "--out-dir", output, project, cwd=work)
    for suffix in ("-*.whl", ".tar.gz"):
        [server] = output.glob(f"anvil_store-{source.version}{suffix}")
        [client] = output.glob(f"anvil_store_client-{source.version}{suffix}")
        anvil = _install(source, f"{server}[embedded]", work / server.name) / "anvil"
        python = _install(source, str(client), work / client.name) / "python"
        source.check_version(server.name, run(anvil, "--version", env={"PATH": str(anvil.parent)}))
        with _running_node(anvil, work / server.name / "node") as environment:
            run(anvil, "smoke", cwd=work, env=environment)
            script = 'set -a; . "$STORAGE_PATH/credentials.env"; exec "$@"'
            run("sh", "-ec", script, "sh", python, "-I", "-c", CLIENT_PROGRAM, source.version, env=environment)
    return "installed each file in a new environment, ran `anvil smoke`, and stored an object with the client"


def _install(source: Source, requirement: str, environment: Path) -> Path:
    """Install a package with the pinned versions of the dependencies that it declares. Return the `bin` directory."""
    run(UV, "venv", "--quiet", "--python", sys.executable, environment)
    pins = source.directory / "requirements"
    options = [f"--constraints={pins}/base.txt", f"--constraints={pins}/embedded.txt"]
    options += [f"--build-constraints={pins}/build.txt", "--compile-bytecode"]
    run(UV, "pip", "install", "--quiet", "--python", environment, *options, requirement, cwd=environment)
    return environment / "bin"


@contextmanager
def _running_node(anvil: Path, storage: Path) -> Iterator[dict[str, str]]:
    """Run a node on free loopback ports, and yield the environment for its commands."""
    environment = {
        "PATH": os.defpath,
        "HOME": str(storage.parent),
        "STORAGE_PATH": str(storage),
        "API_LISTEN_ADDR": "127.0.0.1:0",
        "ADMIN_LISTEN_ADDR": "127.0.0.1:0",
        "WORKERS": "1",
    }
    log = storage.with_suffix(".log")
    with log.open("wb") as file:
        node = subprocess.Popen([anvil, "serve"], cwd=storage.parent, env=environment, stdout=file, stderr=file)
    try:
        # Until the node has recorded its port, `anvil healthcheck` would ask the default one.
        wait_until_ready(
            lambda: "is ready" in log.read_text() and succeeds(anvil, "healthcheck", env=environment),
            lambda: node.poll() is None,
            log.read_text,
        )
        yield environment
    finally:
        node.terminate()
        node.wait(NODE_TIMEOUT_SECONDS)
    if node.returncode:
        raise ReleaseError(f"The node exited with status {node.returncode}:\n{log.read_text()[-3000:]}")
    if "without native code" in log.read_text():
        raise ReleaseError("The package has no native code. Install a C compiler and the headers of Python.")
