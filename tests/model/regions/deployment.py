"""Two regions of one machine each, and the link between them."""

from __future__ import annotations

import json
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from tests.model.reference import require
from tests.support.cluster.added_regions import backdate_reports
from tests.support.cluster.distant_regions import cut, start_cluster, two_regions
from tests.support.cluster.production import ProductionCluster
from tests.support.node_process import READY_SECONDS
from tests.support.waiting import wait_until

ROUND_TRIP_SECONDS = 0.01
"""A longer one would make each start and command of the added region take seconds more."""


class Region:
    def __init__(self, name: str, cluster: ProductionCluster) -> None:
        self.name, self.cluster = name, cluster
        [self.machine] = cluster.machines
        self.app = cluster.app(self.machine)
        self.is_running = True

    def iam(self) -> closing[Any]:
        return closing(self.app.client("iam", self.cluster.authority.file))

    def attempt(self, arguments: str) -> subprocess.CompletedProcess[str]:
        done = self.machine.anvil(arguments, check=False)
        require("Traceback" not in done.stderr, f"`anvil {arguments}` has crashed in {self.name}:\n{done.stderr}")
        return done

    def command(self, arguments: str) -> str:
        return self.machine.anvil(arguments).stdout

    def document(self, arguments: str) -> Any:
        return json.loads(self.command(f"{arguments} --format json"))

    def stop(self, *, kills: bool) -> None:
        if self.is_running and not kills:
            self.machine.stop()
        self.machine.kill()
        self.is_running = False

    def start(self) -> None:
        """Repeat the last command, as a service manager does."""
        self.machine.start()
        wait_until(lambda: self.cluster.is_ready(self.machine), f"{self.name} is ready", READY_SECONDS, 0.5)
        self.is_running = True

    def initialize(self, token: str = "") -> None:
        start_cluster(self.cluster, token)
        self.is_running = True

    def await_exit(self) -> None:
        wait_until(lambda: not self.machine.is_running, f"{self.name} has stopped", READY_SECONDS)
        self.stop(kills=True)


class Deployment:
    def __init__(self, directory: Path, stack: ExitStack) -> None:
        home, europe = stack.enter_context(two_regions(directory, (1, 1), ROUND_TRIP_SECONDS))
        self.first, self.added = Region("us-east-1", home), Region("europe", europe)
        """The region that runs the global database, and the other one. They can change places."""
        self.regions = (self.first, self.added)
        self._server_key = self.first.machine.layout.secret_encryption_key.read_text().strip()
        self.is_cut = False
        self._cut = stack.enter_context(ExitStack())

    @property
    def running(self) -> list[Region]:
        return [region for region in self.regions if region.is_running]

    def named(self, name: str) -> Region:
        return next(region for region in self.regions if region.name == name)

    def other(self, region: Region) -> Region:
        return self.added if region is self.first else self.first

    def cut(self) -> None:
        if not self.is_cut:
            self._cut.enter_context(cut(self.first.cluster, self.added.cluster))
        self.is_cut = True

    def mend(self) -> None:
        self._cut.close()
        self.is_cut = False

    def destroy(self, region: Region) -> None:
        """Leave the region with empty drives, and with the options that its restore needs."""
        region.stop(kills=True)
        region.machine.empty_drives()
        region.machine.configure({"ANVIL_SECRET_ENCRYPTION_KEY": self._server_key, "REGION": region.name})

    def skip_silence(self) -> None:
        """Skip the minutes for which the added region must be silent before it counts as lost."""
        backdate_reports(self.first.machine.layout, self.added.name)
