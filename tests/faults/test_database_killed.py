"""The database away, then killed under a commit: clients are told to come again, never that something was stored."""

from __future__ import annotations

import http.client
import os
import signal
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from tests.integration.node.conftest import Node
from tests.support.crashes.crash_load import content
from tests.support.process_tree import children_of, signal_all
from tests.support.s3_node import App, Reply
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

BUCKET = "data"
SMALL, SHARDED = content("small", 1_000), content("sharded", 300_000)
ANSWER_SECONDS = 30.0
"""More than a request may wait for a connection to the database."""


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    node = Node(tmp_path_factory.mktemp("node") / "d")
    try:
        node.wait_ready()
        yield node
    finally:
        node.kill()


@pytest.fixture(scope="module")
def app(node: Node) -> App:
    given = node.credentials
    url = node.description["api_url"]
    app = App(url, given["AWS_REGION"], given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"])
    assert app.raw("PUT", f"/{BUCKET}").status == 200
    assert app.raw("PUT", f"/{BUCKET}/kept", body=SHARDED).status == 200
    return app


def server_processes(node: Node) -> list[int]:
    """The server's first process and all that it forked."""
    server = node.children()["postgres"]
    return [server, *children_of(server)]


@contextmanager
def database_away(node: Node) -> Iterator[None]:
    """Killed, and nobody starts it again until the end of the block."""
    os.kill(node.process.pid, signal.SIGSTOP)
    try:
        signal_all(server_processes(node), signal.SIGKILL)
        yield
    finally:
        os.kill(node.process.pid, signal.SIGCONT)


def wait_served(app: App) -> None:
    def served() -> bool:
        try:
            return app.raw("GET", f"/{BUCKET}/kept").body == SHARDED
        except OSError, http.client.HTTPException:
            return False

    for _ in range(6):  # each connection meets one of the workers
        wait_until(served, "objects are served again")


REQUESTS: dict[str, Callable[[App], Reply]] = {
    "put inline": lambda app: app.raw("PUT", f"/{BUCKET}/new", body=SMALL),
    "put sharded": lambda app: app.raw("PUT", f"/{BUCKET}/new", body=SHARDED),
    "put with a condition": lambda app: app.raw("PUT", f"/{BUCKET}/new", body=SMALL, headers={"If-None-Match": "*"}),
    "copy": lambda app: app.raw("PUT", f"/{BUCKET}/new", headers={"x-amz-copy-source": f"/{BUCKET}/kept"}),
    "delete": lambda app: app.raw("DELETE", f"/{BUCKET}/kept"),
    "create upload": lambda app: app.raw("POST", f"/{BUCKET}/new", "uploads"),
    "get": lambda app: app.raw("GET", f"/{BUCKET}/kept"),
    "list": lambda app: app.raw("GET", f"/{BUCKET}", "list-type=2"),
    "create bucket": lambda app: app.raw("PUT", "/another-bucket"),
    "list buckets": lambda app: app.raw("GET", "/"),
}


def test_while_the_database_is_away_clients_are_told_to_come_again(node: Node, app: App) -> None:
    answers: dict[str, Reply] = {}
    took: dict[str, float] = {}

    def ask(name: str) -> None:
        began = time.monotonic()
        answers[name] = REQUESTS[name](app)
        took[name] = time.monotonic() - began

    with database_away(node):
        threads = [threading.Thread(target=ask, args=(name,)) for name in REQUESTS]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join(ANSWER_SECONDS)
    assert answers.keys() == REQUESTS.keys(), "some were not answered in time"
    wrong = {
        name: reply for name, reply in answers.items() if reply.status != 503 or "retry-after" not in reply.headers
    }
    assert not wrong
    wait_served(app)
    assert app.raw("GET", f"/{BUCKET}/new").status == 404
    assert max(took.values()) < ANSWER_SECONDS
    assert [line for line in node.log_lines() if "exception" in line] == [], "tracebacks are for mistakes of ours"


@pytest.mark.parametrize("body", [SMALL, SHARDED], ids=["inline", "sharded"])
def test_a_commit_that_the_kill_met_is_not_acknowledged(node: Node, app: App, body: bytes) -> None:
    """The server stands still, the write waits for it, then it dies: whether it was stored nobody knows."""
    key = f"/{BUCKET}/met-{len(body)}"
    # A worker that has not written since the database was last killed finds out by its first write.
    wait_until(lambda: app.raw("PUT", key, body=b"before").status == 200, "objects are stored again")
    replies: list[Reply] = []
    asking = threading.Thread(target=lambda: replies.append(app.raw("PUT", key, body=body)))
    signal_all([node.children()["postgres"]], signal.SIGSTOP)  # first, so that it forks none that is not stopped
    frozen = server_processes(node)
    signal_all(frozen, signal.SIGSTOP)
    try:
        asking.start()
        asking.join(1.0)
        assert all(each.status == 503 for each in replies), "it was acknowledged without the database"
    finally:
        signal_all(frozen, signal.SIGKILL)
    asking.join(ANSWER_SECONDS)
    [reply] = replies
    wait_served(app)
    if reply.status == 200:  # The write had no connection yet, and got one to the restarted server.
        assert app.raw("GET", key).body == body
    else:
        assert (reply.status, reply.code) == (503, "ServiceUnavailable")
        assert reply.headers["retry-after"]
        assert app.raw("GET", key).body in (b"before", body)
