"""Watches miss no change and keep the order within a key, whatever happens to the nodes and to the watching programs.

The long tests include a short run. For a longer one, use `make proof NAME=watch MINUTES=60`.
`PACE=0.2` leaves most of the machine to others: clients pause between requests, and faults are rarer.
"""

from __future__ import annotations

import os
import shutil
import time
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path

import pytest

from dataplane.notifications.messages import EVENT_NAMES
from tests.support.cluster.cluster import Cluster, running_cluster
from tests.support.cluster.nemesis import Nemesis
from tests.support.cluster.watch_clients import NATIVE, Change, WatchClients
from tests.support.crashes.crash_judgement import Judge
from tests.support.crashes.crash_load import PLAIN, VERSIONED, Ledgers, Load
from tests.support.metadata import rows
from tests.support.waiting import wait_until

SECONDS = 60 * float(os.environ.get("MINUTES", "0.5"))
PACE = float(os.environ.get("PACE") or "1")
PAUSE_SECONDS = 0.25 * (1 / PACE - 1)
ROUND_SECONDS = 300.0
"""After each, all that was committed until then must have been told."""
NODES = 3
CLIENTS = 4
"""Of each node, that write, copy, upload, delete and read."""
WHOLE, VERSIONS = f"s3://{PLAIN}", f"s3://{VERSIONED}"
TARGETS = WHOLE, VERSIONS, f"s3://{PLAIN}/key-1", f"{NATIVE}://{PLAIN}/key-"
CATCH_UP_SECONDS = 300.0

pytestmark = [pytest.mark.long, pytest.mark.timeout(SECONDS * 2 + 1800)]

OPTIONS = {"LOG_LEVEL": "warning", "DELETE_GRACE_SECONDS": "1", "REPAIR_GRACE_SECONDS": "5"}
COMMITTED = """
    SELECT id, key FROM journal WHERE bucket_id = %s AND id > %s AND kind = ANY (%s)
    """


def test_every_change_is_delivered_in_order(tmp_path: Path, seed: str) -> None:
    with running_cluster(tmp_path / "cluster", nodes=NODES, options=OPTIONS) as cluster:
        few_tools = not cluster.network.is_isolated or shutil.which("faketime") is None
        host = cluster.network.host("watchers")
        ledgers = Ledgers()
        nemesis = Nemesis(cluster, seed, only_processes=few_tools, clients=host, pace=PACE)
        judge = Judge(cluster.members[0].app, ledgers)
        judge.prepare()
        before = {target: max(committed(cluster, target), default=0) for target in TARGETS}
        watchers = WatchClients(cluster.members, host, TARGETS, seed, pace=PACE)
        loads = [
            Load(
                *(member.app, ledgers, f"{seed}/{member.host.name}"),
                writers=CLIENTS,
                reads=40,
                pause_seconds=PAUSE_SECONDS,
            )
            for member in cluster.members
        ]
        watchers.start()
        try:
            wait_until(lambda: watchers.begun == set(TARGETS), "all watch")
            for load in loads:
                load.start()
            try:
                until = time.monotonic() + SECONDS
                while (left := until - time.monotonic()) > 0:
                    nemesis.torment(min(left, ROUND_SECONDS))
                    catch_up(cluster, watchers, before)
                    report(nemesis, watchers, loads)
            finally:
                for load in loads:
                    load.stop()
            catch_up(cluster, watchers, before)
        finally:
            watchers.stop()
        report(nemesis, watchers, loads)
        assert problems(watchers, loads) == []
        for target in TARGETS:
            assert {change.number for change in watchers.changes[target]} <= committed(cluster, target)
        assert list(contradictions(judge, watchers)) == []


def catch_up(cluster: Cluster, watchers: WatchClients, before: Mapping[str, int]) -> None:
    """Returns when all that is committed now has been told."""
    began = time.monotonic()
    for target in TARGETS:
        numbers = committed(cluster, target, before[target])
        wait_until(
            lambda target=target, numbers=numbers: not watchers.missing(target, numbers),
            f"{target}: all of {len(numbers)} changes are told",
            CATCH_UP_SECONDS,
        )
    print(f"\n{datetime.now(UTC):%H:%M:%S} all that was committed is told, after {time.monotonic() - began:.1f} s")


def report(nemesis: Nemesis, watchers: WatchClients, loads: Sequence[Load]) -> None:
    print(f"faults: {nemesis.done.total()}, {dict(nemesis.done)}\nwatching programs: {dict(watchers.answers)}")
    answers = sum((load.answers for load in loads), Counter())
    print(f"requests: {answers.total()}, {dict(sorted(answers.items()))}")
    for target in TARGETS:
        told = list(watchers.changes[target])
        print(f"{target}: {len(told)} changes told, {len(told) - len(set(told))} of them again")
    print(f"problems: {problems(watchers, loads)}", flush=True)


def problems(watchers: WatchClients, loads: Sequence[Load]) -> list[str]:
    of_clients = [violation for clients in (watchers, *loads) for violation in clients.violations]
    return of_clients + [found for target in TARGETS for found in watchers.out_of_order(target)]


def committed(cluster: Cluster, target: str, after: int = 0) -> set[int]:
    """The numbers of the changes that the database has under the target."""
    name, _, prefix = target.partition("://")[2].partition("/")
    [(bucket_id,)] = rows(cluster.databases.global_url, "SELECT id FROM control_bucket WHERE name = %s", [name])
    found = rows(cluster.databases.regional_url, COMMITTED, [bucket_id, after, list(map(int, EVENT_NAMES))])
    return {number for number, key in found if key.startswith(prefix)}


def contradictions(judge: Judge, watchers: WatchClients) -> Iterator[str]:
    """Between what S3 lists now and what the watchers would make of all that they were told."""
    last: dict[str, Change] = {}
    for change in watchers.changes[WHOLE]:
        last[change.key] = max(change, last.get(change.key, change), key=lambda each: each.number)
    pages = judge.pages(PLAIN, "list-type=2", "Contents", ("continuation-token", "NextContinuationToken"))
    listed = {each.findtext("Key", ""): each.findtext("ETag", "").strip('"') for each in pages}
    for key, change in last.items():
        if listed.get(key, "") != change.etag:
            yield f"{key} is listed with the ETag {listed.get(key)!r}, and was told of last as {change}"
    told, there = defaultdict[str, list[str]](list), defaultdict[str, list[str]](list)
    for change in dict.fromkeys(watchers.changes[VERSIONS]):
        told[change.key].append(change.version_id)
    marker = ("key-marker", "NextKeyMarker"), ("version-id-marker", "NextVersionIdMarker")
    for each in judge.pages(VERSIONED, "versions", "*", *marker):
        if each.tag in ("Version", "DeleteMarker"):  # the newest of a key comes first
            there[each.findtext("Key", "")].insert(0, each.findtext("VersionId", ""))
    for key in there | told:
        if there[key] != told[key]:
            yield f"{key} has the versions {there[key]}, and was told of {told[key]}"
