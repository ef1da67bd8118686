"""Builds the images with Buildah, without a registry. Debian with a Python stands in for the base."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.containers.sandbox import IMAGE_STORE, ROOT, Sandbox

TARGETS = {"latest": (), "slim": ("--target", "slim"), "minio": ("--target", "minio")}
BUILD_SETTINGS = ("/etc/ssl/certs/ca-certificates.crt", "/etc/pip.conf")
"""The files with which a build reaches this machine's package index. They do not become part of the image."""
_PYTHON_OF_DEBIAN = "3.11"


def full_name(tag: str) -> str:
    return f"docker.io/library/anvil:{tag}"


def base_of(context: Path) -> tuple[str, str]:
    """Return the name of the base image and its version of Python. Each release has its own."""
    [(name, python)] = set(re.findall(r"(?m)^FROM (python:([\d.]+)-\S+)", (context / "Dockerfile").read_text()))
    return f"docker.io/library/{name}", python


def export(revision: str, target: Path) -> Path:
    """Write the files of a commit into a new directory."""
    target.mkdir()
    archive = subprocess.check_output(["git", "archive", revision], cwd=ROOT)
    subprocess.run(["tar", "--extract"], cwd=target, input=archive, check=True)
    return target


def build(sandbox: Sandbox, context: Path, tag: str) -> None:
    """Build one of the `TARGETS`, or the default target under another tag. Unchanged layers are reused."""
    base, python = base_of(context)
    if not exists(sandbox, base):
        _make_base(sandbox, base, python)
    mounts = [f"--volume={path}:{path}:ro" for path in BUILD_SETTINGS if Path(path).exists()]
    # Only Docker's format keeps the HEALTHCHECK.
    options = ["--pull-never", "--layers", "--format=docker", "--network=host", *mounts, *TARGETS.get(tag, ())]
    sandbox.run("buildah", "build", *options, "--tag", full_name(tag), context)


def exists(sandbox: Sandbox, name: str) -> bool:
    return sandbox.attempt("buildah", "inspect", "--type=image", name).returncode == 0


def _add_headers(root: Path) -> str:
    """Add the headers of Debian's Python, whose package would bring a compiler's libraries. Return the interpreter."""
    subprocess.run(["apt-get", "download", f"libpython{_PYTHON_OF_DEBIAN}-dev"], cwd=root / "tmp", check=True)
    [headers] = root.glob("tmp/*.deb")
    content = subprocess.check_output(["dpkg", "--fsys-tarfile", headers])
    subprocess.run(["tar", "--extract", "./usr/include"], cwd=root, input=content, check=True)
    return f"/usr/bin/python{_PYTHON_OF_DEBIAN}"


def _add_python(root: Path, version: str) -> str:
    """Install conda-forge's Python, and return the interpreter."""
    prefix = [f"--prefix={root}/opt/python", "--relocate-prefix=/opt/python", "--always-copy"]
    source = ["--override-channels", "--channel=conda-forge", f"python={version}"]
    subprocess.run(["micromamba", "create", "--quiet", "--yes", *prefix, *source], check=True)
    (root / "opt/python/compiler_compat/ld").unlink(missing_ok=True)  # It would not find Debian's libraries.
    return f"/opt/python/bin/python{version}"


def _make_base(sandbox: Sandbox, base: str, python: str) -> None:
    """Like the real base, it has Python's headers, but no compiler, bytecode, documentation or package lists."""
    root = sandbox.directory / "base"
    # 0.4.0 needs `os.memfd_create`, which conda-forge's Python lacks.
    is_debians = python == _PYTHON_OF_DEBIAN
    packages = f"--include={'python3,python3-venv,' if is_debians else ''}ca-certificates,netbase,tzdata"
    subprocess.run(["unshare", "--mount", "debootstrap", "--variant=minbase", packages, "bookworm", root], check=True)
    (root / "usr/local/bin/python").symlink_to(_add_headers(root) if is_debians else _add_python(root, python))
    manuals = [f"usr/share/{name}/*" for name in ("doc", "info", "locale", "man")]
    caches = ("opt/**/__pycache__", "usr/**/__pycache__", "var/cache/apt/*", "var/lib/apt/lists/*")
    for pattern in (*manuals, *caches, "tmp/*", "dev/*"):
        for path in list(root.glob(pattern)):
            shutil.rmtree(path) if path.is_dir() and not path.is_symlink() else path.unlink()
    files = {
        "etc/dpkg/dpkg.cfg.d/no-manuals": "".join(f"path-exclude /{pattern}\n" for pattern in manuals),
        "etc/apt/apt.conf.d/no-caches": 'Dir::Cache { pkgcache ""; srcpkgcache ""; archives "/tmp"; };\n'
        'DPkg::Post-Invoke { "rm -f /tmp/*.deb"; };\n',
        "usr/sbin/policy-rc.d": "#!/bin/sh\nexit 101\n",
    }
    for name, text in files.items():
        (root / name).write_text(text)
    (root / "usr/sbin/policy-rc.d").chmod(0o755)
    container = sandbox.run("buildah", "from", "scratch").strip()
    sandbox.run("buildah", "add", container, root, "/")
    path = "PATH=/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
    sandbox.run("buildah", "config", "--env", path, "--env", "LANG=C.UTF-8", container)
    sandbox.run("buildah", "commit", "--rm", "--format=docker", container, base)
    shutil.rmtree(root)


def build_commit(revision: str, *tags: str) -> None:
    IMAGE_STORE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="anvil-build-") as name, Sandbox(Path(name), is_online=True) as sandbox:
        context = export(revision, Path(name, "context"))
        for tag in tags:
            print(f"Building {full_name(tag)} from {revision}", flush=True)
            build(sandbox, context, tag)


if __name__ == "__main__":
    build_commit(*sys.argv[1:])
