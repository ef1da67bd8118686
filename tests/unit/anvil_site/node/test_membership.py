"""What a process of a node makes of the steward's view, and how the view gets there."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

from anvil_site.node.cluster.membership import Membership
from anvil_site.node.cluster.membership_feed import MembershipFeed, fetch_view, follow_feed
from dataplane.contracts.storage import Peer
from gossip.view import MembershipView, MemberView
from tests.support.waiting import until


def member(name: str, state: str = "alive", region: str = "eu") -> MemberView:
    addresses = (f"/dns4/{name}/udp/7443/quic-v1", "/ip9/of-a-later-version", "/ip4/10.0.0.1/udp/7443/quic-v1")
    return MemberView(name, state, 0.0, addresses, region, "", "0.1.0", 1, 100, 50)


VIEW = MembershipView(
    (member("me"), member("b"), member("c", "suspect"), member("d", "dead"), member("e", region="us"))
)


def test_peers_are_the_others_of_the_region_that_may_answer() -> None:
    heard: list[Mapping[str, Peer]] = []
    membership = Membership()
    membership.subscribe(heard.append)
    assert not heard, "nobody has said yet that there are none"
    membership.show(MembershipView((member("me"),)))
    membership.show(VIEW)
    membership.show(dataclasses.replace(VIEW, waiting="for no peers' sake"))
    addresses = {name: ((name, 7443), ("10.0.0.1", 7443)) for name in "bc"}
    assert heard == [{}, {"b": Peer("b", addresses["b"]), "c": Peer("c", addresses["c"], suspect=True)}]
    assert membership.states == {"alive": 3, "suspect": 1, "dead": 1}
    assert membership.waiting == "for no peers' sake"


@asynccontextmanager
async def following(path: Path, seen: list[MembershipView], changed: list[str]) -> AsyncIterator[None]:
    task = asyncio.create_task(follow_feed(path, seen.append, changed.append))
    yield
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task


async def test_workers_follow_the_steward_and_the_next_one(tmp_path: Path) -> None:
    path, seen, changed = tmp_path / "membership", list[MembershipView](), list[str]()
    async with following(path, seen, changed):
        for waiting in ("the first steward", "the second steward"):
            feed = MembershipFeed()
            async with feed.serving(path):
                feed.show(MembershipView(VIEW.members, waiting))
                await until(lambda said=waiting: seen and seen[-1].waiting == said, waiting)
                feed.show(VIEW)
                await until(lambda: seen[-1] == VIEW, "the next view")
                assert await asyncio.to_thread(fetch_view, path, 10.0) == VIEW
                feed.publish_invalidations(["bucket:photos", waiting])
                await until(lambda said=waiting: changed[-2:] == ["bucket:photos", said], "the change")
