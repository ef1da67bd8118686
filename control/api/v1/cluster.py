"""REST endpoints for the cluster status and for pausing and resuming repairs."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from control.api.audit_origin import origin_of
from control.api.v1.regions import RegionStatusSerializer
from control.deployment import get_deployment
from control.management.cluster_rows import cluster_document, pause_row
from control.services import cluster_status
from control.services.repair import repair_pause
from control.services.topology.lost_stores import REASONS


class ClusterNodeSerializer(serializers.Serializer[Any]):
    name = serializers.CharField()
    node_id = serializers.CharField()
    region = serializers.CharField()
    cell = serializers.CharField(allow_null=True)
    state = serializers.CharField(help_text="active, draining, drained (ready to be removed) or removed.")
    member = serializers.CharField(
        allow_null=True,
        help_text=(
            "Membership state as seen by the answering node: alive, suspect, dead, left, apart (running but "
            "unreachable: a network partition) or unknown; null: the node is not part of a cluster."
        ),
    )
    stores = serializers.ListField(child=serializers.IntegerField())
    held_shards = serializers.IntegerField(allow_null=True)
    held_bytes = serializers.IntegerField(allow_null=True)
    capacity_bytes = serializers.IntegerField(help_text="Stores on one drive count once.")
    free_bytes = serializers.IntegerField()
    api_address = serializers.CharField()
    version = serializers.CharField()
    started_at = serializers.DateTimeField()
    created_at = serializers.DateTimeField()


class RedundancySerializer(serializers.Serializer[Any]):
    """The number of objects with reduced redundancy. Each part of a large object counts separately."""

    degraded = serializers.IntegerField(
        help_text="Degraded (under-replicated): shards are lost or on unreachable stores."
    )
    no_redundancy = serializers.IntegerField(
        help_text="Of these: no redundancy left; one more lost shard makes them unreadable."
    )
    unreadable = serializers.IntegerField(help_text="Of these: unreadable, because too few shards are reachable now.")
    exact = serializers.BooleanField(
        help_text=(
            "false: stores were just lost and the objects are being counted. Meanwhile, unreadable is a lower "
            "bound and the other counts are upper bounds."
        )
    )


class HealingSerializer(serializers.Serializer[Any]):
    paused = serializers.BooleanField()
    missing = serializers.IntegerField(help_text="Shards waiting for repair, like the next two.")
    corrupt = serializers.IntegerField()
    unreachable = serializers.IntegerField(help_text="Including those on lost stores.")
    to_move = serializers.IntegerField(
        help_text="Shards to move off drained nodes and removed stores, and by rebalancing."
    )
    repaired = serializers.IntegerField(help_text="Since the current or last repair began, like the next two.")
    moved = serializers.IntegerField()
    written_bytes = serializers.IntegerField()
    since = serializers.DateTimeField(allow_null=True)
    bytes_left = serializers.IntegerField()
    seconds_left = serializers.IntegerField(allow_null=True, help_text="null: not known.")


class RoomSerializer(serializers.Serializer[Any]):
    capacity_bytes = serializers.IntegerField()
    free_bytes = serializers.IntegerField()


class UnusualStoresSerializer(serializers.Serializer[Any]):
    """The stores that are full, unavailable, being removed or read-only, identified by store number."""

    full = serializers.ListField(child=serializers.IntegerField())
    away = serializers.ListField(child=serializers.IntegerField())
    leaving = serializers.ListField(child=serializers.IntegerField())
    read_only = serializers.ListField(child=serializers.IntegerField())  # type: ignore[assignment]  # not the option


class LostStoreSerializer(serializers.Serializer[Any]):
    number = serializers.IntegerField()
    node = serializers.CharField(help_text="The host name.")
    node_id = serializers.CharField()
    path = serializers.CharField(allow_null=True, help_text="null: its node has not reported it.")
    reason = serializers.CharField(help_text=f"One of {', '.join(REASONS)}.")
    detail = serializers.CharField()
    advice = serializers.CharField()


class DatabaseMirrorSerializer(serializers.Serializer[Any]):
    path = serializers.CharField(help_text="The storage path that holds the mirror.")
    state = serializers.CharField(help_text="current (it holds every acknowledged write), building or behind.")
    size_bytes = serializers.IntegerField()


class EmbeddedDatabaseSerializer(serializers.Serializer[Any]):
    path = serializers.CharField(help_text="The storage path that holds the database.")
    wanted_mirrors = serializers.IntegerField()
    current_mirrors = serializers.IntegerField()
    mirrors = DatabaseMirrorSerializer(many=True)
    problems = serializers.ListField(child=serializers.CharField(), help_text="These are also among the troubles.")
    notices = serializers.ListField(
        child=serializers.CharField(), help_text="What needs a decision but reduces no redundancy."
    )


class DatabaseMemberSerializer(serializers.Serializer[Any]):
    name = serializers.CharField()
    address = serializers.CharField()
    role = serializers.CharField(help_text="primary, standby, starting or unreachable.")
    synchronous = serializers.BooleanField(help_text="Whether this standby can confirm commits.")
    lag_bytes = serializers.IntegerField(allow_null=True, help_text="The WAL that a standby has not yet flushed.")
    voter = serializers.BooleanField(help_text="Whether the member votes in etcd.")
    leaving = serializers.BooleanField(help_text="Whether the member is handing its role to another node.")


class ClusterCertificateSerializer(serializers.Serializer[Any]):
    name = serializers.CharField(help_text="node (the responding node's certificate) or authority.")
    expires_at = serializers.DateTimeField()


class ClusterDatabaseSerializer(serializers.Serializer[Any]):
    primary = serializers.CharField(allow_null=True, help_text="null: the responding node reaches no primary.")
    summary = serializers.CharField()
    members = DatabaseMemberSerializer(many=True)
    strict = serializers.BooleanField(help_text="Whether commits wait when no standby is available.")
    tolerated_failures = serializers.IntegerField(help_text="The number of further database nodes that may fail.")
    not_survived = serializers.ListField(
        child=serializers.CharField(), help_text="The failures that a cluster of this size does not survive."
    )
    problems = serializers.ListField(child=serializers.CharField(), help_text="These are also among the troubles.")
    certificates = ClusterCertificateSerializer(many=True)


class SurvivalSerializer(serializers.Serializer[Any]):
    machines = serializers.IntegerField(help_text="The machines that may fail now without data loss.")
    more_drives = serializers.IntegerField(help_text="The drives that may fail in addition to those machines.")
    drives = serializers.IntegerField(help_text="The physical drives that may fail instead, on any machines.")


class ProtectionSerializer(SurvivalSerializer):
    summary = serializers.CharField()
    shards = SurvivalSerializer()
    metadata = SurvivalSerializer(allow_null=True, help_text="null: Anvil does not run the database.")


class StripingSerializer(serializers.Serializer[Any]):
    profile = serializers.CharField(allow_null=True, help_text="The profile of new objects while all stores work.")
    tolerated_machines = serializers.IntegerField(help_text="The machines whose loss shards should survive.")
    tolerated_drives = serializers.IntegerField(help_text="The drives whose loss they should survive in addition.")
    is_default = serializers.BooleanField()
    usable_bytes = serializers.IntegerField(help_text="The object data that fits on the empty drives.")
    stranded_bytes = serializers.IntegerField(help_text="The raw space that the profile cannot use.")
    objects_by_profile = serializers.DictField(child=serializers.IntegerField())
    notices = serializers.ListField(child=serializers.CharField())


class ClusterStatusSerializer(serializers.Serializer[Any]):
    well = serializers.BooleanField()
    troubles = serializers.ListField(child=serializers.CharField())
    notices = serializers.ListField(
        child=serializers.CharField(), help_text="Slow drives and incomplete imports. They do not affect `well`."
    )
    protection = ProtectionSerializer()
    striping = StripingSerializer()
    room = RoomSerializer()
    redundancy = RedundancySerializer()
    healing = HealingSerializer()
    stores = UnusualStoresSerializer()
    nodes = ClusterNodeSerializer(many=True)
    regions = RegionStatusSerializer(many=True, help_text="All regions. The other fields describe this node's.")
    lost_stores = LostStoreSerializer(many=True)
    database = EmbeddedDatabaseSerializer(allow_null=True, help_text="null: the node has no embedded database.")
    cluster_database = ClusterDatabaseSerializer(
        allow_null=True, help_text="null: the cluster was not created by `anvil cluster init`."
    )


class PauseSerializer(serializers.Serializer[Any]):
    paused = serializers.BooleanField()
    since = serializers.DateTimeField(allow_null=True)
    by = serializers.CharField(allow_null=True)
    reason = serializers.CharField(allow_null=True, help_text="From the header X-Anvil-Reason.")


class ClusterView(APIView):
    """Show the cluster status. It covers the region's nodes, repair and rebalancing progress, and any problems."""

    @extend_schema(responses=ClusterStatusSerializer, operation_id="cluster_retrieve")
    def get(self, request: Request) -> Response:
        return Response(ClusterStatusSerializer(cluster_document(cluster_status.status())).data)


class RepairPauseView(APIView):
    """Pause all repairs, drains and rebalancing in the region. This takes effect within seconds."""

    @extend_schema(request=None, responses=PauseSerializer, operation_id="repair_pause")
    def post(self, request: Request) -> Response:
        pause = repair_pause.pause(get_deployment().regional.region, origin=origin_of(request))
        return Response(PauseSerializer(pause_row(pause)).data)


class RepairResumeView(APIView):
    """Resume repairs, drains and rebalancing."""

    @extend_schema(request=None, responses=PauseSerializer, operation_id="repair_resume")
    def post(self, request: Request) -> Response:
        repair_pause.resume(get_deployment().regional.region, origin=origin_of(request))
        return Response(PauseSerializer(pause_row(None)).data)
