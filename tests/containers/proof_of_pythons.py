"""`make serve` and `make test` work in a fresh clone of the last commit, for an ordinary user of a minimal Debian 13.

Each case has one Python, from conda-forge, and either a C compiler or none. Select some with, for example,
ARGS="-k '3.15 and without'". The system shares this machine's network, in order to reach its package index.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.containers.images import BUILD_SETTINGS
from tests.containers.sandbox import ROOT
from tests.support.ports import free_ports

pytestmark = pytest.mark.timeout(3600)
_PACKAGES = "ca-certificates,git,make"
_COMPILER = "gcc,libc6-dev"
_USER_ID = "1000"
_INDEX_VARIABLES = ("PIP_INDEX_URL", "http_proxy", "https_proxy", "no_proxy")
_ENTER = f"""
    mount --rbind /dev "$0/dev" && mount -t tmpfs tmpfs "$0/dev/shm" && mount -t proc proc "$0/proc"
    mount -t sysfs -o ro sysfs "$0/sys"
    if [ -d "$1" ]; then mkdir -p "$0$1" && mount --bind -o ro "$1" "$0$1"; fi
    shift
    chroot --userspec={_USER_ID}:{_USER_ID} "$0" /usr/bin/env -i "$@"
"""
_SERVE = """
    cd ~/anvil
    make serve > ~/serve.log 2>&1 &
    trap 'cat ~/serve.log' EXIT
    until grep -q 'is ready' ~/serve.log; do kill -0 $!; sleep 1; done
    (
        . .venv/bin/activate
        set -a; . ./anvil-data/credentials.env; set +a
        python --version > ~/version
        anvil mb s3://photos
        head -c 20000000 /dev/urandom > ~/photo
        anvil cp ~/photo s3://photos/
        anvil cat s3://photos/photo | cmp - ~/photo
        anvil smoke
    )
    kill $!
    wait $! || [ $? = 143 ]
"""


@pytest.fixture(scope="module", params=["without-compiler", "with-compiler"])
def debian(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    if os.geteuid() != 0 or not shutil.which("debootstrap"):
        pytest.skip("It needs root and debootstrap.")
    root = tmp_path_factory.mktemp("debian") / "root"
    packages = _PACKAGES if request.param == "without-compiler" else f"{_PACKAGES},{_COMPILER}"
    command = ["unshare", "--mount", "debootstrap", "--variant=minbase", f"--include={packages}", "trixie", root]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    assert (root / "usr/bin/gcc").exists() == (request.param == "with-compiler")
    if (root / "proc").is_symlink():  # In a container, debootstrap links it to that of the machine.
        (root / "proc").unlink()
        (root / "proc").mkdir()
    for path in filter(os.path.exists, (*BUILD_SETTINGS, "/etc/hosts")):
        shutil.copy(path, root / path.lstrip("/"))
    subprocess.run(["chroot", root, "useradd", f"--uid={_USER_ID}", "user"], check=True)
    yield root
    shutil.rmtree(root)


def run_as_user(root: Path, python: Path, script: str, **variables: str) -> None:
    """Run a script in the system, with the Python of this prefix first on the PATH."""
    variables |= {name: os.environ[name] for name in _INDEX_VARIABLES if name in os.environ}
    variables |= {"HOME": "/home/user", "PATH": f"{python}/bin:/usr/bin:/bin"}
    namespaces = ["unshare", "--mount", "--pid", "--ipc", "--fork", "--kill-child"]
    command = [*(f"{name}={value}" for name, value in variables.items()), "bash", "-eo", "pipefail", "-c", script]
    subprocess.run([*namespaces, "sh", "-ec", _ENTER, root, python, *command], check=True, stdin=subprocess.DEVNULL)


@pytest.fixture(params=["3.14", "3.15"])
def version(request: pytest.FixtureRequest, debian: Path, tmp_path: Path) -> str:
    """Install the Python in `tmp_path`, clone the repository into a new home, and return the Python's version."""
    home = debian / "home/user"
    shutil.rmtree(home, ignore_errors=True)
    subprocess.run(["git", "clone", "--quiet", "--no-hardlinks", ROOT, home / "anvil"], check=True)
    subprocess.run(["chown", "--recursive", f"{_USER_ID}:{_USER_ID}", home], check=True)
    number: str = request.param
    if not shutil.which("micromamba"):
        pytest.skip("It needs micromamba.")
    options = ["--quiet", "--yes", f"--prefix={tmp_path}/python", "--override-channels", "--channel=conda-forge"]
    subprocess.run(["micromamba", "create", *options, f"python={number}"], check=True)
    return number


def test_make_serve(debian: Path, version: str, tmp_path: Path) -> None:
    api, admin = (f"127.0.0.1:{port}" for port in free_ports(2))
    run_as_user(debian, tmp_path / "python", _SERVE, API_LISTEN_ADDR=api, ADMIN_LISTEN_ADDR=admin)
    assert (debian / "home/user/version").read_text().startswith(f"Python {version}.")
    log = (debian / "home/user/serve.log").read_text()
    assert "Traceback" not in log and "Warning:" not in log
    assert ("without native code" not in log) == (debian / "usr/bin/gcc").exists()


@pytest.mark.usefixtures("version")
def test_make_test(debian: Path, tmp_path: Path) -> None:
    run_as_user(debian, tmp_path / "python", "cd ~/anvil && make test")
