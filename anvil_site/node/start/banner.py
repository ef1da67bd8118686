"""Formats the startup banner, which shows the node's addresses, credentials file and redundancy."""

from __future__ import annotations

from collections.abc import Sequence

from anvil_durability.databases.mirrors.status import DatabaseStatus, read_database_status
from anvil_durability.storage_layout import StorageLayout
from anvil_site import __version__
from anvil_site.configuration.options import Options
from anvil_site.node.cluster.membership import join_wait_reason
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.python_build import is_optimized
from anvil_site.tls.reloading import SharedCertificate
from dataplane.shards.native_read import native_read


def format_banner(
    node: RunningNode,
    layout: StorageLayout,
    options: Options,
    unavailable: Sequence[str] = (),
    certificate: SharedCertificate | None = None,
) -> str:
    database = read_database_status(layout) if node.embedded_database else None
    lines = {
        "S3 and gRPC": f"{node.api_url}   (listening on {node.api_address})",
        "Console": node.admin_url,
        "TLS": _describe_tls(certificate, options),
        "Credentials": str(layout.credentials) if layout.credentials.exists() else "",
        "Database": describe_database(database) if node.embedded_database else "PostgreSQL",
        "Stores": f"{len(node.stores)} in region {node.region}",
        "Redundancy": describe_redundancy(
            node.redundancy, len(node.stores), None if database is None else database.current_mirrors, unavailable
        ),
        "Encryption": "AES-256-GCM at rest" if options.encrypt_at_rest else "off (ENCRYPT_AT_REST=false)",
        "Large reads": slow_reads_reason(options),
        "Python": "" if is_optimized() else "built without optimizations: small requests take a quarter more CPU time",
    }
    if node.is_member and database is None:
        lines["Database"] = "embedded PostgreSQL, replicated by the cluster (`anvil cluster status`)"
    width = max(map(len, lines)) + 2
    text = "".join(f"  {name + ':':<{width}} {value}\n" for name, value in lines.items() if value)
    state = "is ready"
    if join_wait_reason(options):
        state = "is running and becomes ready when it has joined its cluster (see `anvil healthcheck`)"
    return f"\nAnvil {__version__} {state}, node {node.node_id}\n{text}\n"


def _describe_tls(certificate: SharedCertificate | None, options: Options) -> str:
    if certificate is None:
        return f"off: {options.tls_directory} contains only authorities" if options.tls_directory else ""
    plain = "" if options.tls_required else "; plain HTTP is served too (TLS_REQUIRED=false)"
    return certificate.load().describe() + plain


def describe_database(status: DatabaseStatus | None) -> str:
    """Return where the embedded database and its mirrors are."""
    if status is None:
        return "embedded PostgreSQL"
    current = ", ".join(mirror.path for mirror in status.mirrors if mirror.state == "current")
    parts = [f"embedded PostgreSQL on {status.path}", f"mirrored on {current}" if current else ""]
    if status.current_mirrors < status.wanted_mirrors:
        parts.append(f"{status.current_mirrors} of {status.wanted_mirrors} mirrors so far (`anvil cluster status`)")
    return ", ".join(filter(None, parts))


def describe_redundancy(profile: str, stores: int, mirrors: int | None = None, unavailable: Sequence[str] = ()) -> str:
    """Describe the failures that the K+M `profile` tolerates.

    `profile` is "" in a cluster, and `mirrors` is the number of current mirrors of an embedded database.
    """
    if not profile:
        return "by the nodes that live: `anvil cluster status`"
    m = int(profile.partition("+")[2] or 0)
    if m == 0:
        return f"{profile} on {stores} store: none, a failed drive loses data; add drives to STORAGE_PATH"
    faults = [f"unavailable: {', '.join(unavailable)}"] if unavailable else []
    if mirrors is not None and mirrors < m:
        faults.append(f"the database has {mirrors} mirror{'s' * (mirrors != 1)} instead of {m}")
    if faults:
        return f"{profile} over {stores} stores, but reduced ({'; '.join(faults)})"
    return f"{profile} over {stores} stores: tolerates the loss of any {m}"


def slow_reads_reason(options: Options) -> str:
    """Return the reason why large reads cannot use native code, or "" if they can."""
    native = native_read() if options.native_reads else "NATIVE_READS=false"
    return f"without native code, slower: {native}" if isinstance(native, str) else ""
