"""Creates whatever is missing at startup: credentials, and the rows of this node and its stores.

Every step is safe to repeat after a crash. A node with external databases is given its secrets, and creates no tenant,
app or user unless ROOT_USER is set.
"""

from __future__ import annotations

import logging
import os
import shlex
import socket
import sys
from collections.abc import Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

from django.contrib.auth.hashers import make_password

from anvil.s3.text_files import UnreadableText, decode_text, unquote_shell_value
from anvil_durability.drive_calls import call_on_drives
from anvil_durability.durable_files import write_private
from anvil_durability.node_state.stores import LocalStore, boot_id
from anvil_durability.storage_layout import NESTED_STORE, StorageError, StorageLayout
from anvil_site import __version__
from anvil_site.configuration.minio_variables import ON, SERVER_MODE_VARIABLE
from anvil_site.configuration.options import Options
from anvil_site.configuration.provisioning_options import IMPORTING_VARIABLE, DefaultBucket
from anvil_site.node.features.buckets.minio_targets import provision_targets, record_targets
from anvil_site.node.start.default_buckets import create_default_bucket
from anvil_site.node.start.import_marker import ImportMarker, read_marker, write_marker
from anvil_site.node.start.minio_directories import (
    BUCKET_DIRECTORIES_VARIABLE,
    OWN_DIRECTORIES,
    remove_bucket_directories,
)
from control.models import AdminUser, Credential, Tenant
from control.services import import_records
from control.services.origin import AuditOrigin
from control.services.provisioning import (
    DEFAULT_TENANT,
    InitialSecrets,
    is_in_use,
    new_initial_secrets,
    provision_defaults,
)
from control.services.root_access import adopt_setting, lock_root, unlock_root
from control.services.root_user import set_root_user
from control.services.topology import nodes, region_database, regions, store_faults
from control.services.topology.failure_tolerance import keeping_tolerance
from control.services.topology.stores import record_initial_space
from dataplane.contracts.storage import StoreRecord
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidArgument, TooManyBuckets
from dataplane.runtime.failpoints import hit
from dataplane.shards.store.file_systems import device_of
from dataplane.shards.store.store_health import HANGING_SECONDS, FaultReason, StoreFault, probe_store
from dataplane.transport.base import StoreSpace

_KEY_VARIABLES = ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY")
_USER_VARIABLES = ("ANVIL_ADMIN_USER", "ANVIL_ADMIN_PASSWORD")

logger = logging.getLogger("anvil_site.node.start.provisioning")


@dataclass(frozen=True, slots=True)
class NodeEndpoints:
    """The node's URLs and region, as written to `credentials.env`."""

    api_url: str
    admin_url: str
    region: str


def provision(
    layout: StorageLayout,
    *,
    endpoints: NodeEndpoints,
    key_ring: KeyRing,
    origin: AuditOrigin,
    options: Options | None = None,
) -> None:
    """Create the default tenant, app and console user of an embedded database, and write `credentials.env`.

    The file is synced before the rows are created, so a crash in between loses no secret. It is not recreated if an
    administrator has deleted it. If `options` name a root user, `apply_options` creates the rows instead.
    """
    values = _read_credentials(layout)
    first = _first_secrets(values)
    root = _root_secrets(options) if options is not None else None
    if first is None and not (Tenant.objects.exists() or AdminUser.objects.exists()):
        first = root or new_initial_secrets()
        values |= _as_variables(first)
    if first is not None:
        addresses = {
            "AWS_REGION": endpoints.region,
            "AWS_DEFAULT_REGION": endpoints.region,  # aws-cli and boto3 read this name.
            "AWS_ENDPOINT_URL": endpoints.api_url,
            "ANVIL_ADMIN_URL": endpoints.admin_url,
        }
        _write_credentials(layout, values | addresses)
        hit("node.credentials_written")
    if root is None:
        provision_defaults(region=endpoints.region, key_ring=key_ring, origin=origin, first_secrets=first)


def hash_root_password(options: Options) -> Future[str] | None:
    """Begin to hash ROOT_PASSWORD for `apply_options`, so that a new database can load its schema meanwhile."""
    if not options.root_password:
        return None
    executor = ThreadPoolExecutor(1, "hash-root-password")
    result = executor.submit(make_password, options.root_password)
    executor.shutdown(wait=False)
    return result


