"""Runs a real Redis server without persistence."""

from __future__ import annotations

import os
from contextlib import AbstractContextManager
from pathlib import Path

from tests.support.programs.foreign_programs import Program, accepts, installed, running


def redis_server(directory: Path, port: int) -> AbstractContextManager[Program]:
    program = installed("redis-server", "redis-server")
    command = [program, "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", str(directory)]
    return running(command, os.environ, directory / "redis.log", lambda: accepts(port))
