"""A region that a token has added, 80 ms from the first, serves through cuts and through the failovers of both.

Run this with `make proof NAME=regions` on a quiet machine. It compares the figures with their targets, and prints them
beside those of MinIO's site replication, which has one machine at each site.
"""

from __future__ import annotations

import statistics
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import pytest

from anvil_durability.databases.postgres import REGIONAL_DATABASE
from tests.model.regions.clients import VERSIONING
from tests.support.cluster.added_regions import connect
from tests.support.cluster.distant_regions import cut, two_regions
from tests.support.cluster.site_timings import (
    WRITES_PER_SECOND,
    Writer,
    await_link,
    read_seconds,
    replication_delays,
    revocation_delays,
    slowdown_in_cuts,
)
from tests.support.node_process import READY_SECONDS
from tests.support.programs.minio_sites import minio_sites
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(3600)

ROUND_TRIP_SECONDS = 0.08
PAUSE = "longest pause at the site that is cut off (s)"
SLOWDOWN = "median time of its requests during the cuts, relative to before"
REVOCATION = "from a revocation to its effect at the other site, at most (s)"
DELAY = f"delay of a copy at {WRITES_PER_SECOND} writes a second, 99th percentile (s)"
SWITCH = "longest pause of writes in a planned switch (s)"
FAILOVER = "from the failover command to the first write under the old name (s)"
TARGETS = {PAUSE: 5.0, SLOWDOWN: 1.2, REVOCATION: 1.0, DELAY: 2.0, SWITCH: 5.0, FAILOVER: 30.0}

Figures = dict[str, dict[str, float]]
"""By product and row."""


@pytest.fixture(scope="module")
def figures() -> Iterator[Figures]:
    found: Figures = defaultdict(dict, target=TARGETS)
    yield found
    print(f"\n\n{'':72}{''.join(f'{product:>8}' for product in found)}")
    for row in TARGETS:
        print(f"{row:72}" + "".join(f"{each[row]:8.2f}" if row in each else f"{'-':>8}" for each in found.values()))


def record(figures: Figures, measured: dict[str, float]) -> None:
    """Record Anvil's figures, and require that they meet their targets."""
    figures["Anvil"] |= measured
    assert not {row: value for row, value in measured.items() if value > TARGETS[row]}


def percentile_99(values: list[float]) -> float:
    return statistics.quantiles(values, n=100, method="inclusive")[-1]


def test_a_region_pauses_briefly_for_cuts_and_for_a_failover_of_the_global_database(
    tmp_path: Path, figures: Figures
) -> None:
    with two_regions(tmp_path, (3, 1), ROUND_TRIP_SECONDS) as (home, europe):
        app = europe.app(europe.machines[0])
        await_link(app, "photos")
        writer = Writer(app, "photos")
        with writer.running():
            slowdown = slowdown_in_cuts(writer, app, lambda: cut(home, europe))
            pause = writer.longest_pause
            (primary := home.primary).kill()
            killed_at = time.monotonic()
            await_link(app, "after-failover")
            print(f"A bucket was created {time.monotonic() - killed_at:.1f} s after the primary was killed.")
        print(f"With that failover, the longest pause was {writer.longest_pause:.1f} s.")
        revocations = revocation_delays(home.app(home.others(primary)[0]), app)
        record(figures, {PAUSE: pause, SLOWDOWN: slowdown, REVOCATION: max(revocations)})
        assert (writer.failures, writer.longest_pause <= TARGETS[PAUSE]) == ([], True)


def test_a_region_that_is_cut_off_fails_over_and_restarts(tmp_path: Path) -> None:
    with two_regions(tmp_path, (1, 3), ROUND_TRIP_SECONDS) as (home, europe):
        primary = europe.primary
        survivor = europe.others(primary)[0]
        await_link(europe.app(survivor), "photos")
        writer = Writer(europe.app(survivor), "photos")
        with cut(home, europe):
            with writer.running():
                writer.watch(5)
                primary.kill()
                writer.watch(5)
            print(f"The failover paused writes for {writer.longest_pause:.1f} s.")
            for machine in europe.others(primary):
                machine.kill()
            for machine in europe.machines:
                machine.start()
            europe.wait_until_complete()
            assert europe.app(primary).raw("GET", "/photos/0").status == 200
        for number, machine in enumerate(europe.machines):
            await_link(europe.app(machine), f"after-{number}")
        wait_until(
            lambda: not survivor.anvil("cluster status", check=False).returncode, "all is well", READY_SECONDS, 2
        )
        assert len(home.machines[0].database_status.members) == 1