def apply_options(
    options: Options, layout: StorageLayout, origin: AuditOrigin, root_hash: Future[str] | None = None
) -> None:
    """Apply the root user, default buckets and event targets. Every node calls this after `register`."""
    key_ring = KeyRing(*options.secret_keys)
    marker = read_marker([path for path in options.storage_paths if path.name == NESTED_STORE])
    root_access = _root_access(marker)
    may_lock = SERVER_MODE_VARIABLE in os.environ and adopt_setting(origin, is_requested=root_access is True)
    is_importing = IMPORTING_VARIABLE in os.environ  # The import needs the root key, and this node serves nobody else.
    if root_access or is_importing:
        unlock_root(origin)
    if (root := _root_secrets(options)) is not None:
        _apply_root_user(root, layout, key_ring, origin, root_hash.result() if root_hash else None)
    if root_access is False and not is_importing:
        _lock_root(origin, may_lock=may_lock)
    if marker is not None and marker.problem and not is_importing:
        _report_partial_import(marker, options.storage_paths)
    if options.operator_tenant and not Tenant.objects.filter(name=options.operator_tenant).exists():
        logger.warning(
            "OPERATOR_TENANT names a tenant that does not exist. Create it or correct the option, because any tenant "
            "that gets this name can monitor all others",
            extra={"tenant": options.operator_tenant},
        )
    tenant = Tenant.objects.filter(name=DEFAULT_TENANT).first()
    directories = set(filter(None, os.environ.get(BUCKET_DIRECTORIES_VARIABLE, "").split(",")))
    configured = () if is_importing else options.default_buckets
    for bucket in (*configured, *map(DefaultBucket, sorted(directories))):
        try:
            create_default_bucket(bucket, tenant, origin)
        except (InvalidArgument, TooManyBuckets) as error:
            if not is_in_use([each.name for each in configured]):
                raise
            logger.warning("A default bucket was skipped", extra={"reason": str(error)})
    remove_bucket_directories(options.storage_paths, directories - OWN_DIRECTORIES)
    provision_targets(os.environ, tenant, key_ring=key_ring, origin=origin)


def _root_access(marker: ImportMarker | None) -> bool | None:
    """Return MinIO's `root_access` from its variable or else from an imported volume, or None if it is not set."""
    if SERVER_MODE_VARIABLE not in os.environ:
        return None
    if value := os.environ.get("MINIO_API_ROOT_ACCESS", "").strip():
        return value.lower() in ON
    return False if marker is not None and marker.locks_root else None


def _lock_root(origin: AuditOrigin, *, may_lock: bool) -> None:
    if not may_lock:
        _warn(
            "MinIO's root_access=off is not applied, because clients of this deployment may be using the root key. To "
            "lock out MINIO_ROOT_USER, start once with MINIO_API_ROOT_ACCESS=on, and then with off."
        )
    elif lock_root(origin):
        logger.warning(
            "The root user and its service accounts are locked out, because MinIO's root_access is off. To unlock "
            "them, start with MINIO_API_ROOT_ACCESS=on"
        )
    else:
        _warn("MINIO_API_ROOT_ACCESS has no effect without MINIO_ROOT_USER. Generated credentials still work.")


def _warn(message: str) -> None:
    """Print a warning that LOG_LEVEL cannot hide."""
    sys.stderr.write(f"anvil: warning: {message}\n")


def _report_partial_import(marker: ImportMarker, stores: Sequence[Path]) -> None:
    """Update the marker from the database, because the import may have been accepted from another machine."""
    problem = import_records.problem_of_volume(marker.source)
    if problem is not None and problem != marker.problem:
        write_marker(stores, marker := replace(marker, problem=problem))
    if marker.problem:
        _warn(marker.problem)


def _root_secrets(options: Options) -> InitialSecrets | None:
    name, password = options.root_user, options.root_password
    return InitialSecrets(name, password, name, password) if name and password else None


