"""Provides the process's dependencies beyond the global database, such as the server keys and the regional services.

The composition root calls `install` or `install_factory` once after `django.setup()`. Views and commands call
`get_deployment`, because Django constructs them and dependencies cannot be passed in.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from control.sign_in_config import SignInConfig
from dataplane.errors import InvalidArgument, Unavailable

if TYPE_CHECKING:
    from control.embedded_database import ClusterDatabase, EmbeddedDatabase
    from control.explanations import Explainer
    from control.other_regions import OtherRegions
    from control.store_access import StoreAccess
    from dataplane.contracts.storage import ErasureProfile
    from dataplane.crypto.keys import KeyRing
    from dataplane.crypto.vault import VaultTransit
    from dataplane.ports import RegionalBuckets
    from gossip.view import MembershipView


def _no_members() -> MembershipView | None:
    return None


def _no_database() -> None:
    return None


def _no_regions() -> OtherRegions:
    raise Unavailable("This process cannot call other regions.")


@dataclass(frozen=True, slots=True)
class RegionalServices:
    """The region whose database this process can access, with its services."""

    region: str
    buckets: RegionalBuckets
    report: Callable[[Any], list[Any]] = list
    """A function that returns the rows of a read-only query, from a replica if there is one."""
    check_database: Callable[[], None] = _no_database
    """A function that raises `Conflict` if the regional database is not, or no longer, that of the region."""
    former_names: tuple[str, ...] = ()
    """The names that the region had before."""

    def require(self, region: str) -> None:
        if region != self.region:
            raise InvalidArgument(
                "region", region, f"this node serves the region {self.region!r}; ask a node of {region!r}."
            )
        self.check_database()


@dataclass(frozen=True, slots=True)
class Deployment:
    server_keys: KeyRing | Callable[[], KeyRing]
    """The key ring, or a function that returns it, so that commands which use no key work while Vault is sealed."""
    regional: RegionalServices
    notify_nodes: Callable[[str], None] | None = None
    """A function that notifies nodes of a committed change, or None if there are no listeners.

    The message format is that of `control.services.invalidations`.
    """
    members: Callable[[], MembershipView | None] = _no_members
    """A function that returns the local node's view of the cluster, or None if the node is standalone or stopped."""
    store: StoreAccess | None = None
    """The access to objects through the S3 gateway, or None in a process that does not serve objects."""
    explain: Explainer | None = None
    """A function that explains why a request is allowed or denied. Every process of a node has one."""
    accountless_tenant: str = ""
    """The tenant whose ARNs have an empty account field."""
    operator_tenant: str | None = None
    """The local node's `OPERATOR_TENANT`."""
    metrics: Callable[[], bytes] | None = None
    """A function that renders the node's Prometheus metrics, or None in a process that does not serve them."""
    database: Callable[[], EmbeddedDatabase | None] = _no_database
    """Returns the state of the embedded database and its mirrors, or None unless a node with one runs here."""
    cluster_database: Callable[[], ClusterDatabase | None] = _no_database
    """Returns the state of the replicated database, or None unless the cluster manages its own."""
    global_report: Callable[[Any], list[Any]] | None = None
    """A function that returns the rows of a read-only query from the global database's replica, if there is one."""
    sign_in: SignInConfig = field(default_factory=SignInConfig)
    vault: VaultTransit | None = None
    min_profile: ErasureProfile | None = None
    """The local node's `MIN_PROFILE`."""
    class_drives: tuple[tuple[str, str], ...] = ()
    """The local node's `STORAGE_CLASS_DRIVES`."""
    cluster: str = ""
    """The ID of the local node's self-managed cluster, if that uses the global database of another one."""
    other_regions: OtherRegions | None = None
    """A worker's access to the other regions. It is false if there are none."""
    call_regions: Callable[[], OtherRegions] = _no_regions
    """A function that gives a command access to the other regions, which it must close."""

    @property
    def key_ring(self) -> KeyRing:
        """The server keys. In a command, the first use can raise `VaultUnavailable`."""
        return self.server_keys() if callable(self.server_keys) else self.server_keys


@dataclass(slots=True)
class _Installed:
    deployment: Deployment | Callable[[], Deployment] | None = None
    """The deployment of this process, or a factory for it."""


_installed = _Installed()


def install(deployment: Deployment | None) -> None:
    """Install the deployment for this process. Tests pass None to remove it."""
    _installed.deployment = deployment


def install_factory(factory: Callable[[], Deployment]) -> None:
    """Install a factory that creates the deployment on first use. Commands that only list rows never need it."""
    _installed.deployment = factory


def get_deployment() -> Deployment:
    deployment = get_deployment_or_none()
    if deployment is None:
        raise RuntimeError("no deployment is installed: call control.deployment.install after django.setup()")
    return deployment


def get_deployment_or_none() -> Deployment | None:
    if _installed.deployment is not None and not isinstance(_installed.deployment, Deployment):
        _installed.deployment = _installed.deployment()
    return _installed.deployment
