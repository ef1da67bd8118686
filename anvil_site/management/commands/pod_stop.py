"""Delays the end of a pod until the cluster can do without its node. It is the pod's preStop hook."""

from __future__ import annotations

import contextlib
import logging
import os
import socket
import time
from typing import TYPE_CHECKING, Any

from django.core.management.base import CommandError
from django.db import DatabaseError, InterfaceError, connections

from control.management.output import EXIT_USAGE, ControlCommand

if TYPE_CHECKING:
    from control.services.origin import AuditOrigin
    from control.services.topology.stateful_sets import StatefulSet

logger = logging.getLogger("anvil_site.management.commands.pod_stop")

_POLL_SECONDS = 2.0
_OUTAGE_SECONDS = 60.0
"""How long a restart waits for the database. After a failover's time, the node serves nothing anyway."""
_GONE_STATUSES = (401, 403, 404)
"""The responses of the Kubernetes API after the StatefulSet, its role or its account have been deleted."""


class Command(ControlCommand):
    help = (
        "Wait until this pod's node may stop. If KUBERNETES_STATEFUL_SET was scaled down, first move its shards to the "
        "other nodes. Otherwise, wait until no object and no database majority depends on it. The Helm chart runs this "
        "command before a pod stops, and it writes its reasons to the pod's log."
    )
    modifies_state = True
    _stateful_set: StatefulSet | None = None
    """The last state that the Kubernetes API has reported."""

    def run(self, **given: Any) -> None:
        from anvil_durability.databases.configured_urls import urls_by_alias
        from anvil_durability.databases.database_urls import configure_django_databases
        from anvil_site.configuration.option_sources import load_options
        from anvil_site.management.local_node import local_layout
        from anvil_site.node.database_access import install_deployment, open_databases
        from anvil_site.node.processes.running_node import is_node_running, read_running_node
        from anvil_site.observability import logs

        layout, options = local_layout(), load_options(os.environ)
        if not (name := options.stateful_set):
            raise CommandError("KUBERNETES_STATEFUL_SET is not set. Run this command in a pod.", returncode=EXIT_USAGE)
        if not is_node_running(layout):
            return
        with contextlib.suppress(OSError):  # Kubernetes discards the output of a hook.
            os.dup2(os.open("/proc/1/fd/2", os.O_WRONLY | os.O_APPEND), 2)
        logs.configure(options.log_level, process="pod-stop", access_log=False, form=options.log_format)
        os.environ.setdefault("PGCONNECT_TIMEOUT", "10")
        options = open_databases(options)
        configure_django_databases(urls_by_alias(options))
        install_deployment(options)
        self._wait(name, read_running_node(layout).node_id, self.origin(given))

    def _wait(self, name: str, node_id: str, origin: AuditOrigin) -> None:
        reported, answered_at = "", time.monotonic()
        while self._is_still_deployed(name):
            began = time.monotonic()
            is_dropped = self._stateful_set is not None and self._stateful_set.has_dropped(socket.gethostname())
            try:
                if not (reason := self._obstacle(node_id, origin, is_dropped=is_dropped)):
                    return
                answered_at = time.monotonic()
            except (DatabaseError, InterfaceError, TimeoutError) as error:
                connections.close_all()
                if not is_dropped and time.monotonic() > answered_at + _OUTAGE_SECONDS:
                    return
                reason = f"The state of the cluster is unknown: {' '.join(str(error).split())}"
            if reason != reported:
                logger.warning("The pod keeps running", extra={"reason": (reported := reason)})
            time.sleep(max(_POLL_SECONDS, time.monotonic() - began))

    def _is_still_deployed(self, name: str) -> bool:
        """Read the StatefulSet, and return False if all of its pods are meant to stop."""
        from control.services.topology.stateful_sets import read_stateful_set
        from gossip.discovery.kubernetes_api import KubernetesApi, KubernetesApiError

        try:
            self._stateful_set = read_stateful_set(KubernetesApi(os.environ), name)
        except KubernetesApiError as error:
            logger.warning("Cannot read the pod's StatefulSet", extra={"reason": str(error)})
            return error.status not in _GONE_STATUSES
        return bool(self._stateful_set.pods)

    def _obstacle(self, node_id: str, origin: AuditOrigin, *, is_dropped: bool) -> str:
        """Return the reason why the node must keep running, or ""."""
        from control.deployment import get_deployment
        from control.services.topology import node_lifecycle, pods
        from dataplane.errors import InvalidArgument
        from dataplane.placement.domains import SMALLEST_CLUSTER

        if self._stateful_set is None:
            raise TimeoutError("the Kubernetes API does not answer")
        node = node_lifecycle.get_node(node_id)
        if is_dropped:
            try:
                return pods.leave(node, origin=origin)
            except InvalidArgument as error:
                return f"It cannot leave, so raise the number of replicas again. {error}"
        pods.come_back(node, origin=origin)
        if len(self._stateful_set.pods) < SMALLEST_CLUSTER:
            return ""  # Such a cluster may never be able to do without a node.
        if get_deployment().members() is None:
            raise TimeoutError("the node's steward does not answer")
        return pods.request_stop(node, origin=origin)