def _apply_root_user(
    root: InitialSecrets, layout: StorageLayout, key_ring: KeyRing, origin: AuditOrigin, password_hash: str | None
) -> None:
    """Set the root user, and update `credentials.env` if it exists."""
    values, name = _read_credentials(layout), root.client_id
    saved = _first_secrets(values)
    initial = saved.admin_password if saved is not None and saved.admin_username == name else None
    is_set = set_root_user(
        name,
        root.client_secret,
        key_ring=key_ring,
        origin=origin,
        initial_password=initial,
        password_hash=password_hash,
    )
    if saved is None or not is_set:
        return
    # Applications may use generated credentials, and this file may have the only copy.
    kept: list[str] = []
    if saved.client_id != name and Credential.objects.filter(access_key=saved.client_id).exists():
        kept += _KEY_VARIABLES
    if saved.admin_username != name and AdminUser.objects.filter(username=saved.admin_username).exists():
        kept += _USER_VARIABLES
    if kept:
        logger.warning("The earlier credentials remain valid; credentials.env keeps them with the prefix INITIAL_")
    _write_credentials(layout, values | {f"INITIAL_{each}": values[each] for each in kept} | _as_variables(root))


def _as_variables(secrets: InitialSecrets) -> dict[str, str]:
    values = (secrets.client_id, secrets.client_secret, secrets.admin_username, secrets.admin_password)
    return dict(zip((*_KEY_VARIABLES, *_USER_VARIABLES), map(shlex.quote, values), strict=True))


def _write_credentials(layout: StorageLayout, values: Mapping[str, str]) -> None:
    content = "".join(f"{name}={value}\n" for name, value in values.items()).encode()
    if not layout.credentials.exists() or layout.credentials.read_bytes() != content:
        write_private(layout.credentials, content)


def _read_credentials(layout: StorageLayout) -> dict[str, str]:
    """Return all variables in `credentials.env`, including any an administrator added, or {} if it is missing."""
    try:
        text = decode_text(layout.credentials.read_bytes(), str(layout.credentials), secret=True)
    except FileNotFoundError:
        return {}
    except UnreadableText as error:
        raise StorageError(str(error)) from None
    return {name: value for name, equals, value in (line.partition("=") for line in text.splitlines()) if equals}


def _first_secrets(values: Mapping[str, str]) -> InitialSecrets | None:
    """Return the initial secrets from the values of `credentials.env`, or None if any is missing."""
    try:
        return InitialSecrets(*(unquote_shell_value(values[name]) for name in (*_KEY_VARIABLES, *_USER_VARIABLES)))
    except KeyError:
        return None


def register(
    node_id: str,
    stores: Sequence[LocalStore],
    *,
    region: str,
    api_url: str,
    origin: AuditOrigin,
    cell: str = "",
    cluster_addresses: Sequence[str] = (),
) -> tuple[StoreRecord, ...]:
    """Register this node and its stores in the database, and return the stores with their regional numbers."""
    regions.ensure(region, origin=origin)
    spaces = {store.store_id: _drive_space(store.path) for store in stores if not store.fault}
    numbers = region_database.store_numbers()
    with keeping_tolerance(region, origin=origin):
        node = nodes.register_node(
            node_id,
            region=region,
            origin=origin,
            cell=cell,
            hostname=socket.gethostname(),
            api_address=api_url,
            cluster_addresses=cluster_addresses,
            version=__version__,
        )
        record_targets(os.environ, node)
        for store_id, space in spaces.items():
            number = numbers.get(store_id)
            nodes.register_store(store_id, node=node, origin=origin, capacity_bytes=space.total_bytes, number=number)
            record_initial_space(store_id, space, machine=boot_id())
    region_database.record_store_numbers(region)
    paths = {store.store_id: str(store.path) for store in stores}
    return tuple(
        StoreRecord(record.number, record.id, record.node_id, paths[record.id], record.weight, record.read_only)
        for record in nodes.stores_of(region)
        if record.id in paths
    )


def record_faults(node_id: str, stores: Sequence[StoreRecord], region: str) -> list[str]:
    """Probe the stores, so that the status is right from the first request. Return the paths of the lost ones."""
    by_path = {Path(store.path): store for store in stores}
    hanging = StoreFault(FaultReason.HANGING, f"its drive did not answer within {HANGING_SECONDS:g} s")
    found = call_on_drives(by_path, lambda path: probe_store(by_path[path]), HANGING_SECONDS)
    faults = {
        by_path[path].number: fault if isinstance(fault, StoreFault) else hanging
        for path, fault in found.items()
        if fault is not None
    }
    store_faults.record(node_id, stores, faults)
    return [lost.path or f"store {lost.number}" for lost in store_faults.list_faults(region) if lost.node_id == node_id]


def _drive_space(path: Path) -> StoreSpace:
    space = os.statvfs(path)
    return StoreSpace(space.f_blocks * space.f_frsize, space.f_bavail * space.f_frsize, device=device_of(path))
