"""What this process was given to reach beyond the global database: the server keys and its region's side.

The composition root calls `install` or `install_later` once after `django.setup()`; views and commands, which Django
builds itself and which can be handed nothing, call `installed`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast

from django.apps import apps

from dataplane.errors import InvalidArgument

if TYPE_CHECKING:
    from control.apps import ControlConfig
    from control.embedded_database import EmbeddedDatabase
    from control.explanations import Explainer
    from control.objects.port import StoreAccess
    from dataplane.crypto.keys import KeyRing
    from dataplane.ports import RegionalBuckets
    from gossip.view import View


def _alone() -> View | None:
    return None


def _no_database() -> EmbeddedDatabase | None:
    return None


@dataclass(frozen=True, slots=True)
class RegionalSide:
    """The one region whose database this process reaches."""

    region: str
    buckets: RegionalBuckets
    report: Callable[[Any], list[Any]] = list
    """The rows of a query that only reads; from a replica where there is one."""

    def require(self, region: str) -> None:
        if region != self.region:
            raise InvalidArgument(
                "region", region, f"this node serves the region {self.region!r}; ask a node of {region!r}."
            )


@dataclass(frozen=True, slots=True)
class Deployment:
    key_ring: KeyRing
    regional: RegionalSide
    tell_nodes: Callable[[str], None] | None = None
    """Of a change that has been committed, as `control.services.announcements` words it; None where nobody listens."""
    members: Callable[[], View | None] = _alone
    """Who belongs to the cluster as the node here sees it now; None where it runs alone, or does not run."""
    store: StoreAccess | None = None
    """The objects of buckets; None in a process that does not serve them."""
    explain: Explainer | None = None
    """Why something is allowed or refused; in every process of a node."""
    accountless_tenant: str = ""
    """Whose ARNs name no account."""
    metrics: Callable[[], bytes] | None = None
    """The node's metrics in Prometheus's text format; None in a process that does not serve them."""
    database: Callable[[], EmbeddedDatabase | None] = _no_database
    """Returns the state of the embedded database and its mirrors, or None unless a node with one runs here."""


def install(deployment: Deployment | None) -> None:
    """None takes it away again (tests)."""
    _config().deployment = deployment


def install_later(make: Callable[[], Deployment]) -> None:
    """`make` is called when a deployment is first needed: a command that lists rows needs none."""
    _config().deployment = make


def installed() -> Deployment:
    deployment = installed_if_any()
    if deployment is None:
        raise RuntimeError("no deployment is installed: call control.deployment.install after django.setup()")
    return deployment


def installed_if_any() -> Deployment | None:
    config = _config()
    if config.deployment is not None and not isinstance(config.deployment, Deployment):
        config.deployment = config.deployment()
    return config.deployment


def _config() -> ControlConfig:
    return cast("ControlConfig", apps.get_app_config("control"))
