"""REST endpoints for regions and for the cells, nodes and stores that register themselves in them."""

from __future__ import annotations

from typing import Any

from django.db import transaction
from django.utils.functional import cached_property
from drf_spectacular.utils import extend_schema
from rest_framework import mixins, serializers, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from control.api.audit_origin import origin_of
from control.api.strict_fields import StrictFieldsMixin
from control.management.region_rows import region_row
from control.management.store_rows import StoreHealth
from control.models import Cell, Node, Region, Store
from control.services import region_removal, region_status
from control.services.topology import node_lifecycle, regions, stores
from control.services.topology.lost_stores import REASONS
from dataplane.errors import InvalidArgument


class RegionStatusSerializer(serializers.Serializer[Any]):
    name = serializers.CharField(max_length=63)
    state = serializers.CharField(
        read_only=True, help_text="up, degraded (drives are lost), silent (not seen for three minutes) or no_nodes."
    )
    last_seen_at = serializers.DateTimeField(read_only=True, allow_null=True)
    nodes = serializers.IntegerField(read_only=True)
    stores = serializers.IntegerField(read_only=True)
    lost_stores = serializers.IntegerField(read_only=True)
    buckets = serializers.IntegerField(read_only=True)
    capacity_bytes = serializers.IntegerField(read_only=True, help_text="Of the active stores that are not lost.")
    free_bytes = serializers.IntegerField(read_only=True)
    versions = serializers.ListField(read_only=True, child=serializers.CharField())
    endpoints = serializers.ListField(read_only=True, child=serializers.CharField())
    former_names = serializers.ListField(read_only=True, child=serializers.CharField())
    created_at = serializers.DateTimeField(read_only=True)


class RegionSerializer(StrictFieldsMixin, RegionStatusSerializer):
    id = serializers.IntegerField(read_only=True)

    def to_representation(self, instance: Region) -> dict[str, Any]:
        status = self._statuses.get(instance.pk) or region_status.describe(instance)
        return super().to_representation({"id": instance.pk, **region_row(status)})

    @cached_property
    def _statuses(self) -> dict[int, region_status.RegionStatus]:
        return {each.row.pk: each for each in region_status.describe_all()}


class RegionLossSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    buckets = serializers.IntegerField(
        min_value=0, help_text="The number of the region's buckets, as a confirmation that they go with it."
    )


class RegionViewSet(mixins.CreateModelMixin, mixins.DestroyModelMixin, viewsets.ReadOnlyModelViewSet[Region]):
    """A region is a group of nodes that share a regional database.

    Only an empty region can be deleted, through one of its own nodes if it has any. They stop within seconds.
    """

    queryset = Region.objects.all()
    serializer_class = RegionSerializer
    lookup_field = "name"
    lookup_value_regex = "[^/]+"

    def perform_create(self, serializer: serializers.BaseSerializer[Region]) -> None:
        serializer.instance = regions.create(serializer.validated_data["name"], origin=origin_of(self.request))

    def perform_destroy(self, instance: Region) -> None:
        region_removal.retire(instance, origin=origin_of(self.request))

    @extend_schema(request=RegionLossSerializer, responses={204: None})
    @action(detail=True, methods=["post"], url_path="give-up")
    def give_up(self, request: Request, name: str | None = None) -> Response:
        """Give up a silent region with its buckets. `buckets/?region=NAME` lists them."""
        serializer = RegionLossSerializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        region, confirmed = self.get_object(), serializer.validated_data["buckets"]
        if confirmed != (count := region.buckets.count()):
            raise InvalidArgument("buckets", confirmed, f"the region has {count}. {region_removal.LOSS_WARNING}")
        region_removal.give_up(region, origin=origin_of(request))
        return Response(status=204)


class CellSerializer(serializers.ModelSerializer[Cell]):
    region = serializers.SlugRelatedField[Region](slug_field="name", read_only=True)

    class Meta:
        model = Cell
        fields = ["id", "name", "region", "created_at"]


class CellViewSet(viewsets.ReadOnlyModelViewSet[Cell]):
    """Cells are failure domains: the nodes in one cell are expected to fail together."""

    queryset = Cell.objects.select_related("region")
    serializer_class = CellSerializer
    filterset_fields: Any = {"region__name": ["exact"], "name": ["exact"]}


class NodeSerializer(serializers.ModelSerializer[Node]):
    region = serializers.SlugRelatedField[Region](slug_field="name", read_only=True)
    cell = serializers.SlugRelatedField[Cell](slug_field="name", read_only=True, allow_null=True)

    class Meta:
        model = Node
        fields = [
            "id", "node_id", "region", "cell", "hostname", "api_address", "version", "state", "started_at",
            "created_at",
        ]  # fmt: skip


class RemovalSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    force = serializers.BooleanField(
        default=False, help_text="Even if too few stores or nodes are left for the shards."
    )


