"""Checks that the checkout and this machine can build the artifacts."""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from anvil_site import __version__
from deploy.release.processes import succeeds
from deploy.release.source import ReleaseError, check_checkout
from deploy.release.versions import ROOT, outdated_copies

DIST = ROOT / "dist"
CGROUP_V1 = Path("/sys/fs/cgroup/memory")


def missing_requirement(step: str) -> str | None:
    if step == "chart" and not shutil.which("helm"):
        return "helm"
    if step == "deb" and not (shutil.which("dpkg-deb") and os.geteuid() == 0):
        return "root on Debian or Ubuntu"
    if step == "image" and not (shutil.which("docker") and succeeds("docker", "info")):
        return "a running Docker engine"
    if step == "containers" and not (shutil.which("podman") and os.geteuid() == 0 and CGROUP_V1.is_dir()):
        return "root, control groups of version 1, and the programs that `make container-tools` names"
    return None


def check_releasable(tag: str | None) -> None:
    check_checkout(ROOT, __version__, tag)
    if outdated := outdated_copies():
        raise ReleaseError(f"The version in {', '.join(outdated)} is not {__version__}. Run `make version`.")
    if f"## {__version__}" not in (ROOT / "CHANGELOG.md").read_text().splitlines():
        raise ReleaseError(f"CHANGELOG.md has no section for {__version__}. Add it.")
    if DIST.exists() and any(DIST.iterdir()):
        raise ReleaseError(f"{DIST} is not empty. Move or remove its files.")


def check_preconditions(steps: Sequence[str], tag: str | None) -> None:
    check_releasable(tag)
    if not steps:
        raise ReleaseError("--without excludes every artifact. Keep at least one.")
    problems = [
        f'The step "{step}" needs {requirement}. Provide that, or omit the step with ARGS="--without {step}".'
        for step in steps
        if (requirement := missing_requirement(step))
    ]
    if problems:
        raise ReleaseError("\n".join(problems))
