"""Starts the node of a pod in a self-managed cluster, after creating or joining that cluster if necessary."""

from __future__ import annotations

import os
import socket
import time
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from anvil_durability.cluster.membership import ClusterError, ClusterFiles, MembershipRecord
from anvil_site.management.member_command import Flags, MemberCommand

if TYPE_CHECKING:
    from anvil_durability.cluster.enrollment import Candidate
    from anvil_durability.node_state.survey import StorageSurvey
    from anvil_durability.storage_layout import StorageLayout
    from anvil_site.configuration.options import Options

_POLL_SECONDS = 1.0
_DATABASE_NODES = 3
_JOIN_SECONDS = 300.0


class Command(MemberCommand):
    help = (
        "Start the node of a pod in KUBERNETES_STATEFUL_SET. If all pods are empty, the first one creates a "
        "self-managed cluster. Any other empty pod joins it, and replaces its own predecessor. The Helm chart runs "
        "this command."
    )
    _reported = ""

    def check_repetition(self, record: MembershipRecord, flags: Flags) -> None:
        """Accept every record, because a pod always has the same command."""

    def primary_store(self, survey: StorageSurvey, flags: Flags) -> StorageLayout:
        from anvil_site.node.cluster.member_stores import layout_for_joining

        return layout_for_joining(survey)

    def enroll(self, layout: StorageLayout, options: Options, flags: Flags) -> None:
        from anvil_durability.cluster.pod_enrollment import announcing_emptiness
        from anvil_site.cluster.shared_options import pod_join_secret

        if not options.stateful_set or not pod_join_secret():
            raise ClusterError("Set KUBERNETES_STATEFUL_SET, and POD_JOIN_SECRET with at least 32 characters.")
        name = socket.gethostname()
        while (addresses := self._addresses(options.stateful_set)).get(name) is None:
            time.sleep(_POLL_SECONDS)
        candidate = self.candidate(layout, options, {**flags, "member_address": addresses[name]})
        member = candidate.member
        with announcing_emptiness((candidate.listen_host, member.enrollment_port), member.address):
            while not self._try_to_enroll(candidate, options):
                time.sleep(_POLL_SECONDS)

    def _addresses(self, stateful_set: str) -> dict[str, str]:
        """Return the DNS name of each pod, in order, or nothing if the Kubernetes API fails."""
        from control.services.topology.stateful_sets import read_stateful_set
        from gossip.discovery.kubernetes_api import KubernetesApi, KubernetesApiError

        api = KubernetesApi(os.environ)
        try:
            found = read_stateful_set(api, stateful_set)
        except KubernetesApiError as error:
            self._report(f"Waiting for the StatefulSet {stateful_set}: {error}")
            return {}
        return {pod: f"{pod}.{found.service}.{api.namespace}.svc" for pod in found.pods}

    def _try_to_enroll(self, candidate: Candidate, options: Options) -> bool:
        from anvil_durability.cluster.enrollment import join_cluster
        from anvil_durability.cluster.pod_enrollment import is_empty, request_token
        from anvil_site.cluster.shared_options import pod_join_secret

        member, addresses = candidate.member, list(self._addresses(options.stateful_set or "").values())
        others = [(address, member.enrollment_port) for address in addresses if address != member.address]
        used = [endpoint for endpoint in others if not is_empty(endpoint)]
        if not used and addresses[:1] == [member.address]:
            self._create_cluster(candidate, options)
            return True
        reasons = []
        for endpoint in used:
            try:
                token = request_token(endpoint, ClusterFiles(candidate.layout), member.address, pod_join_secret())
            except ClusterError as error:
                reasons.append(str(error))
                continue
            record = join_cluster(candidate, token, wait_seconds=_JOIN_SECONDS, report=self._report)
            self.stdout.write(f"Joined the cluster {record.cluster_id} as the {record.role} node {record.node.name}.")
            return True
        self._report(" ".join(["Waiting until another pod admits this one, or all pods are empty.", *reasons]))
        return False

    def _create_cluster(self, candidate: Candidate, options: Options) -> None:
        from anvil_durability.cluster.enrollment import create_cluster
        from anvil_site.cluster.shared_options import initial_shared_options

        if candidate.missing_programs:
            raise ClusterError(f"This pod cannot run the cluster's database. {candidate.missing_programs}")
        shared = initial_shared_options(options, candidate.layout)
        # The other pods request their own tokens, so these have expired already.
        tokens = create_cluster(candidate, shared, database_nodes=_DATABASE_NODES, expires_at=datetime.now(UTC))
        self.stdout.write(f"Created the cluster {tokens[0].cluster_id} with the node {candidate.member.name}.")

    def _report(self, message: str) -> None:
        if message != self._reported:
            self.stderr.write(message, style_func=str)
            self._reported = message
