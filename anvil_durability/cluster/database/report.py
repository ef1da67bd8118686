"""The report that database agents exchange, and the decisions and the status that follow from it."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Collection, Mapping, Sequence

from anvil_durability.cluster.database.state import MANUAL
from anvil_durability.cluster.database.status import ClusterDatabaseStatus, DatabaseMemberStatus, MemberRole
from anvil_durability.cluster.membership import Member
from anvil_durability.databases.binaries import OPTION


@dataclasses.dataclass(frozen=True, slots=True)
class AgentReport:
    generation: int = 0
    hosts: tuple[Member, ...] = ()
    is_primary: bool = False
    is_standalone: bool = False
    """Whether the node runs the database with mirrors instead of Patroni."""
    is_recovering: bool = False
    has_copy: bool = False
    can_host: bool = True
    """Whether the programs of a database node are installed."""
    problems: Sequence[str] = ()
    elects_alone: bool = False
    """Whether the node has a copy, and needs no other node to become the primary."""
    is_full: bool = False
    """Whether the drive of the node's copy has used half of its reserve."""
    postgres_version: int = 0
    """The major version of the node's programs, or 0 if it is unknown."""
    store: str = ""
    """The ID of the node's primary store."""
    mirror_store: str = ""
    mirror_position: int = 0
    offers_reads: bool = False
    """Whether the node answers reads, because no primary does."""
    tls_digest: str = ""
    """The digest of the TLS files that the tunnel, etcd and Patroni all use, or "" while they differ."""
    connection_limit: int = 0
    """The `max_connections` of the node's server, or 0 if it is unknown."""
    size_bytes: int = 0
    """The size of the node's copy without its WAL, or 0 if it is unknown."""
    is_damaged: bool = False
    """Whether a scrub has found damage in the node's copy."""
    is_stuck: bool = False
    """Whether the node neither replicates nor makes progress with a new copy."""
    reaches: Sequence[str] = ()
    """The database nodes that respond to this one."""
    follows: str = ""
    """The primary that this node reaches."""
    # Only the primary reports the remaining fields.
    term: int = 0
    """A number that grows with each election, or 0 for a standalone database and for version 0.1."""
    is_strict: bool = False
    voters: Sequence[str] = ()
    lag_bytes: Mapping[str, int] = dataclasses.field(default_factory=dict)
    """The lag of each streaming standby."""
    synchronous: Sequence[str] = ()
    wanted_connections: int = 0
    position: int = 0
    recent_position: int = 0
    """The WAL position that a standby or mirror must have reached to count as a copy."""

    def encode(self, previous: AgentReport | None = None) -> bytes:
        """Return the report as one line. With `previous`, it has only the fields that differ."""
        fields = {name: getattr(self, name) for name in self.__dataclass_fields__}  # `asdict` would copy every value.
        if previous is not None:
            fields = {name: value for name, value in fields.items() if value != getattr(previous, name)}
        return json.dumps(fields, default=dataclasses.asdict).encode() + b"\n"

    @classmethod
    def decode(cls, line: bytes, previous: AgentReport | None = None) -> AgentReport:
        """Parse a report or its changes since `previous`, ignoring the fields of later versions. Raises ValueError."""
        found = {name: value for name, value in json.loads(line).items() if name in cls.__dataclass_fields__}
        if "hosts" in found:
            found["hosts"] = tuple(Member(host["name"], host["address"], host["port"]) for host in found["hosts"])
        return dataclasses.replace(previous or cls(), **found)


def find_primary(reports: Mapping[Member, AgentReport], generation: int) -> Member | None:
    """Return the primary of the newest known generation and term. Among equals, the last of the `reports` wins."""
    newest = max([generation, *(report.generation for report in reports.values())])
    claims = [member for member, report in reports.items() if report.is_primary and report.generation == newest]
    return max(reversed(claims), key=lambda member: reports[member].term, default=None)


def is_handover_complete(wanted: Sequence[Member], primary: Member, report: AgentReport) -> bool:
    """Return whether all wanted database nodes vote and have a synchronous copy."""
    return all(host.name in report.voters and (host == primary or host.name in report.synchronous) for host in wanted)


