"""The cases for commands: `anvil` with Anvil beside `mc` with the peers, and `mc admin` with all of them."""

from __future__ import annotations

import asyncio
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from benchmarks.bench.peers import INSTALLED
from benchmarks.bench.target import CALL_TIMEOUT_SECONDS
from benchmarks.sweep.cases.minio_admin import new_user, remove_later
from benchmarks.sweep.client import Client, WrongAnswer, require_text
from benchmarks.sweep.scene import SIZES, Case, Requests, Scene, content

_ANVIL: Final = str(Path(sys.executable).with_name("anvil"))
_FOLDER_FILES: Final = 100


@dataclass(frozen=True, slots=True)
class Command:
    words: Sequence[str]
    environment: Mapping[str, str]
    shows: str
    verify: Callable[[], None] | None

    async def connect(self, client: Client) -> None:
        """A command makes its own connections."""

    async def send(self, client: Client) -> subprocess.CompletedProcess[bytes]:
        return await asyncio.to_thread(self._run)

    def _run(self) -> subprocess.CompletedProcess[bytes]:
        streams: dict[str, Any] = {"stdin": subprocess.DEVNULL, "capture_output": True}
        return subprocess.run(self.words, env=self.environment, check=False, timeout=CALL_TIMEOUT_SECONDS, **streams)

    def check(self, answer: subprocess.CompletedProcess[bytes]) -> None:
        if answer.returncode:
            raise WrongAnswer(f"{' '.join(self.words)} ended with {answer.returncode}: {answer.stderr[-400:]!r}")
        require_text(self.shows, answer.stdout)
        if self.verify:
            self.verify()


def _environment(scene: Scene) -> dict[str, str]:
    """Return the variables with which both programs find the server, and nothing of the user's own settings."""
    server, signer = scene.server, scene.server.target.signer
    trust = dict.fromkeys(("AWS_CA_BUNDLE", "SSL_CERT_FILE"), str(server.authority)) if server.authority else {}
    return {
        **(server.node.environment if server.node else {"PATH": os.environ["PATH"]}),
        **trust,
        **dict.fromkeys(("HOME", "XDG_CONFIG_HOME"), str(server.folder)),
        "AWS_ENDPOINT_URL": server.url,
        "AWS_ACCESS_KEY_ID": signer.access_key,
        "AWS_SECRET_ACCESS_KEY": signer.secret_key,
        "AWS_REGION": signer.region,
        "MC_CONFIG_DIR": str(server.folder / "mc"),
        "MC_HOST_s": server.url.replace("//", f"//{signer.access_key}:{signer.secret_key}@"),
    }


def _command(scene: Scene, ours: str, theirs: str, shows: str, verify: Callable[[], None] | None = None) -> Command:
    """Return `anvil OURS` for Anvil, and otherwise or without `ours`, `mc THEIRS`. `@` stands for the server."""
    if ours and scene.server.node:
        words = [_ANVIL, *ours.replace("@", "s3://").split()]
    else:
        words = [shutil.which("mc", path=INSTALLED) or "mc", *theirs.replace("@", "s/").split()]
    words = [word.replace("~", str(scene.server.folder)) for word in words]
    return Command(words, scene.shared(_environment), shows, verify)


def _reading(ours: str, theirs: str, shows: str, scene: Scene) -> Requests:
    """`{bucket}`, `{listed}` and `{user}` stand for the names of shared data, `{healthy}` for a state."""
    names: dict[str, Callable[[], str]] = {
        "bucket": lambda: scene.bucket,
        "listed": lambda: scene.listed_bucket,
        "user": lambda: scene.shared(new_user),
        "healthy": lambda: "alive" if scene.server.node else "online",
    }
    used = {name: make() for name, make in names.items() if f"{{{name}}}" in ours + theirs + shows}
    while True:
        yield _command(scene, ours.format(**used), theirs.format(**used), shows.format(**used))


def _is_stored(scene: Scene, key: str, size: int) -> None:
    if scene.raw_call("GET", f"{scene.bucket}/{key}", {}) != content(size):
        raise WrongAnswer(f"the object {key} differs from its source")


def _is_written(file: Path, size: int) -> None:
    if file.read_bytes() != content(size):
        raise WrongAnswer(f"the file {file} differs from its source")
    file.unlink()


def _is_gone(scene: Scene, prefix: str) -> None:
    if scene.call("s3:ListObjectsV2", Bucket=scene.bucket, Prefix=prefix)["KeyCount"]:
        raise WrongAnswer(f"objects remain below {prefix}")


