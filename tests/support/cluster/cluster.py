"""A test cluster whose nodes share only their databases and secrets, as in production.

All its processes and mounts are cleaned up, even if a test fails or is interrupted.
"""

from __future__ import annotations

import itertools
import secrets
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.support.cluster.database import shared_databases
from tests.support.cluster.member import Member
from tests.support.cluster.network import Host, Network
from tests.support.crashes.damaged_node import small_drive
from tests.support.node_process import PRESENT, Software
from tests.support.postgres import Databases

TENANT = "acme"


class Cluster:
    """`members`; `network` and `database` to cut them off; `add()` makes one more, which is not started yet."""

    def __init__(
        self, directory: Path, network: Network, database: Host, databases: Databases, options: Mapping[str, str]
    ) -> None:
        self.network = network
        self.database = database
        self.databases = databases
        self.members: list[Member] = []
        self._numbers = itertools.count(1)
        self._directory = directory
        self._names = directory / "hosts"
        self._drives = ExitStack()
        self._options = {
            "GLOBAL_DATABASE_URL": databases.global_url,
            "REGIONAL_DATABASE_URL": databases.regional_url,
            "JWT_SECRET": secrets.token_urlsafe(24),
            "ANVIL_SECRET_ENCRYPTION_KEY": secrets.token_hex(32),
            "CLUSTER_SECRET": secrets.token_urlsafe(24),
            "ENABLE_MDNS": "false",
            **options,
        }

    def add(self, options: Mapping[str, str] | None = None, *, drive_mib: int = 0) -> Member:
        """With `drive_mib` its second store is a small drive of its own: see `full` and `read_only`."""
        name = f"anvil{next(self._numbers)}"
        path = self._directory / name / "d1"
        stores = {}
        if drive_mib:
            drive = path.with_name("d2")
            self._drives.enter_context(small_drive(drive, mib=drive_mib))
            stores = {"STORAGE_PATH": f"{path},{drive}"}
        member = Member(self.network.host(name), path, self._names, {**self._options, **stores, **(options or {})})
        self.members.append(member)
        self._names.write_text(self.network.names())
        return member

    @contextmanager
    def one_more(self, options: Mapping[str, str] | None = None) -> Iterator[Member]:
        """A member for the time of the block, not started yet."""
        member = self.add(options)
        member.access = self.members[0].access
        try:
            yield member
        finally:
            member.end()
            self.members.remove(member)

    def make_first_app(self) -> None:
        """The commands of docs/deploy/one-node.md, on the first node."""
        admin = self.members[0].anvil
        admin("tenants_create", "--name", TENANT)
        issued = self.new_app("main")
        for member in self.members:
            member.access = issued

    def new_app(self, name: str, member: Member | None = None) -> Mapping[str, str]:
        """An app with all rights; `client_id` and `client_secret`."""
        admin = (member or self.members[0]).anvil
        of_app = ("--tenant-name", TENANT, "--app-name", name)
        issued: Mapping[str, str] = admin("apps_create", *of_app)
        admin("policies_grant", *of_app, "--action", "*", "--resource", "*")
        return issued

    def others(self, *left_out: Member) -> Sequence[Member]:
        return [member for member in self.members if member not in left_out]

    def end(self) -> None:
        """Nodes first, then what they were on."""
        for member in self.members:
            member.end()
        self._drives.close()


@contextmanager
def running_cluster(
    directory: Path,
    *,
    nodes: int,
    options: Mapping[str, str] | None = None,
    pooled: bool = False,
    migrated: bool = False,
    isolated: bool = True,
    software: Software = PRESENT,
) -> Iterator[Cluster]:
    """`nodes` that start at once on empty databases, ready, with a first app. See `shared_databases` for the flags.

    The calling thread is on their network inside the block, and nowhere else. A test that uses gRPC in its own
    process needs `isolated=False`, because gRPC connects from a thread pool that the whole process shares.
    """
    with empty_cluster(directory, options=options, pooled=pooled, migrated=migrated, isolated=isolated) as cluster:
        for _ in range(nodes):
            cluster.add().software = software
        first, *others = cluster.members
        first.start("--init-cluster")
        for member in others:
            member.options["BOOTSTRAP_ADDRS"] = first.cluster_address
            member.start()
        for member in cluster.members:
            member.wait_ready()
        cluster.make_first_app()
        yield cluster


@contextmanager
def empty_cluster(
    directory: Path,
    *,
    options: Mapping[str, str] | None = None,
    pooled: bool = False,
    migrated: bool = False,
    isolated: bool = True,
) -> Iterator[Cluster]:
    """The same before its first node."""
    network = Network(isolated=isolated)
    try:
        database, tests = network.host("database"), network.host("tests")
        with (
            shared_databases(directory / "database", database, pooled=pooled, migrated=migrated) as databases,
            tests.entered(),
        ):
            cluster = Cluster(directory, network, database, databases, options or {})
            try:
                yield cluster
            finally:
                cluster.end()
    finally:
        network.close()
