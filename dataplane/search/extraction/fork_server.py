"""The process that loads the file format parsers once, and forks a child to extract the text of each file."""

from __future__ import annotations

import time
from functools import partial
from typing import Any, Final

from dataplane.runtime.sandbox.fork_loop import run_fork_server
from dataplane.runtime.sandbox.task_protocol import serve
from dataplane.search.extraction.extractor import encode_response
from dataplane.search.extraction.file_kinds import FileLabel
from dataplane.search.extraction.readers import read_file
from dataplane.search.extraction.results import collect

_READING_SHARE: Final = 0.85
"""The share of the CPU limit after which reading stops, so that partial text is sent before the process is killed."""


def _handle(task: dict[str, Any], data: bytes) -> bytes:
    deadline = task["cpu_seconds"] * _READING_SHARE
    pieces = read_file(data, FileLabel(*task["label"]), whole=task["whole"])
    return encode_response(collect(pieces, lambda: time.process_time() > deadline))


if __name__ == "__main__":
    run_fork_server(partial(serve, answer=_handle))
