"""REST endpoints that report the repair status of this node's region and start scans."""

from __future__ import annotations

from typing import Any

from drf_spectacular.utils import OpenApiResponse, extend_schema
from rest_framework import serializers, status
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from control.api.audit_origin import origin_of
from control.api.strict_fields import StrictFieldsMixin
from control.deployment import get_deployment
from control.management.repair_rows import status_document
from control.services.repair import repair, repair_status


class PassSerializer(serializers.Serializer[Any]):
    """A scan of a store: `state` is never, running, waiting (interrupted) or done."""

    name = serializers.CharField()
    state = serializers.CharField()
    requested = serializers.BooleanField()
    began = serializers.DateTimeField(allow_null=True)
    ended = serializers.DateTimeField(allow_null=True, help_text="Of the last complete scan.")
    share = serializers.FloatField(allow_null=True, help_text="Progress of the current scan, 0 to 1.")
    seconds_left = serializers.FloatField(allow_null=True)
    found = serializers.DictField(child=serializers.IntegerField())


class StoreRepairSerializer(serializers.Serializer[Any]):
    number = serializers.IntegerField()
    node = serializers.CharField()
    path = serializers.CharField(allow_null=True, help_text="null: its node has not reported it.")
    state = serializers.CharField(help_text="active, leaving, or away: lost, and its shards cannot be read.")
    read_only = serializers.BooleanField()  # type: ignore[assignment]  # a field of this name, not the option
    last_seen = serializers.DateTimeField(allow_null=True)
    capacity_bytes = serializers.IntegerField()
    free_bytes = serializers.IntegerField(allow_null=True)
    missing = serializers.IntegerField(help_text="Missing shards that still await repair.")
    corrupt = serializers.IntegerField(help_text="Corrupt shards that still await repair.")
    found_missing = serializers.IntegerField(
        help_text="Shards that the last scans of the store did not find; repaired since, unless repairs are waiting."
    )
    found_corrupt = serializers.IntegerField()
    orphans_held = serializers.IntegerField(help_text="Orphan files kept until an operator decides.")
    scrub_pass = PassSerializer()
    orphan_pass = PassSerializer()


class QueueLineSerializer(serializers.Serializer[Any]):
    kind = serializers.CharField()
    priority = serializers.IntegerField(help_text="For RepairBlob: how many more shards the blobs can lose.")
    pending = serializers.IntegerField()
    running = serializers.IntegerField()
    failing = serializers.IntegerField(help_text="Of the pending: they failed before.")
    dead = serializers.IntegerField(help_text="Failed permanently (dead letters); retried when requeued.")
    oldest_seconds = serializers.FloatField(allow_null=True)


class FailingTaskSerializer(serializers.Serializer[Any]):
    id = serializers.IntegerField()
    kind = serializers.CharField()
    key = serializers.CharField(allow_null=True)
    attempts = serializers.IntegerField()
    dead = serializers.BooleanField()
    due = serializers.DateTimeField()
    error = serializers.CharField()


class ConcernSerializer(serializers.Serializer[Any]):
    text = serializers.CharField()
    advice = serializers.CharField()


class SummarySerializer(serializers.Serializer[Any]):
    known_short = serializers.BooleanField(help_text="As of the last scans; `anvil verify` checks the drives.")
    repairs_waiting = serializers.IntegerField()
    degraded = serializers.IntegerField(help_text="Objects and parts that lack at least one shard.")
    without_spare = serializers.IntegerField(help_text="No redundancy left: one more lost shard makes them unreadable.")
    unreadable = serializers.IntegerField(help_text="Unreadable: too few of their shards are left or reachable.")
    shards_out_of_reach = serializers.IntegerField()
    repairs_per_second = serializers.FloatField(allow_null=True)
    seconds_left = serializers.FloatField(allow_null=True)
    loss_sweep = serializers.CharField()
    losses_looked_for = serializers.DateTimeField(allow_null=True)
    rebalance = serializers.CharField(help_text="Moves shards to added stores and re-encodes objects.")
    rebalance_share = serializers.FloatField(allow_null=True, help_text="Of the shards scanned.")
    rebalance_seconds_left = serializers.FloatField(allow_null=True)
    coded_anew = serializers.IntegerField(
        help_text="Objects and parts re-encoded with a better profile, by the current or last rebalancing."
    )
    needs_a_person = serializers.IntegerField()


class RepairStatusSerializer(serializers.Serializer[Any]):
    summary = SummarySerializer()
    stores = StoreRepairSerializer(many=True)
    losses = PassSerializer()
    queue = QueueLineSerializer(many=True)
    failing = FailingTaskSerializer(many=True)
    concerns = ConcernSerializer(many=True)


class RepairRunSerializer(StrictFieldsMixin, serializers.Serializer[Any]):
    stores = serializers.ListField(
        child=serializers.IntegerField(min_value=0),
        required=False,
        default=list,
        max_length=10_000,
        help_text="Store numbers; all stores where it is empty.",
    )
    remove_orphans = serializers.BooleanField(
        required=False, default=False, help_text="Even if they are suspiciously many."
    )


class RepairRunAnswerSerializer(serializers.Serializer[Any]):
    requested = serializers.ListField(child=serializers.CharField())
    under_way = serializers.ListField(
        child=serializers.CharField(),
        help_text="Scans already running; they were not requested again.",
    )


class RepairView(APIView):
    """Show the repair status. It covers stores, their scans, pending repairs and problems that need an operator."""

    @extend_schema(responses=RepairStatusSerializer, operation_id="repair_retrieve")
    def get(self, request: Request) -> Response:
        return Response(
            RepairStatusSerializer(status_document(repair_status.status(get_deployment().regional.region))).data
        )


class RepairRunView(APIView):
    """Start scrubs and the scans for missing shards and orphan files. Any damage that they find is repaired."""

    @extend_schema(
        request=RepairRunSerializer,
        responses={202: OpenApiResponse(RepairRunAnswerSerializer)},
        operation_id="repair_run",
    )
    def post(self, request: Request) -> Response:
        serializer = RepairRunSerializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        region, numbers = get_deployment().regional.region, serializer.validated_data["stores"]
        busy = repair.run(
            region,
            origin=origin_of(request),
            numbers=numbers,
            remove_orphans=serializer.validated_data["remove_orphans"],
        )
        requested = [name for name in repair.pass_names(region, numbers) if name not in busy]
        return Response({"requested": requested, "under_way": busy}, status=status.HTTP_202_ACCEPTED)