class NodeViewSet(viewsets.ReadOnlyModelViewSet[Node]):
    """Nodes are the registered servers. See `/api/v1/cluster/` for their membership state and stored data."""

    queryset = Node.objects.select_related("region", "cell")
    serializer_class = NodeSerializer
    http_method_names = ["get", "post", "head", "options"]
    lookup_field = "node_id"
    filterset_fields: Any = {"region__name": ["exact"], "cell__name": ["exact"], "state": ["exact"]}

    @extend_schema(request=RemovalSerializer, responses=NodeSerializer)
    @action(detail=True, methods=["post"])
    def drain(self, request: Request, node_id: str | None = None) -> Response:
        """Drain (decommission) the node. Its shards move to other nodes while it continues to serve requests."""
        serializer = RemovalSerializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        node = node_lifecycle.drain(
            self.get_object(), force=serializer.validated_data["force"], origin=origin_of(request)
        )
        return Response(NodeSerializer(node).data)

    @extend_schema(request=None, responses=NodeSerializer)
    @action(detail=True, methods=["post"])
    def keep(self, request: Request, node_id: str | None = None) -> Response:
        """Cancel a drain, or reinstate a removed node. Rebalancing moves shards back to it."""
        return Response(NodeSerializer(node_lifecycle.cancel_drain(self.get_object(), origin=origin_of(request))).data)

    @extend_schema(request=None, responses=NodeSerializer)
    @action(detail=True, methods=["post"])
    def remove(self, request: Request, node_id: str | None = None) -> Response:
        """Remove a drained node. It then refuses to start. The request fails with 409 while the node has shards."""
        return Response(NodeSerializer(node_lifecycle.remove(self.get_object(), origin=origin_of(request))).data)


class StoreSerializer(StrictFieldsMixin, serializers.ModelSerializer[Store]):
    region = serializers.SlugRelatedField[Region](slug_field="name", read_only=True)
    node = serializers.SlugRelatedField[Node](slug_field="node_id", read_only=True)
    path = serializers.SerializerMethodField(help_text="Its storage path; null: its node has not reported it.")
    health = serializers.SerializerMethodField(
        help_text=f"ok, or why the store is lost: {', '.join(REASONS)}; null: it was removed."
    )
    drive_type = serializers.CharField(read_only=True, help_text="`fixed_type` if set, or else the detected type.")
    problem = serializers.SerializerMethodField(help_text="Of a lost store: what is wrong and what to do.")
    database = serializers.SerializerMethodField(
        help_text="What it holds of the embedded database: primary, current mirror, building mirror or behind mirror."
    )

    class Meta:
        model = Store
        fields = [
            "id", "store_id", "number", "region", "node", "weight", "fixed_weight", "capacity_bytes", "read_only",
            "state", "last_seen_at", "created_at", "path", "health", "problem", "database", "read_latency_seconds",
            "utilization", "io_errors", "is_slow", "drive_type", "fixed_type",
        ]  # fmt: skip
        read_only_fields = [
            "store_id", "number", "weight", "capacity_bytes", "state", "last_seen_at", "created_at",
        ]  # fmt: skip

    @cached_property
    def _health(self) -> StoreHealth:
        return StoreHealth()

    def get_path(self, store: Store) -> str | None:
        return store.path or None

    def get_health(self, store: Store) -> str | None:
        return self._health.state(store)

    def get_problem(self, store: Store) -> str | None:
        return self._health.problem(store)

    def get_database(self, store: Store) -> str | None:
        return self._health.database_role(store)


class StoreViewSet(mixins.UpdateModelMixin, viewsets.ReadOnlyModelViewSet[Store]):
    """Stores are the storage paths of nodes. Object metadata refers to a store by its `number`."""

    queryset = Store.objects.select_related("region", "node")
    serializer_class = StoreSerializer
    http_method_names = ["get", "post", "patch", "head", "options"]
    lookup_field = "store_id"
    filterset_fields: Any = {"region__name": ["exact"], "node__node_id": ["exact"], "read_only": ["exact"]}

    @transaction.atomic
    def perform_update(self, serializer: serializers.BaseSerializer[Store]) -> None:
        assert serializer.instance is not None
        if "fixed_weight" in serializer.validated_data:
            serializer.instance = stores.reweight(
                serializer.instance, serializer.validated_data["fixed_weight"], origin=origin_of(self.request)
            )
        if "fixed_type" in serializer.validated_data:
            serializer.instance = stores.set_drive_type(
                serializer.instance, serializer.validated_data["fixed_type"], origin=origin_of(self.request)
            )
        if "read_only" in serializer.validated_data:
            serializer.instance = stores.set_read_only(
                serializer.instance, read_only=serializer.validated_data["read_only"], origin=origin_of(self.request)
            )

    @extend_schema(request=RemovalSerializer, responses=StoreSerializer)
    @action(detail=True, methods=["post"])
    def remove(self, request: Request, store_id: str | None = None) -> Response:
        """Remove the store. Its shards move to other stores, and its state becomes `removed` once it is empty."""
        serializer = RemovalSerializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        store = stores.begin_removal(
            self.get_object(), force=serializer.validated_data["force"], origin=origin_of(request)
        )
        return Response(StoreSerializer(store).data)

    @extend_schema(request=None, responses=StoreSerializer)
    @action(detail=True, methods=["post"])
    def keep(self, request: Request, store_id: str | None = None) -> Response:
        """Cancel the removal of a store. Shards that have already moved stay where they are."""
        store = stores.cancel_removal(self.get_object(), origin=origin_of(request))
        return Response(StoreSerializer(store).data)
