"""The process that loads the readers once and forks an extraction process for each file."""

from __future__ import annotations

import time
from functools import partial
from typing import Any, Final

from dataplane.runtime.sandbox.fork_loop import fork_for_each
from dataplane.runtime.sandbox.task_protocol import serve
from dataplane.search.extraction.extractor import encode_answer
from dataplane.search.extraction.file_kinds import Label
from dataplane.search.extraction.readers import read_file
from dataplane.search.extraction.results import collect

_READING_SHARE: Final = 0.85
"""The share of the CPU limit after which reading stops, so that partial text is sent before the process is killed."""


def _answer(task: dict[str, Any], data: bytes) -> bytes:
    deadline = task["cpu_seconds"] * _READING_SHARE
    pieces = read_file(data, Label(*task["label"]), whole=task["whole"])
    return encode_answer(collect(pieces, lambda: time.process_time() > deadline))


if __name__ == "__main__":
    fork_for_each(partial(serve, answer=_answer))
