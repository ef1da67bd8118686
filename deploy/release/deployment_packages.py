"""Builds and tries the Helm chart, the Debian package and the container images."""

from __future__ import annotations

import gzip
import os
import platform
import shutil
import subprocess
import sys
from pathlib import Path

from deploy.release.processes import NODE_TIMEOUT_SECONDS, run, succeeds, wait_until_ready
from deploy.release.source import ReleaseError, Source
from deploy.release.versions import ROOT

IMAGE_TARGETS = {"anvil-image": "", "anvil-slim-image": "slim"}
"""The Dockerfile's target for each artifact."""


def release_chart(source: Source, work: Path, output: Path) -> str:
    run("helm", "package", source.directory / "deploy/helm/anvil", "--destination", output)
    chart = output / f"anvil-{source.version}.tgz"
    run("helm", "lint", "--strict", chart)
    run("helm", "template", "anvil", chart)
    return "validated with `helm lint` and `helm template`; the step `containers` installs it"


def release_deb(source: Source, work: Path, output: Path) -> str:
    scripts = source.directory / "deploy/debian"
    run(scripts / "build", env={**os.environ, "PYTHON": sys.executable})
    [built] = (source.directory / "dist").glob(f"anvil_{source.version}_*.deb")
    lines = run(scripts / "try", shutil.move(built, output)).splitlines()
    source.check_version(built.name, next((line for line in lines if "(commit " in line), ""))
    return "installed, used, upgraded and purged in a chroot; the systemd unit was ONLY VALIDATED"


def prove_containers(source: Source, work: Path, output: Path) -> str:
    """The proof builds the checkout's commit, which is the source. Its images have a substitute for the base image."""
    subprocess.run(["make", "proof", "NAME=containers", "ARGS="], cwd=ROOT, check=True)
    return "ran the images, the Compose files and the chart with `make proof NAME=containers`"


def release_image(source: Source, work: Path, output: Path) -> str:
    for name, target in IMAGE_TARGETS.items():
        _release_target(source, work, output / f"{name}_{source.version}_{platform.machine()}.tar.gz", target)
    return "loaded each file, started a container, and ran `anvil smoke` in it"


def _release_target(source: Source, work: Path, artifact: Path, target: str) -> None:
    image = f"anvil:{source.version}-{target}" if target else f"anvil:{source.version}"
    labels = [f"--label=org.opencontainers.image.version={source.version}"]
    labels += [f"--label=org.opencontainers.image.revision={source.commit}"]
    with source.archive.open("rb") as context:
        flags = [*labels, *([f"--target={target}"] if target else [])]
        subprocess.run(["docker", "build", "--tag", image, *flags, "-"], stdin=context, check=True)
    saved = work / "image.tar"
    run("docker", "save", "--output", saved, image)
    with saved.open("rb") as plain, gzip.open(artifact, "wb", compresslevel=6) as compressed:
        shutil.copyfileobj(plain, compressed)
    with gzip.open(artifact) as compressed, saved.open("wb") as unpacked:  # Podman 4.3 cannot load a compressed file.
        shutil.copyfileobj(compressed, unpacked)
    run("docker", "load", "--input", saved)
    saved.unlink()  # Podman does not overwrite an archive.
    container = run("docker", "run", "--detach", "--network=none", "--env=WORKERS=1", image).strip()
    try:
        _use_container(source, container)
    finally:
        run("docker", "rm", "--force", "--volumes", container)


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