def is_dispensable(node: Member, reports: Mapping[Member, AgentReport], primary: AgentReport | None) -> bool:
    """Return whether a majority of the database nodes, not counting `node`, have current copies without damage."""
    if primary is None or not primary.recent_position:
        return False
    allowed_lag = primary.position - primary.recent_position
    current = {name for name in primary.synchronous if primary.lag_bytes[name] <= allowed_lag}
    others = {host: reports[host] for host in primary.hosts if host != node and host in reports}
    intact = [host for host, report in others.items() if report.has_copy and not report.is_damaged]
    return sum(others[host].is_primary or host.name in current for host in intact) > len(primary.hosts) // 2


def next_hosts(
    wanted: Sequence[Member], primary: Member, report: AgentReport, reachable: Collection[Member]
) -> tuple[Member, ...]:
    """Return the nodes that should run the database. A working voter stays until its successor has taken over."""
    is_complete = is_handover_complete(wanted, primary, report)
    staying = [
        host
        for host in report.hosts
        if host in wanted or (host in reachable and host.name in report.voters and not is_complete) or host == primary
    ]
    return tuple(dict.fromkeys([*staying, primary, *wanted]))


def summarize(
    hosts: Sequence[Member], wanted: Sequence[Member], reports: Mapping[Member, AgentReport], generation: int
) -> ClusterDatabaseStatus:
    """Build the status from the reports of the nodes that respond."""
    reports = {member: report for member, report in reports.items() if report.generation == generation}
    primary = find_primary(reports, generation)
    view = reports[primary] if primary is not None else AgentReport()

    def role(host: Member) -> MemberRole:
        if host not in reports:
            return "unreachable"
        return "primary" if host == primary else "standby" if host.name in view.lag_bytes else "starting"

    members = tuple(
        DatabaseMemberStatus(
            host.name,
            host.address,
            role(host),
            is_synchronous=host in reports and host.name in view.synchronous,
            lag_bytes=view.lag_bytes.get(host.name) if host in reports else None,
            is_voter=host.name in view.voters,
            is_leaving=host not in wanted,
        )
        for host in hosts
    )
    working = {each.name for each in members if each.is_voter and (each.role == "primary" or each.is_synchronous)}
    # The standbys elect among themselves. Nodes of version 0.3.0 do not report whom they reach.
    cut_off = [
        host for host, each in reports.items() if host.name in working and working - {*(each.reaches or working)}
    ]
    connected = len(working) - max(len(cut_off) - 1, bool(cut_off))  # One end of a cut link is still of use.
    tolerated = max(0, connected - len(view.voters) // 2 - 1) if view.is_strict else 0
    problems = [problem for member in members if (problem := _member_problem(member, view, reports))]
    problems += [f"{host.name}: {text}" for host in hosts if host in reports for text in reports[host].problems]
    problems += [
        f"{host.name} has the programs of PostgreSQL {report.postgres_version}, but the primary runs version "
        f"{view.postgres_version}. Set {OPTION} there to the primary's version, and restart the node. Only "
        "`anvil database upgrade` changes the version of the database."
        for host, report in reports.items()
        if host in hosts and view.postgres_version and report.postgres_version not in (0, view.postgres_version)
    ]
    if primary is None:
        problems.insert(0, _no_primary_problem(hosts, reports))
    elif not view.is_standalone and not view.lag_bytes:
        problems.append(f"The database has no standby: it is only on {primary.name}.")
    limits = _limits(primary.name, len(hosts), view) if primary is not None else ()
    return ClusterDatabaseStatus(
        primary.name if primary else None,
        members,
        view.is_strict,
        tolerated,
        limits,
        tuple(problems),
        _copy_stores(reports, primary),
        tuple(host.name for host in hosts if host in reports or _witnesses(host.name, reports)),
    )


def is_database_full(reports: Mapping[Member, AgentReport], primary: AgentReport) -> bool:
    """Return whether the primary's drive is full, or too few standbys have room to confirm commits."""
    full = {member.name for member, report in reports.items() if report.is_full} & set(primary.synchronous)
    return primary.is_full or (bool(full) and len(primary.synchronous) - len(full) < len(primary.voters) // 2)


def _copy_stores(reports: Mapping[Member, AgentReport], primary: Member | None) -> tuple[str, ...]:
    if primary is None or not (view := reports[primary]).recent_position:
        return ()
    stores, lags = set(), {**view.lag_bytes, primary.name: 0}
    for member, report in reports.items():
        if member.name in lags:
            copies = (report.store, view.position - lags[member.name]), (report.mirror_store, report.mirror_position)
            stores |= {store for store, position in copies if store and position >= view.recent_position}
    return tuple(sorted(stores))


def _no_primary_problem(hosts: Sequence[Member], reports: Mapping[Member, AgentReport]) -> str:
    responding = {host.name for host in reports}
    for host in hosts:
        if host in reports and (name := reports[host].follows) and name not in responding:
            return f"This node cannot reach the database's primary {name}, but {host.name} can."
    if starting := next((host for host, report in reports.items() if report.elects_alone), None):
        return f"The database has no primary, because it has not started on {starting.name} yet."
    # The nodes that this one does not reach may have a primary, unless a majority says otherwise.
    is_certain = sum(host in reports and bool(reports[host].reaches) for host in hosts) > len(hosts) // 2
    finding = "The database has no primary" if is_certain else "This node reaches no primary of the database"
    emptied = [host.name for host in hosts if host in reports and not reports[host].has_copy]
    if emptied and sum(host in reports and reports[host].has_copy for host in hosts) <= len(hosts) // 2:
        return (
            f"{finding}, and its copy is missing from {', '.join(emptied)}. If drives were lost, start "
            f"all database nodes that still work, and run `anvil cluster recover` for advice; see {MANUAL}."
        )
    if not is_certain:
        return f"{finding}. Check this node's network, and start the database nodes that are stopped; see {MANUAL}."
    return f"{finding}. It needs a majority of its nodes; see {MANUAL}."


def _witnesses(name: str, reports: Mapping[Member, AgentReport]) -> list[str]:
    """Return the nodes that reach the named one."""
    return sorted(host.name for host, report in reports.items() if name in (*report.reaches, *report.lag_bytes))


def _unreachable_problem(name: str, view: AgentReport, reports: Mapping[Member, AgentReport]) -> str:
    if witnesses := _witnesses(name, reports):
        return (
            f"The database node {name} does not respond to this node, but {', '.join(witnesses)} can reach it. Check "
            f"the network between this node and {name}."
        )
    # Without a primary, this node may be the one that is cut off, and a removal is impossible anyway.
    if not view.is_primary:
        return f"The database node {name} does not respond. Check that it runs, and the network between the nodes."
    return f"The database node {name} does not respond. Start it, or run `anvil cluster remove {name}` if it is lost."


def _member_problem(member: DatabaseMemberStatus, view: AgentReport, reports: Mapping[Member, AgentReport]) -> str:
    if member.role == "unreachable":
        return _unreachable_problem(member.name, view, reports)
    if view.is_primary and member.role == "starting":
        return (
            f"The database node {member.name} is not replicating yet: it is starting, copying the database, or gets "
            "no data from the primary."
        )
    if view.is_strict and not member.is_voter:
        problem = f"The database node {member.name} does not vote in etcd yet."
        if absent := sorted(set(view.voters) - {host.name for host in reports} - set(view.reaches)):
            problem += f" It waits for {', '.join(absent)}, because etcd may admit no member while a voter is down."
        return problem
    return ""


def _limits(primary: str, count: int, view: AgentReport) -> tuple[str, ...]:
    if view.is_standalone:
        return (f"The database is only on {primary} and does not survive the loss of that machine. Join two nodes.",)
    if not view.is_strict:
        awaited = "a third database node has joined" if count < 3 else "two standbys have caught up"
        return (
            f"There is no automatic failover before {awaited}. If {primary} or the drive of its database is lost, "
            "the cluster stops until you run `anvil cluster recover`.",
            "While the standby is unavailable, uploads are refused, unless MIN_PROFILE is 1+0.",
        )
    return ("The cluster stops if either database node fails. Join a third node.",) if count < 3 else ()
