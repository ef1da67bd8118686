"""Builds and tries the Helm chart, the Debian package and the container image."""

from __future__ import annotations

import gzip
import platform
import shutil
import subprocess
from pathlib import Path

from deploy.release.processes import NODE_TIMEOUT_SECONDS, run, succeeds, wait_until_ready
from deploy.release.source import ReleaseError, Source

REQUIRED_CHART_VALUES = (
    "--set=image=registry.example.com/anvil",
    "--set=globalDatabaseUrl=postgresql://db.example.com/anvil_global",
    "--set=regionalDatabaseUrl=postgresql://db.example.com/anvil_regional",
)


def release_chart(source: Source, work: Path, output: Path) -> str:
    run("helm", "package", source.directory / "deploy/helm/anvil", "--destination", output)
    chart = output / f"anvil-{source.version}.tgz"
    run("helm", "lint", "--strict", chart, *REQUIRED_CHART_VALUES)
    run("helm", "template", "anvil", chart, *REQUIRED_CHART_VALUES)
    return "ONLY VALIDATED with `helm lint` and `helm template`; not installed in Kubernetes"


def release_deb(source: Source, work: Path, output: Path) -> str:
    scripts = source.directory / "deploy/debian"
    run(scripts / "build")
    [built] = (source.directory / "dist").glob(f"anvil_{source.version}_*.deb")
    lines = run(scripts / "try", shutil.move(built, output)).splitlines()
    source.check_version(built.name, next((line for line in lines if "(commit " in line), ""))
    return "installed, used, upgraded and purged in a chroot; the systemd unit was ONLY VALIDATED"


def release_image(source: Source, work: Path, output: Path) -> str:
    image = f"anvil:{source.version}"
    labels = [f"--label=org.opencontainers.image.version={source.version}"]
    labels += [f"--label=org.opencontainers.image.revision={source.commit}"]
    with source.archive.open("rb") as context:
        subprocess.run(["docker", "build", "--tag", image, *labels, "-"], stdin=context, check=True)
    saved = work / "image.tar"
    run("docker", "save", "--output", saved, image)
    artifact = output / f"anvil-image_{source.version}_{platform.machine()}.tar.gz"
    with saved.open("rb") as plain, gzip.open(artifact, "wb", compresslevel=6) as compressed:
        shutil.copyfileobj(plain, compressed)
    run("docker", "load", "--input", artifact)
    container = run("docker", "run", "--detach", "--network=none", "--env=WORKERS=1", image).strip()
    try:
        _use_container(source, container)
    finally:
        run("docker", "rm", "--force", "--volumes", container)
    return "loaded the file, started a container, and ran `anvil smoke` in it"


def _use_container(source: Source, container: str) -> None:
    def read_log() -> str:
        return subprocess.check_output(["docker", "logs", container], stderr=subprocess.STDOUT, text=True)

    anvil = ("docker", "exec", container, "anvil")
    wait_until_ready(
        lambda: succeeds(*anvil, "healthcheck"),
        lambda: run("docker", "inspect", "--format={{.State.Running}}", container).strip() == "true",
        read_log,
    )
    source.check_version("The image", run(*anvil, "--version"))
    run(*anvil, "smoke")
    if "without native code" in read_log():
        raise ReleaseError("The image runs without native code. Check that its build stage has a C compiler.")
    run("docker", "stop", "-t", str(NODE_TIMEOUT_SECONDS), container)
    if (status := run("docker", "wait", container).strip()) != "0":
        raise ReleaseError(f"The container exited with status {status} when it was stopped.")
