"""No way of logging a name gets it into the debug bundle, and what helps a developer stays."""

from __future__ import annotations

import io
import json
import logging
from collections.abc import Iterator

import pytest

from anvil_site.management.redaction import redact_log_line, redact_text
from anvil_site.observability import logs
from dataplane.errors import NoSuchKey

pytestmark = pytest.mark.slow  # the first use loads all modules of the server

NAMES = (
    "patients/Zelda-hiv.pdf",
    "Zelda",
    "a: Zelda; b",
    "x\" Zelda 'y",
    "a\nZelda b",
    '{"Zelda": 1}',
    "zelda.NoSuchKey",
)


@pytest.fixture(autouse=True)
def restore_logging() -> Iterator[None]:
    root = logging.getLogger()
    handlers, level = root.handlers[:], root.level
    root.handlers.clear()
    yield
    root.handlers[:] = handlers
    root.setLevel(level)


def log_of(name: str, form: str) -> list[str]:
    stream = io.StringIO()
    logs.configure("info", process="worker-1", form=form, stream=stream)
    logger = logging.getLogger("anvil.test")
    fields = {"reason": f"[Errno 28] No space left on device: {name}", "path": f"/b/{name}", "new": [{name: name}]}
    logger.warning("Task failed; it will be retried", extra={"kind": "Replicate", "tries": 3, **fields})
    logger.warning("Response aborted: %s", name, extra={"path": "/mnt/d1"})
    try:
        raise NoSuchKey(name)
    except NoSuchKey:
        logger.exception(name)
    for handler in logging.getLogger().handlers:
        handler.close()
    return stream.getvalue().split("\n")


@pytest.mark.parametrize("form", ["json", "text"])
@pytest.mark.parametrize("name", NAMES)
def test_names_are_removed_from_every_part_of_a_line(name: str, form: str) -> None:
    lines = log_of(name, form)
    assert "zelda" in "".join(lines).lower()
    redacted = "".join(redact_log_line(line, ()) for line in lines)
    assert "zelda" not in redacted.lower()
    assert "Task failed; it will be retried" in redacted
    assert "zelda" not in redact_text(str(NoSuchKey(name))).lower()


def test_diagnostics_are_kept() -> None:
    task, response, failure = (json.loads(redact_log_line(line, ["/mnt/d1"])) for line in log_of(NAMES[0], "json")[:3])
    assert (task["kind"], task["tries"]) == ("Replicate", 3)
    assert task["reason"] == "[Errno 28] No space left on device: [removed]"
    assert (response["message"], response["path"]) == ("Response aborted: [removed]", "/mnt/d1")
    assert "in log_of\n" in failure["exception"]
    assert "\nNoSuchKey: " in failure["exception"]
