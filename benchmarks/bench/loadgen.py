"""Compiles the load generator, `loadgen.c`, writes request scripts for it, and runs it."""

from __future__ import annotations

import hashlib
import json
import os
import struct
import subprocess
import threading
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from benchmarks.bench.target import Target

SOURCE = Path(__file__).with_name("loadgen.c")
RECORD = struct.Struct("=IIQQq")
"""A script record: head size, a flag for a response without a body, body size and offset, and response size."""
ANY_SIZE = -1


@dataclass(frozen=True, slots=True)
class Outcome:
    """The results of one run of the load generator."""

    requests: int
    errors: int
    bytes: int
    seconds: float
    p50_ms: float
    p99_ms: float
    client_cpu_seconds: float
    reconnects: int
    last_bad_status: int
    excerpt: str

    @property
    def requests_per_second(self) -> float:
        return self.requests / self.seconds if self.seconds else 0.0

    @property
    def megabytes_per_second(self) -> float:
        return self.bytes / self.seconds / 1e6 if self.seconds else 0.0


def binary(folder: Path) -> Path:
    """Return the load generator's path in `folder`. Compile it with $CC or `cc` if it is missing or outdated."""
    version = hashlib.sha256(SOURCE.read_bytes()).hexdigest()[:16]
    built = folder / f"loadgen-{version}"
    if not built.exists():
        folder.mkdir(parents=True, exist_ok=True)
        fresh = built.with_suffix(f".{os.getpid()}")
        compiler = os.environ.get("CC", "cc")
        try:
            subprocess.run([compiler, "-O2", "-Wall", "-Wextra", "-Werror", "-o", fresh, SOURCE, "-ldl"], check=True)
        except FileNotFoundError:
            raise SystemExit(
                f"Benchmarks need a C compiler for their load generator, and there is no {compiler!r}: install one "
                "(Debian: apt-get install gcc libc6-dev), or name it in CC."
            ) from None
        fresh.rename(built)
    return built


@dataclass(frozen=True, slots=True)
class Request:
    """A signed request head, with the sizes of the request body and the expected response body."""

    head: bytes
    body_bytes: int = 0
    reply_bytes: int = ANY_SIZE
    no_reply_body: bool = False
    body_offset: int = 0


class Driver:
    """Runs the load generator. Its scripts are written to `folder`, which should be on a tmpfs."""

    def __init__(self, program: Path, folder: Path) -> None:
        self._program = program
        self._folder = folder
        self._empty = folder / "empty"
        self._empty.touch()

    def run(
        self,
        target: Target,
        requests: Iterable[Request],
        *,
        clients: int,
        seconds: float,
        most: int,
        wrap: bool,
        body: Path | None = None,
    ) -> Outcome:
        path = self._folder / f"script-{threading.get_ident()}"
        with path.open("wb") as script:
            for request in requests:
                sizes = request.body_bytes, request.body_offset, request.reply_bytes
                script.write(RECORD.pack(len(request.head), request.no_reply_body, *sizes))
                script.write(request.head)
        command = [self._program, target.address, target.ports, clients, seconds, most, int(wrap), path]
        command += [body or self._empty, *(["tls"] if target.tls else [])]
        with target.network():
            finished = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
        if finished.returncode:
            return Outcome(0, 1, 0, 0.0, 0.0, 0.0, 0.0, 0, 0, finished.stderr.strip())
        return Outcome(**json.loads(finished.stdout))
