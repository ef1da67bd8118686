"""The image without a container engine: the Dockerfile's steps in chroots, then a node as a container runs it.

make try-image
make try-image ARGS="--base DIR --keep DIR"

Not Docker's: the base image is Debian with its own Python 3.11, made by debootstrap, and a step sees the certificates,
package indexes and names of this machine. Needs root. Nothing listens outside of the node's own network namespace.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from anvil_site import __version__
from deploy.release.source import export
from tests.support.node_process import ROOT
from tests.support.waiting import wait_until

BASE = ROOT / ".cache" / "image-base"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
PACKAGES = "python3,python3-venv,libpython3-dev,ca-certificates"
"""What `python:3.11-slim` brings."""
FROM_HERE = ("/etc/resolv.conf", "/etc/hosts", "/etc/ssl", "/etc/pip.conf")
START_SECONDS = 600

MOUNTS = """set -e
root=$1; shift
mount --rbind /dev "$root/dev"
mount -t tmpfs -o size=64m tmpfs "$root/dev/shm"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/tmp" && chmod 1777 "$root/tmp"
for file in ${FROM_HERE-}; do
    [ -e "$root$file" ] || touch "$root$file"
    mount --bind --read-only "$file" "$root$file"
done
[ -n "${FROM_HERE-}" ] || ip link set lo up
exec "$@"
"""

USE = """set -e
[ "$(stat -c %u /proc/1)" = 10001 ]
[ "$(id -u) $PWD" = "10001 /opt/anvil" ]
curl -fsS http://localhost:50051/ready
etcd --version
python manage.py --version
set -a; . /data/credentials.env; set +a
echo "from a container" > /tmp/note
anvil mb s3://notes
anvil cp /tmp/note s3://notes/
[ "$(anvil cat s3://notes/note)" = "from a container" ]
"""

USE_AS_MINIO = """set -e
[ "$(stat -c %u /proc/1)" = "$OWNER" ]
mc ready local
echo "from a container" > /tmp/note
anvil cp /tmp/note s3://notes/
signed="--aws-sigv4 aws:amz:us-east-1:s3 --user minioadmin:minioadmin -H x-amz-content-sha256:UNSIGNED-PAYLOAD"
[ "$(curl -fsS $signed http://localhost:9000/notes/note)" = "from a container" ]
"""


class Unsuitable(Exception):
    """`str()` says what the Dockerfile or this machine has that this cannot run."""


@dataclass(frozen=True)
class Image:
    """What a stage of the Dockerfile has come to: its files below `root`, and how its processes start."""

    root: Path
    folder: str = "/"
    user: str = "root"
    environment: Mapping[str, str] = field(default_factory=lambda: {"PATH": PATH})
    entrypoint: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    health: tuple[str, ...] = ()
    signal: str = "SIGTERM"

    def inside(self, *command: str) -> list[str]:
        """For a process that has the stage's mounts: becomes `command` in it."""
        home = "/data" if self.user != "root" else "/root"
        variables = [f"{name}={value}" for name, value in {"HOME": home, **self.environment}.items()]
        change = ["env", "-i", f"--chdir={self.folder}", *variables, *command]
        return ["chroot", f"--userspec={self.user}:", str(self.root), *change]

    def build(self, *command: str) -> None:
        """A RUN step: with the network of this machine."""
        pip = {name: value for name, value in os.environ.items() if name.startswith("PIP_")}
        files = " ".join(name for name in FROM_HERE if Path(name).exists())
        image = replace(self, environment={**pip, **self.environment})
        _isolated(image, *command, environment={"PATH": PATH, "FROM_HERE": files}).check_returncode()


def _isolated(
    image: Image, *command: str, environment: Mapping[str, str], network: bool = True
) -> subprocess.CompletedProcess[bytes]:
    namespaces = ["--mount", "--pid", *([] if network else ["--net"])]
    start = ["unshare", *namespaces, "--fork", "--kill-child", "sh", "-c", MOUNTS, "mounts", str(image.root)]
    return subprocess.run([*start, *image.inside(*command)], env=environment, stdin=subprocess.DEVNULL, check=False)


def steps(text: str) -> Iterator[tuple[str, str]]:
    """(instruction, its arguments), with continued lines joined."""
    lines = "\n".join(line for line in text.splitlines() if not line.lstrip().startswith("#"))
    for line in re.sub(r"\\\n\s*", "", lines).splitlines():
        instruction, _, arguments = line.strip().partition(" ")
        if instruction:
            yield instruction.upper(), arguments.strip()


def as_command(arguments: str) -> tuple[str, ...]:
    return tuple(json.loads(arguments)) if arguments.startswith("[") else ("/bin/sh", "-c", arguments)