def test_a_standby_follows_closely_and_takes_over_quickly(tmp_path: Path, figures: Figures) -> None:
    with two_regions(tmp_path, (3, 1), ROUND_TRIP_SECONDS) as (home, europe):
        near, far = home.machines[0], europe.machines[0]
        here, there = home.app(near), europe.app(far)
        await_link(here, "steady")
        assert here.raw("PUT", "/steady", "versioning", body=VERSIONING.encode()).status == 200
        near.anvil("admin standbys add --bucket steady --region europe")
        wait_until(lambda: "following" in far.anvil("admin standbys list").stdout, "it follows", pause_seconds=1)
        with connect(far.layout, REGIONAL_DATABASE) as standby:  # No client can read a standby.
            keys = "SELECT key FROM object_version"
            delays = replication_delays(here, "steady", lambda: [key for (key,) in standby.execute(keys)])

        writer = Writer(here, "steady")
        with writer.running():
            writer.watch(2)
            for machine in (near, far):
                machine.anvil("admin standbys switch --bucket steady")
                writer.watch(2)
        assert {failure[:3] for failure in writer.failures} <= {"503"}

        with cut(home, europe):
            began = time.monotonic()
            far.anvil("admin regions promote --yes")
            promoted = time.monotonic()
            far.anvil("admin regions failover --name us-east-1 --yes")
            wait_until(lambda: there.raw("PUT", "/steady/after-failover").status == 200, "the standby takes writes")
            failover = time.monotonic() - promoted
            print(f"The promotion before the failover took {promoted - began:.1f} s.")
            assert here.raw("PUT", "/steady/cut-off").status == 200
        wait_until(lambda: there.raw("GET", "/steady/cut-off").status == 200, "the first region returns", 300, 1)
        record(figures, {DELAY: percentile_99(delays), SWITCH: writer.longest_pause, FAILOVER: failover})


def test_forwarding_costs_one_round_trip_and_little_bandwidth(tmp_path: Path) -> None:
    with two_regions(tmp_path, (1, 1), ROUND_TRIP_SECONDS) as (home, europe), home.machines[0].host.entered():
        here, there = home.app(home.machines[0]), europe.app(europe.machines[0])
        for app, bucket in ((here, "near"), (there, "far")):
            await_link(app, bucket)
            assert app.raw("PUT", f"/{bucket}/small", body=b"small").status == 200
        assert there.raw("PUT", "/far/large", body=bytes(32 << 20)).status == 200
        wait_until(lambda: here.raw("GET", "/far/small").status == 200, "the first region knows the second")
        trips = (read_seconds(here, "/far/small") - read_seconds(here, "/near/small")) / ROUND_TRIP_SECONDS
        rate = read_seconds(there, "/far/large") / read_seconds(here, "/far/large")
        print(
            f"A forwarded request took {trips:.2f} more round trips, and a download had {rate:.2f} of the direct rate."
        )
        assert (trips <= 1.15, rate >= 0.8) == (True, True)


def test_minio_goes_through_the_same_cuts(tmp_path: Path, figures: Figures) -> None:
    with minio_sites(tmp_path, ROUND_TRIP_SECONDS) as (network, home, europe):
        for bucket in ("steady", "photos"):
            await_link(europe.app, bucket)
        newest = ""

        def arrived() -> list[str]:
            """Use a listing, because MinIO forwards a read of a missing object to the other site."""
            nonlocal newest
            keys = [key.text or "" for key in europe.app.raw("GET", "/steady", f"marker={newest}").xml.iter("Key")]
            if keys and int(keys[-1]) - int(newest or -1) == len(keys):
                newest = keys[-1]
            return keys

        delays = replication_delays(home.app, "steady", arrived)
        revocations = revocation_delays(home.app, europe.app)
        writer = Writer(europe.app, "photos")
        with writer.running():
            slowdown = slowdown_in_cuts(writer, europe.app, lambda: network.cut([home.host], [europe.host]))
        print(f"{len(writer.failures)} of MinIO's requests failed.")
        measured = (writer.longest_pause, slowdown, max(revocations), percentile_99(delays))
        figures["MinIO"] = dict(zip((PAUSE, SLOWDOWN, REVOCATION, DELAY), measured, strict=True))