def _upload(size: str, scene: Scene) -> Requests:
    (scene.server.folder / size).write_bytes(content(SIZES[size]))
    for key in scene.names():
        line = f"cp ~/{size} @{scene.bucket}/{key}"
        yield _command(scene, line, line, "", partial(_is_stored, scene, key, SIZES[size]))


def _download(size: str, scene: Scene) -> Requests:
    for name in scene.names():
        line = f"cp @{scene.bucket}/{size} ~/{name}"
        yield _command(scene, line, line, "", partial(_is_written, scene.server.folder / name, SIZES[size]))


def _sync(scene: Scene) -> Requests:
    (folder := scene.server.folder / scene.name()).mkdir()
    for number in range(_FOLDER_FILES):
        (folder / str(number)).write_bytes(content(1024))
    for prefix in scene.names():
        places = f"~/{folder.name}/ @{scene.bucket}/{prefix}/"
        verify = partial(_is_stored, scene, f"{prefix}/{_FOLDER_FILES - 1}", 1024)
        yield _command(scene, f"sync {places}", f"mirror {places}", "", verify)


def _remove(number: int, scene: Scene) -> Requests:
    for prefix in scene.names():
        scene.put_all([f"{scene.bucket}/{prefix}/{each}" for each in range(number)])
        place = f"@{scene.bucket}/{prefix}/"
        lines = (f"rm {place}0",) * 2 if number == 1 else (f"rm -r {place}", f"rm -r --force {place}")
        yield _command(scene, lines[0], lines[1], "", partial(_is_gone, scene, prefix))


def _make_bucket(scene: Scene) -> Requests:
    for name in scene.names():
        scene.cleanup.callback(scene.call, "s3:DeleteBucket", Bucket=name)
        yield _command(scene, f"mb @{name}", f"mb @{name}", "")


def _remove_bucket(scene: Scene) -> Requests:
    while True:
        line = f"rb @{scene.new_bucket()}"
        yield _command(scene, line, line, "")


def _add_user(scene: Scene) -> Requests:
    for name in scene.names():
        remove_later(scene, name)
        yield _command(scene, "", f"admin user add s {name} a-secret-of-the-sweep", name)


def _requests() -> Iterator[tuple[str, Callable[[Scene], Requests]]]:
    for name, ours, theirs, shows in (
        ("ls buckets", "ls", "ls s", "{bucket}"),
        ("ls 10 keys", "ls @{listed}/050/", "ls @{listed}/050/", " 9\n"),
        ("ls 1000 keys", "ls -r @{listed}", "ls -r @{listed}", "099/9"),
        ("stat", "stat @{bucket}/1KiB", "stat @{bucket}/1KiB", "1KiB"),
        ("du 1000 keys", "du @{listed}", "du @{listed}", "1000"),
        ("find 1000 keys", "find @{listed} --name 9", "find @{listed} --name 9", "099/9"),
        ("share", "share @{bucket}/1KiB", "share download @{bucket}/1KiB", "X-Amz-Signature"),
        ("cluster status", "cluster status", "admin info s", "{healthy}"),
        ("admin apps list", "admin apps list", "admin user list s", "{user}"),
        ("admin buckets list", "admin buckets list", "ls s", "{bucket}"),
        ("mc admin info", "", "admin info s", "online"),
        ("mc admin user list", "", "admin user list s", "{user}"),
        ("mc admin policy list", "", "admin policy list s", "readonly"),
    ):
        yield name, partial(_reading, ours, theirs, shows)
    for size in SIZES:
        yield f"cp up {size}", partial(_upload, size)
        yield f"cp down {size}", partial(_download, size)
    yield f"sync {_FOLDER_FILES} files", _sync
    yield "rm 1 key", partial(_remove, 1)
    yield f"rm {_FOLDER_FILES} keys", partial(_remove, _FOLDER_FILES)
    yield "mb", _make_bucket
    yield "rb", _remove_bucket
    yield "mc admin user add", _add_user


def cases() -> Iterator[Case]:
    for name, requests in _requests():
        yield Case(f"command:{name}", requests, slow=True, concurrent=False)
    for line, shows in {
        "admin tenants list": "default",
        "admin regions list": "us-east-1",
        "admin standbys list": "",
        "admin usage show": "",
    }.items():
        yield Case(f"command:{line}", partial(_reading, line, "", shows), slow=True, compared=False, concurrent=False)
