"""What the steps need of one node or of three machines: S3, commands, the REST API, metrics and the drives."""

from __future__ import annotations

import json
import random
import secrets
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import requests
from prometheus_client.parser import text_string_to_metric_families

from tests.model.reference import Violation, require
from tests.support.s3_node import App
from tests.support.waiting import wait_until

KEY, KEY_ID, PREVIOUS_KEYS = (f"ANVIL_SECRET_ENCRYPTION_{name}" for name in ("KEY", "KEY_ID", "PREVIOUS_KEYS"))
COMMAND_SECONDS = 600
WAIT_SECONDS = 300
PACKING = {"PACK_AFTER_SECONDS": "1"}
SNAPSHOTS = {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "3"}


def common_options() -> dict[str, str]:
    return {
        KEY: secrets.token_hex(32),
        KEY_ID: "primary",
        "WORKERS": "1",
        "COMPRESS_OBJECTS": ".log",
        "DELETE_GRACE_SECONDS": "1",
        "LIFECYCLE_DAY_SECONDS": "10",
        "METADATA_SNAPSHOT_TIME_PERCENT": "20",  # The pause after a snapshot outlasts a restart with another value.
    }


@dataclass(frozen=True)
class Outcome:
    """The result of a command."""

    status: int
    output: str
    messages: str

    @property
    def json(self) -> Any:
        require(self.output, f"The command has printed no result. {self}")
        return json.loads(self.output)

    def __str__(self) -> str:
        return f"Its status is {self.status}:\n{self.output}{self.messages[-5000:]}"


class Deployment(ABC):
    is_concurrent: bool
    """Whether clients and background jobs run all the time, instead of being steps."""
    authority_file = ""
    """The certificate authority of the S3 endpoints, if they use TLS."""

    def __init__(self) -> None:
        self.options = common_options()
        """The options of all later starts and commands."""
        self.credentials: dict[str, str] = {}
        self._token = ""

    @property
    @abstractmethod
    def apps(self) -> list[App]:
        """The first access key, once for each running node."""

    @property
    @abstractmethod
    def stores(self) -> list[Path]: ...

    @abstractmethod
    def require_running(self) -> None: ...

    @abstractmethod
    def restart(self, jobs: Mapping[str, str] | None = None) -> None:
        """Restart each node in order, with `options`. On one node, `jobs` are options for this one start."""

    @abstractmethod
    def enable(self, jobs: Mapping[str, str]) -> None:
        """Make sure that the background jobs with these options run."""

    @abstractmethod
    def start_anew(self) -> None:
        """Destroy all drives, and set up an empty deployment with the same options."""

    @abstractmethod
    def lose_drives(self, chance: random.Random) -> int:
        """Destroy drives that the running deployment can do without, and return their number."""

    @abstractmethod
    def replace_drives(self) -> None: ...

    @abstractmethod
    def kill(self, chance: random.Random) -> None:
        """Kill all processes of one node."""

    @abstractmethod
    def cut_power(self, chance: random.Random) -> None:
        """End all nodes, and lose what their drives have not flushed."""

    @abstractmethod
    def kill_all(self, chance: random.Random) -> list[Path]:
        """Kill all nodes, and return drives that suffice to read everything."""

    @abstractmethod
    def boot(self) -> None:
        """Start the nodes that are not running, and wait until all are ready."""

    @abstractmethod
    def _execute(self, arguments: list[str], options: Mapping[str, str]) -> subprocess.CompletedProcess[str]:
        """Run `anvil` beside a node, with exactly these options."""

    @abstractmethod
    def _request(self, method: str, path: str, **arguments: Any) -> requests.Response:
        """Send a request to a node's admin port."""

    def command(
        self,
        *arguments: object,
        status: int | None = 0,
        options: Mapping[str, str] | None = None,
        json_flag: str = "--format=json",
    ) -> Outcome:
        """Run a command, which must exit with `status` unless that is None."""
        words = [*map(str, arguments), json_flag]
        done = self._execute(words, self.options if options is None else options)
        outcome = Outcome(done.returncode, done.stdout, done.stderr)
        has_failed = status not in (None, outcome.status) or "Traceback" in outcome.messages
        require(not has_failed, f"`anvil {' '.join(words)}` has failed. {outcome}")
        return outcome

    def rest(self, method: str, path: str, **fields: Any) -> Any:
        def send() -> requests.Response:
            return self._request(method, path, json=fields or None, headers={"Authorization": f"Token {self._token}"})

        if not self._token or (reply := send()).status_code == 401:
            user, password = (self.credentials[f"ANVIL_ADMIN_{name}"] for name in ("USER", "PASSWORD"))
            self._token = self._request("POST", "token/", json={"username": user, "password": password}).json()["token"]
            reply = send()
        require(reply.ok, f"{method} {path} failed with {reply.status_code}: {reply.text[:500]}")
        return reply.json() if reply.content else None

    def wait(
        self, condition: Callable[[], Any], what: str, pause_seconds: float = 0.3, timeout_seconds: float = WAIT_SECONDS
    ) -> Any:
        def poll() -> Any:
            self.require_running()
            return condition()

        try:
            return wait_until(poll, what, timeout_seconds, pause_seconds)
        except AssertionError as error:
            raise Violation(str(error)) from error

    def wait_for_job(self, job: str) -> None:
        """Wait for a run of a periodic job that begins after this call."""
        runs = partial(self.metric, "anvil_job_runs_total", job=job, outcome="done")
        wanted = runs() + 1 + len(self.apps)
        self.wait(lambda: runs() >= wanted, f"the job {job} has run")

    def metric(self, name: str, **labels: str) -> float:
        """Return the sum of the samples with these labels on all nodes."""
        pages = (app.raw_signed("GET", "/metrics", {"Host": "node"}, b"").body.decode() for app in self.apps)
        lines = "\n".join(line for page in pages for line in page.splitlines() if line.startswith(name))
        samples = (sample for family in text_string_to_metric_families(lines) for sample in family.samples)
        return sum(each.value for each in samples if labels.items() <= each.labels.items())
