"""The process that readers of files are forked from: it has loaded the libraries, and does nothing else.

A reader gets the kind of a file and the file, and answers with a letter and a text.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from dataplane.extraction.library import load_for, text_of_file
from dataplane.forks.answers import serve
from dataplane.forks.forking import fork_for_each
from dataplane.indexes.file_kinds import FileKind
from dataplane.indexes.texts import MAX_TEXT_BYTES, NoText


def _answer(task: dict[str, Any], data: bytes) -> bytes:
    try:
        text = text_of_file(data, FileKind(task["kind"]))
        return b"T" + text[:MAX_TEXT_BYTES].replace("\0", " ").encode(errors="replace")[:MAX_TEXT_BYTES]
    except NoText as reason:
        return b"N" + str(reason).encode(errors="replace")


if __name__ == "__main__":
    fork_for_each(partial(serve, answer=_answer, prepare=lambda task: load_for(FileKind(task["kind"]))))
