"""Runs a real Prometheus that scrapes and evaluates its rules every second."""

from __future__ import annotations

import json
import os
import shutil
import urllib.parse
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.support.ports import free_ports
from tests.support.programs.foreign_programs import running


@dataclass(frozen=True, slots=True)
class Prometheus:
    port: int

    def is_ready(self) -> bool:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/-/ready", timeout=60):
                return True
        except OSError:
            return False

    def request(self, path: str, **parameters: str) -> Any:
        """What the API answers; an error of a query raises HTTPError."""
        url = f"http://127.0.0.1:{self.port}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        with urllib.request.urlopen(url, timeout=60) as reply:
            return json.load(reply)["data"]

    def values(self, expression: str) -> list[float]:
        return [float(series["value"][1]) for series in self.request("query", query=expression)["result"]]


@contextmanager
def running_prometheus(folder: Path, jobs: list[Any], rules: Path) -> Iterator[Prometheus]:
    program = shutil.which("prometheus")
    if program is None:
        pytest.skip("Prometheus is not installed: .ci/system-packages")
    (port,) = free_ports(1)
    configuration = {
        "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
        "rule_files": [str(rules)],
        "scrape_configs": jobs,
    }
    (folder / "prometheus.yml").write_text(yaml.safe_dump(configuration))
    command = [
        program,
        f"--config.file={folder}/prometheus.yml",
        f"--storage.tsdb.path={folder}/data",
        f"--web.listen-address=127.0.0.1:{port}",
    ]
    found = Prometheus(port)
    with running(command, dict(os.environ), folder / "log", found.is_ready):
        yield found
