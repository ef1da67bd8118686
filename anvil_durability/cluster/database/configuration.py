"""Builds Patroni's configuration: the file of one node, and the settings that all nodes share in etcd.

Well-connected nodes raise their `failover_priority`, which only breaks ties. Impaired ones do not set `nofailover`,
because Patroni ignores both the position and the vote of such a node.
"""

from __future__ import annotations

import base64
import dataclasses
import secrets
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from anvil_durability.cluster.addresses import format_endpoint
from anvil_durability.cluster.database.state import SERVER_PORT, DatabaseFiles, peer_ports
from anvil_durability.cluster.membership import Member, MembershipRecord
from anvil_durability.databases.binaries import find_binaries
from anvil_durability.databases.postgres import SERVER_SETTINGS, known_settings
from anvil_durability.databases.shared_memory import shared_memory_settings

PLANNED_NODES = 6
_LARGE_NODE_CONNECTIONS = 256
"""This covers a node with the most workers that WORKERS=auto chooses."""
_SLOT_SECONDS = 7 * 24 * 3600
"""The time for which WAL is kept for an absent node. `max_slot_wal_keep_size` protects the drives meanwhile."""
_WAIT_FOR_DELETION = (
    'touch "$0"; tries=1500; '
    'while [ -e "$0" ]; do [ $((tries -= 1)) -gt 0 ] || { rm -f "$0"; exit 1; }; sleep 0.02; done'
)
"""This fails after about 30 s, so that Patroni releases the leader key if the agent cannot prepare the promotion."""
_API_PASSWORD = secrets.token_hex()
PATRONI_AUTHORIZATION = "Basic " + base64.b64encode(f"anvil:{_API_PASSWORD}".encode()).decode()
"""Patroni cannot revoke certificates, so it accepts changes only from the agent process that has started it."""


@dataclasses.dataclass(frozen=True, slots=True)
class ServerSizes:
    """The values that the supervisor derives from the machine and the options."""

    settings: Mapping[str, str]
    """PostgreSQL's settings. Their `max_connections` is the need of this node alone."""
    min_free_bytes: int = 0
    planned_nodes: int = PLANNED_NODES
    """Connections are reserved in steps of this many nodes, because raising the limit requires a restart."""


def planned_connections(record: MembershipRecord, node_connections: int, planned_nodes: int) -> int:
    """Return the server's limit, which leaves room for the members and guests that join before its next restart."""
    return -(-(record.member_count + record.guest_count) // planned_nodes) * planned_nodes * node_connections


def shared_settings(
    current: Mapping[str, Any],
    record: MembershipRecord,
    node_connections: int,
    *,
    standbys: int = 0,
    voters: int = 1,
    planned_nodes: int = PLANNED_NODES,
    used_connections: int = 0,
) -> dict[str, Any]:
    """Return the settings for etcd. Strict mode and the connection limit are never lowered."""
    connections = current.get("postgresql", {}).get("parameters", {}).get("max_connections", 0)
    if used_connections > 0.9 * connections:  # Other nodes have more workers than this one.
        node_connections = max(node_connections, _LARGE_NODE_CONNECTIONS)
    if connections < (record.member_count + record.guest_count) * node_connections:
        connections = planned_connections(record, node_connections, planned_nodes)
    return {
        **current,
        "ttl": 20,  # This is Patroni's minimum.
        "loop_wait": 2,
        "retry_timeout": 9,
        "primary_start_timeout": 0,
        "primary_stop_timeout": 15,
        "synchronous_mode": "quorum",
        "synchronous_mode_strict": bool(current.get("synchronous_mode_strict")) or standbys >= 2,
        "synchronous_node_count": max(1, (voters - 1) // 2),
        "member_slots_ttl": _SLOT_SECONDS,
        "check_timeline": True,
        # The quorum protects acknowledged commits. Unacknowledged WAL on a lost primary must not prevent a failover.
        "maximum_lag_on_failover": 1 << 50,
        "postgresql": {
            "use_pg_rewind": True,
            "parameters": {"max_connections": connections, "max_wal_senders": 64, "max_replication_slots": 64},
        },
    }


def node_configuration(
    files: DatabaseFiles,
    record: MembershipRecord,
    scope: str,
    hosts: Sequence[Member],
    settings: Mapping[str, str],
    *,
    etcd: Member,
    may_lead: bool,
    is_preferred: bool = False,
) -> dict[str, Any]:
    """Return the node's configuration. It has no `bootstrap` section, so Patroni never creates an empty database."""
    node, certificate, authority = record.node, str(files.certificate), str(files.ca_certificate)
    servers = [host.endpoint(host.etcd_client_port) for host in dict.fromkeys([etcd, node, *hosts])]
    etcd_tls = {"protocol": "https", "cacert": authority, "cert": certificate, "key": certificate}
    return {
        "scope": scope,
        "name": node.name,
        "log": {"deduplicate_heartbeat_logs": True, "traceback_level": "DEBUG"},
        "etcd3": {"hosts": servers, "use_proxies": True, **etcd_tls},
        "restapi": {
            "listen": format_endpoint((record.listen_host, node.patroni_port)),
            "connect_address": node.endpoint(node.patroni_port),
            "certfile": certificate,
            "cafile": authority,
            "verify_client": "required",
            "authentication": {"username": "anvil", "password": _API_PASSWORD},
        },
        "ctl": {"certfile": certificate, "cacert": authority},
        "watchdog": {"mode": "off"},
        "tags": {"nofailover": not may_lead, **({"failover_priority": 2} if may_lead and is_preferred else {})},
        "postgresql": {
            # Without a host, the server opens no TCP port, and clients use the tunnel's sockets in PGHOST.
            "listen": f":{SERVER_PORT}",
            "connect_address": f":{peer_ports(hosts)[node]}",
            "use_unix_socket": True,
            "use_unix_socket_repl": True,
            "data_dir": files.anchored(files.data),
            "bin_dir": str(find_binaries()),
            "pgpass": files.anchored(files.directory / "pgpass"),
            "authentication": {"superuser": {"username": "anvil"}, "replication": {"username": "anvil"}},
            "pg_hba": ["local all all trust", "local replication all trust"],
            "pre_promote": shlex.join(["/bin/sh", "-c", _WAIT_FOR_DELETION, files.anchored(files.promotion_request)]),
            # With a slot, pg_basebackup reports a flush position, which confirms commits while no standby is named.
            # The slot that Patroni keeps for this node retains the WAL instead.
            "basebackup": [{"checkpoint": "fast"}, "no-slot"],
            "remove_data_directory_on_rewind_failure": True,
            "parameters": {
                **known_settings(SERVER_SETTINGS),
                **shared_memory_settings(),
                **settings,
                "unix_socket_directories": str(files.sockets),
                "client_connection_check_interval": "2s",  # This ends abandoned queries, but not a wait for a standby.
                "restart_after_crash": "off",
                # Once a stream has ended, Patroni no longer elects its standby. A handover must come before that.
                "wal_sender_timeout": "20s",
                "wal_receiver_timeout": "20s",
                "wal_retrieve_retry_interval": "250ms",
            },
        },
    }
