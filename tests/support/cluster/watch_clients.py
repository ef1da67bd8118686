"""Bucket watchers that are killed repeatedly and resume from the last token they printed.

Each is a process that runs `anvil watch --json` or uses `anvil.client`, and may connect to any node.
"""

from __future__ import annotations

import json
import random
import signal
import subprocess
import threading
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from typing import Any, NamedTuple
from urllib.parse import unquote_plus

from tests.support.cluster.member import Member
from tests.support.cluster.network import Host
from tests.support.node_process import PRESENT, ROOT, node_environment
from tests.support.requests.client_threads import ClientThreads

LIFE_SECONDS = (1.0, 25.0)
"""Of a program, from the first thing that it is told."""
NATIVE = "grpc"
"""The scheme of targets that `anvil.client` watches."""


class Change(NamedTuple):
    key: str
    number: int
    """In the order of all changes."""
    etag: str
    """Empty where the object is gone."""
    version_id: str


class WatchClients(ClientThreads):
    """One for each of `targets` (`s3://BUCKET/PREFIX`, `grpc://BUCKET/PREFIX`), from `start` to `stop`."""

    def __init__(
        self, members: Sequence[Member], host: Host, targets: Sequence[str], seed: str, *, pace: float = 1.0
    ) -> None:
        """They run on `host`. With a `pace` below 1 they live so much longer."""
        super().__init__(seed, len(targets))
        self._members = members
        self._host = host
        self._life_seconds = (LIFE_SECONDS[0] / pace, LIFE_SECONDS[1] / pace)
        self._targets = targets
        self._running: set[subprocess.Popen[str]] = set()
        self.changes: Mapping[str, list[Change]] = {target: [] for target in targets}
        """As they were told, some of them twice."""
        self._numbers: Mapping[str, set[int]] = {target: set() for target in targets}
        self.begun: set[str] = set()
        """Targets of which all further changes must be told."""

    def stop(self) -> None:
        self._stop.set()
        for program in list(self._running):
            program.kill()
        super().stop()

    def missing(self, target: str, numbers: Collection[int]) -> set[int]:
        return set(numbers) - self._numbers[target]

    def out_of_order(self, target: str) -> list[str]:
        """Keys of which a change was told for the first time behind a later one."""
        latest: dict[str, int] = defaultdict(int)
        wrong = []
        for change in dict.fromkeys(self.changes[target]):
            if change.number < latest[change.key]:
                wrong.append(f"{target}: {change} came after {latest[change.key]}")
            latest[change.key] = change.number
        return wrong

    def _work(self, seed: str) -> None:
        chance, token = random.Random(seed), ""
        target = self._targets[int(seed.rpartition("/")[2])]
        while not self._stop.is_set():
            token = self._watch(chance.choice(self._members), target, token, chance.uniform(*self._life_seconds))

    def _watch(self, member: Member, target: str, token: str, life_seconds: float) -> str:
        """One program's life; the last token it has printed."""
        with self._host.entered():
            program = subprocess.Popen(
                _command(target, token),
                env=node_environment() | _environment(member),
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
            )
        assert program.stdout is not None
        self._running.add(program)
        end, said = threading.Timer(life_seconds, program.kill), ""
        try:
            if self._stop.is_set():
                program.kill()
            for line in program.stdout:
                if not line.startswith("{"):
                    said += line
                elif line.endswith("\n"):  # else it was killed while it wrote this
                    token = self._note(target, json.loads(line)) or token
                    if end.ident is None:
                        end.start()
        finally:
            end.cancel()
            program.kill()
            self._running.discard(program)
            program.stdout.close()
        with self._lock:
            self.answers["killed" if program.wait() == -signal.SIGKILL else "gave up"] += 1
            if program.returncode != -signal.SIGKILL:
                self.violations.append(f"{target} from {token!r}: ended with {program.returncode}: {said[-1000:]}")
        return token

    def _note(self, target: str, told: Mapping[str, Any]) -> str:
        self.begun.add(target)
        if told["type"] == "change":
            described = told["s3"]["object"]
            change = Change(
                unquote_plus(described["key"]),
                int(described["sequencer"], 16),
                described.get("eTag", ""),
                described.get("versionId", ""),
            )
            self.changes[target].append(change)
            self._numbers[target].add(change.number)
        token: str = told["token"]
        return token


def _command(target: str, token: str) -> list[str]:
    scheme, _, place = target.partition("://")
    if scheme == NATIVE:
        bucket, _, prefix = place.partition("/")
        return [PRESENT.python, "-m", "tests.support.cluster.native_watch", bucket, prefix, token]
    return PRESENT.command("watch", target, "--json", *(("--after", token) if token else ()))


def _environment(member: Member) -> dict[str, str]:
    app = member.app
    return {
        "PYTHONPATH": f"{ROOT}:{ROOT / 'client'}",
        "AWS_ENDPOINT_URL": app.url,
        "AWS_REGION": app.region,
        "AWS_ACCESS_KEY_ID": app.access_key,
        "AWS_SECRET_ACCESS_KEY": app.secret_key,
    }