class Builder:
    """`build()` returns the stages by name. The default image is named `final`."""

    def __init__(self, work: Path, base: Path, context: Path) -> None:
        self._work = work
        self._base = base
        self._stages: dict[str, Image] = {}
        self._context = context

    def build(self, dockerfile: str) -> Mapping[str, Image]:
        image = None
        for instruction, arguments in steps(dockerfile):
            print(f"== {instruction} {arguments}", flush=True)
            if instruction == "FROM":
                image = self._stage(arguments)
            elif image is None:
                raise Unsuitable(f"{instruction} stands before FROM")
            else:
                image = self._after(image, instruction, arguments)
            self._stages[image.root.name] = image
        if image is None:
            raise Unsuitable("the Dockerfile has no FROM")
        return self._stages

    def _stage(self, arguments: str) -> Image:
        source, _, name = arguments.partition(" AS ")
        if source not in self._stages and not source.startswith("python:3.11"):
            raise Unsuitable(f"FROM {source}: this has only Python 3.11 on Debian")
        parent = self._stages.get(source, Image(self._base))
        root = self._work / (name or "final")
        subprocess.run(["cp", "--archive", "--reflink=auto", str(parent.root), str(root)], check=True)
        return replace(parent, root=root)

    def _after(self, image: Image, instruction: str, arguments: str) -> Image:
        match instruction:
            case "RUN":
                image.build(*as_command(arguments))
            case "COPY":
                self._copy(image, shlex.split(arguments))
            case "WORKDIR":
                (image.root / arguments.lstrip("/")).mkdir(parents=True, exist_ok=True)
                return replace(image, folder=arguments)
            case "USER":
                return replace(image, user=arguments)
            case "ENV":
                known = dict(image.environment)
                given = (pair.partition("=") for pair in shlex.split(arguments))
                named = {
                    name: re.sub(r"\$(\w+)", lambda found: known.get(found[1], ""), value) for name, _, value in given
                }
                return replace(image, environment={**known, **named})
            case "ENTRYPOINT":
                return replace(image, entrypoint=as_command(arguments))
            case "CMD":
                return replace(image, command=as_command(arguments))
            case "HEALTHCHECK":
                return replace(image, health=as_command(arguments.partition("CMD ")[2]))
            case "STOPSIGNAL":
                return replace(image, signal=arguments)
            case "VOLUME" | "EXPOSE":
                pass
            case _:
                raise Unsuitable(f"{instruction}: no such step is known here")
        return image

    def _copy(self, image: Image, arguments: list[str]) -> None:
        source = self._context
        if arguments[0].startswith("--from="):
            source = self._stages[arguments.pop(0).removeprefix("--from=")].root
        *names, last = arguments
        target = image.root / image.folder.lstrip("/") / last if last[0] != "/" else image.root / last.lstrip("/")
        for name in names:
            found = source / name.lstrip("/")
            if not found.exists():
                raise Unsuitable(f"COPY {name}: the build does not have it, see .dockerignore")
            target.mkdir(parents=True, exist_ok=True)
            subprocess.run(["cp", "--archive", f"{found}/." if found.is_dir() else str(found), str(target)], check=True)


def copy_context(target: Path) -> None:
    """What `docker build .` is given of this checkout."""
    lines = (ROOT / ".dockerignore").read_text().split()
    allowed = {line.removeprefix("!") for line in lines if line.startswith("!")}
    listed = subprocess.run(
        ["git", "-C", str(ROOT), "ls-files", "-z", "--cached", "--others", "--exclude-standard"],
        check=True, capture_output=True, text=True,
    )  # fmt: skip
    for name in listed.stdout.split("\0"):
        if name and Path(name).parts[0] in allowed and (ROOT / name).exists():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, target / name)


def build_checkout(work: Path, base: Path) -> Mapping[str, Image]:
    copy_context(work / "context")
    return Builder(work, base, work / "context").build((ROOT / "Dockerfile").read_text())


def build_archive(work: Path, base: Path) -> Mapping[str, Image]:
    """Build from the same context as a release, and check that the image reports its version and commit."""
    source = export(ROOT, __version__, work)
    images = Builder(work, base, source.directory).build((source.directory / "Dockerfile").read_text())
    script = f'[ "$(anvil --version)" = "anvil {source.version} (commit {source.commit})" ]'
    _isolated(images["final"], "sh", "-xc", script, environment={"PATH": PATH}, network=False).check_returncode()
    return images


def make_base() -> Path:
    """Made once."""
    if not BASE.exists():
        if shutil.which("debootstrap") is None:
            raise Unsuitable(
                "debootstrap is not installed: apt-get install debootstrap, or name an unpacked base image"
            )
        fresh = Path(f"{BASE}.{os.getpid()}")
        subprocess.run(
            ["debootstrap", "--variant=minbase", f"--include={PACKAGES}", "bookworm", str(fresh)], check=True
        )
        fresh.rename(BASE)
    return BASE


