"""The pinned packages and a node on ARM64, under QEMU's emulation of single programs.

The kernel starts the emulator only inside a user namespace of this test, which needs Linux 6.7.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.containers import images
from tests.containers.sandbox import ROOT

pytestmark = pytest.mark.timeout(7200)
_DEBIAN_PACKAGES = "python3,python3-venv,libpython3.14-dev,gcc,libc6-dev,libldap-dev,libsasl2-dev,tzdata,etcd-server"
_WITHOUT_WHEEL = ("python-etcd", "python-ldap", "ydiff")
"""These have no wheel for any platform. Only python-ldap has C code."""
_PLATFORMS = [f"--platform=manylinux{name}_aarch64" for name in ("2014", *(f"_2_{n}" for n in range(17, 42)))]
_ENTER = """
    mount -t binfmt_misc binfmt_misc /proc/sys/fs/binfmt_misc
    cat /usr/lib/binfmt.d/qemu-aarch64.conf > /proc/sys/fs/binfmt_misc/register
    mount --rbind /dev "$0/dev" && mount -t tmpfs tmpfs "$0/dev/shm" && mount -t proc proc "$0/proc"
    mount -t sysfs -o ro sysfs "$0/sys"
    ip link set lo up
    exec unshare --map-user=10001 --map-group=10001 --root="$0" /usr/bin/env -i HOME=/tmp LANG=C.UTF-8 \
        PATH=/venv/bin:/usr/bin:/usr/sbin STORAGE_PATH=/data WORKERS=1 /bin/bash -ec "$1"
"""
_USE_NODE = """
    [ "$(uname -m)" = aarch64 ]
    python -c 'import ldap, duckdb, kreuzberg, pypdfium2, patroni, etcd'
    anvil serve > /node.log 2>&1 &
    until anvil healthcheck > /dev/null 2>&1; do kill -0 $!; sleep 10; done
    anvil smoke
    kill $! && wait $!
"""


def emulate(root: Path, script: str) -> None:
    namespaces = ["--user", "--map-root-user", "--mount-proc", "--pid", "--net", "--fork", "--kill-child"]
    subprocess.run(["unshare", *namespaces, "sh", "-ec", _ENTER, root, script], check=True)


def unpack_debian(root: Path) -> None:
    """Unpack the packages without running their scripts, which would take long under emulation."""
    flags = ["--foreign", "--arch=arm64", "--variant=minbase", f"--include={_DEBIAN_PACKAGES}"]
    subprocess.run(["debootstrap", *flags, "forky", root], check=True, stdout=subprocess.DEVNULL)
    for package in root.glob("var/cache/apt/archives/*.deb"):
        content = subprocess.check_output(["dpkg", "--fsys-tarfile", package])
        subprocess.run(
            ["tar", "--extract", "--keep-directory-symlink", "--no-same-owner"], cwd=root, input=content, check=True
        )
    if (root / "proc").is_symlink():  # In a container, debootstrap links it to that of the machine.
        (root / "proc").unlink()
        (root / "proc").mkdir()
    (root / "etc/passwd").write_text("anvil:x:10001:10001::/tmp:/bin/sh\n")
    (root / "etc/hosts").write_text("127.0.0.1 localhost\n")


def pinned_requirements() -> dict[str, str]:
    """Return each requirement of the full image, with its hashes, by name."""
    files = re.findall(r"-r (requirements/\w+\.txt)", (ROOT / "Dockerfile").read_text())
    text = "".join((ROOT / name).read_text() for name in files).replace("\\\n", " ")
    return {line.partition("==")[0]: line for line in text.splitlines() if re.match(r"[\w-]+==", line)}


def test_a_node_passes_its_smoke_test(tmp_path: Path) -> None:
    unpack_debian(root := tmp_path / "root")
    emulate(root, "python3 -m venv --without-pip /venv")
    packages, pinned = root / "venv/lib/python3.14/site-packages", pinned_requirements()
    (tmp_path / "sources.txt").write_text("\n".join(pinned.pop(name) for name in _WITHOUT_WHEEL))
    (tmp_path / "wheels.txt").write_text("\n".join(pinned.values()))
    pip = [sys.executable, "-I", "-m", "pip", "--quiet"]  # -I keeps the bytecode beside the sources.
    wheels = ["--only-binary=:all:", "--python-version=3.14", *_PLATFORMS, f"--target={packages}"]
    for arguments in (["install", *wheels, "-r", "wheels.txt"], ["download", "--dest=root/sdist", "-r", "sources.txt"]):
        subprocess.run([*pip, *arguments, "--no-deps", "--require-hashes"], cwd=tmp_path, check=True)
    print(f"{len(pinned)} packages have a wheel for ARM64.")
    shutil.unpack_archive(next(root.glob("usr/share/python-wheels/pip-*.whl")), packages, "zip")
    images.export(os.environ.get("REVISION", "HEAD"), root / "src")
    emulate(root, "python -m pip install --quiet --no-index --no-deps --no-build-isolation --use-pep517 /sdist/* /src")
    try:
        emulate(root, _USE_NODE)
    finally:
        print(log := (root / "node.log").read_text())
    assert "without native code" not in log
