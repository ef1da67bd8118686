"""The part of a node's start that needs the databases. It ends with the description that the node's processes read."""

from __future__ import annotations

import os
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from django.db import connections

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE
from anvil_durability.snapshots.start_check import accept_older_database
from anvil_site.apply.at_start import apply_at_start
from anvil_site.configuration.options import Options
from anvil_site.node.cluster.copy_upkeep import CopyUpkeep
from anvil_site.node.command_options import record_options
from anvil_site.node.database_access import use_embedded
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.node.processes.sockets import BoundSocket
from anvil_site.node.start import provisioning, region_check
from anvil_site.node.start.databases import prepare_databases
from anvil_site.node.start.region_name import follow_region_name
from anvil_site.node.start.server_keys import adopt_server_keys
from anvil_site.node.start.vault_keys import wait_for_server_keys, warn_of_unprotected_keys
from anvil_site.node.state.node_storage import NodeStorage
from anvil_site.tls.reloading import SharedCertificate
from control.global_copy.link import LINK
from control.services.origin import AuditOrigin
from dataplane.contracts.storage import StoreRecord
from dataplane.crypto.keys import KeyRing
from dataplane.erasure.profile import choose_profile


class NodePorts(NamedTuple):
    api: BoundSocket
    admin: BoundSocket
    certificate: SharedCertificate | None
    cluster_addresses: tuple[str, ...]
    socket_dir: Path


class Registration(NamedTuple):
    options: Options
    """The options with the URLs and secrets of an embedded database, and the present name of the region."""
    node: RunningNode
    lost_paths: list[str]


def register_node(
    options: Options, storage: NodeStorage, ports: NodePorts, *, accept_loss: bool, is_resuming: bool
) -> Registration:
    """Register a node that starts, or that `is_resuming` after a pause and has applied its options before."""
    layout, node_id = storage.layout, storage.identity.node_id
    root_hash = provisioning.hash_root_password(options) if storage.is_first_start and not is_resuming else None
    options = _open_databases(options, storage, accept_loss=accept_loss)
    region_check.refuse_deleted_region(options, node_id)
    origin = AuditOrigin(f"node:{node_id}")
    api_url = options.public_api or ports.api.url(ports.certificate)
    endpoints = provisioning.NodeEndpoints(api_url, f"{ports.admin.url(ports.certificate)}/admin/", options.region)
    adopt_server_keys(layout, node_id, options, accept_loss=accept_loss)
    if storage.provisions:
        key_ring = KeyRing(*options.secret_keys)
        provisioning.provision(layout, endpoints=endpoints, key_ring=key_ring, origin=origin, options=options)
    region_check.join_region(options, node_id, [store.store_id for store in storage.stores], accept_loss=accept_loss)
    records = provisioning.register(
        node_id,
        storage.stores,
        region=options.region,
        api_url=options.public_api or storage.url_for_others(api_url, ports.api.address.host),
        origin=origin,
        cell=options.cell or "",
        cluster_addresses=ports.cluster_addresses,
    )
    if not is_resuming:
        provisioning.apply_options(options, layout, origin, root_hash)
        apply_at_start(options, origin)
    if accept_loss:
        accept_older_database(options, records)
    lost_paths = provisioning.record_faults(node_id, records, options.region)
    CopyUpkeep(options.region).prepare()
    node = _describe(storage, ports, endpoints, records)
    storage.finish_start(options)
    record_options(layout, options, has_embedded_database=storage.has_embedded_database, is_cut_off=LINK.is_cut_off)
    node.write(layout)
    connections.close_all()  # The supervisor needs no connections after this point.
    return Registration(options, node, lost_paths)


def _open_databases(options: Options, storage: NodeStorage, *, accept_loss: bool) -> Options:
    """Connect Django to the databases, check the server keys, apply migrations, and return the complete options."""
    if storage.has_embedded_database:
        url = storage.database_url
        options = use_embedded(storage.layout, url(GLOBAL_DATABASE), url(REGIONAL_DATABASE))
        wait_for_server_keys(options)  # The key file may hold a ciphertext.
    warn_of_unprotected_keys(options)
    prepare_databases(options, storage, accept_loss=accept_loss)
    if (named := follow_region_name(options, storage.identity.node_id)).region != options.region:
        prepare_databases(named, storage, accept_loss=accept_loss)
        LINK.secure_reads()  # The node must never meet a copy with another name.
    return named


def _describe(
    storage: NodeStorage, ports: NodePorts, endpoints: provisioning.NodeEndpoints, stores: Sequence[StoreRecord]
) -> RunningNode:
    return RunningNode(
        pid=os.getpid(),
        node_id=storage.identity.node_id,
        region=endpoints.region,
        api_address=str(ports.api.address),
        api_url=endpoints.api_url,
        admin_address=str(ports.admin.address),
        admin_url=endpoints.admin_url,
        socket_dir=str(ports.socket_dir),
        redundancy="" if ports.cluster_addresses else str(choose_profile(len(stores)) or "none"),
        embedded_database=storage.has_embedded_database,
        is_member=storage.is_member,
        promotion=storage.promotion,
        stores=tuple(stores),
        cluster_addresses=ports.cluster_addresses,
    )