def give_python(root: Path) -> None:
    """Where the image has it."""
    if not (root / "usr/local/bin/python").exists():
        (root / "usr/local/bin/python").symlink_to("/usr/bin/python3.11")


def use(image: Image, script: str = USE) -> None:
    """Its command as process 1, its health check until that passes, one object there and back, and its end."""
    start = ["unshare", "--mount", "--pid", "--net", "--fork", "--kill-child", "sh", "-c", MOUNTS, "mounts"]
    log = image.root.with_suffix(".log")
    with log.open("wb") as output:
        outer = subprocess.Popen(
            [*start, str(image.root), *image.inside(*image.entrypoint, *image.command)],
            env={"PATH": PATH}, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
        )  # fmt: skip
    try:
        _wait_healthy(image, outer, log)
        _beside(image, outer, "sh", "-c", script).check_returncode()
        subprocess.run(["kill", "-s", image.signal.removeprefix("SIG"), _first_process(outer)], check=True)
        if code := outer.wait(START_SECONDS):
            raise Unsuitable(f"the node ended with {code}:\n{log.read_text()[-3000:]}")
        if "without native code" in log.read_text():
            raise Unsuitable("the image has no native code: its C compiler or the headers of Python are missing")
    finally:
        outer.kill()
        outer.wait()


def use_as_minio(image: Image, *command: str, owner: int = 10001) -> None:
    """Run one of MinIO's command lines, and check that the node runs as `owner`."""
    keys = {"MINIO_ROOT_USER": "minioadmin", "MINIO_ROOT_PASSWORD": "minioadmin", "WORKERS": "1"}
    health = ("curl", "-fs", "http://localhost:9000/minio/health/live")
    environment = {**image.environment, **keys, "OWNER": str(owner)}
    use(replace(image, command=command, health=health, environment=environment), USE_AS_MINIO)


def check_default_image(image: Image) -> None:
    """Run both commands on the same volume, and check the advice for a root-owned directory."""
    use(image)
    use_as_minio(image, "server", "/data")
    (image.root / "export").mkdir(mode=0o755)
    script = "timeout 120 minio server /export 2>&1 | grep 'chown 10001:10001.*--target minio'"
    _isolated(image, "sh", "-c", script, environment={"PATH": PATH}, network=False).check_returncode()


def check_minio_image(image: Image) -> None:
    """Run a node on a root-owned directory, and on one whose owner has no account in the image."""
    use_as_minio(image, "sh", "-c", "mkdir -p /export/notes && /usr/bin/minio server /export --console-address :9001")
    (image.root / "owned/notes").mkdir(parents=True)
    os.chown(image.root / "owned", 1234, 1234)
    use_as_minio(image, "server", "owned", "--address", ":9000", owner=1234)


def _children(outer: subprocess.Popen[bytes]) -> list[str]:
    return Path(f"/proc/{outer.pid}/task/{outer.pid}/children").read_text().split()


def _first_process(outer: subprocess.Popen[bytes]) -> str:
    return _children(outer)[0]


def _beside(image: Image, outer: subprocess.Popen[bytes], *command: str) -> subprocess.CompletedProcess[bytes]:
    """As `docker exec`."""
    enter = ["nsenter", "--target", _first_process(outer), "--mount", "--pid", "--net"]
    return subprocess.run([*enter, *image.inside(*command)], env={"PATH": PATH}, check=False)


def _wait_healthy(image: Image, outer: subprocess.Popen[bytes], log: Path) -> None:
    def is_settled() -> bool:
        if outer.poll() is not None:
            return True
        return bool(_children(outer)) and _beside(image, outer, *image.health).returncode == 0

    try:
        wait_until(is_settled, "the node is healthy", START_SECONDS, pause_seconds=1)
    except AssertionError as error:
        raise Unsuitable(f"{error}:\n{log.read_text()[-3000:]}") from error
    if outer.poll() is not None:
        raise Unsuitable(f"the node did not become healthy:\n{log.read_text()[-3000:]}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--base", type=Path, help="an unpacked python:3.11-slim, or another Debian with Python 3.11")
    parser.add_argument("--keep", type=Path, help="build in this folder and leave the files there")
    parser.add_argument("--archive", action="store_true", help="build from `git archive HEAD`, and check the commit")
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("needs root: it mounts file systems and makes network namespaces")
    work = options.keep or Path(tempfile.mkdtemp(prefix="anvil-image-"))
    work.mkdir(parents=True, exist_ok=True)
    try:
        base = options.base or make_base()
        give_python(base)
        images = build_archive(work, base) if options.archive else build_checkout(work, base)
        check_default_image(images["final"])
        check_minio_image(images["minio"])
    except (Unsuitable, subprocess.CalledProcessError) as error:
        print(error, file=sys.stderr)
        return 1
    finally:
        if not options.keep:
            shutil.rmtree(work)
    print("Built, healthy, an object stored and read, and ended in order.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
