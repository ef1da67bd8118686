"""REST endpoints for the keys that sign the entries of PersonalDB groups."""

from __future__ import annotations

import base64
from typing import Any

from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import serializers
from rest_framework.permissions import AllowAny
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from control.api.audit_origin import origin_of
from control.deployment import get_deployment
from control.services.accounts import personaldb_keys
from dataplane.metadata.models import PersonalDbKeyRow


class PersonalDbKeySerializer(serializers.ModelSerializer[PersonalDbKeyRow]):
    public_key = serializers.SerializerMethodField(help_text="Ed25519, in base64.")

    class Meta:
        model = PersonalDbKeyRow
        fields = ["name", "public_key", "created", "revoked"]

    @extend_schema_field(serializers.CharField())
    def get_public_key(self, key: PersonalDbKeyRow) -> str:
        return base64.b64encode(bytes(key.public_key)).decode()


class PersonalDbKeysView(APIView):
    """The PersonalDB public keys of the node's region. Anyone may read them to verify a group's history."""

    def get_permissions(self) -> Any:
        return [AllowAny()] if self.request.method in ("GET", "HEAD") else super().get_permissions()

    @extend_schema(
        summary="Public keys that certify PersonalDB entries",
        auth=[],
        responses=PersonalDbKeySerializer(many=True),
        operation_id="personaldb_keys_list",
    )
    def get(self, request: Request) -> Response:
        rows: Any = PersonalDbKeyRow.objects.order_by("id")
        return Response(PersonalDbKeySerializer(rows, many=True).data)

    @extend_schema(request=None, responses={201: PersonalDbKeySerializer}, operation_id="personaldb_keys_rotate")
    def post(self, request: Request) -> Response:
        """Create a new key, which signs all entries from now on."""
        row = personaldb_keys.rotate(key_ring=get_deployment().key_ring, origin=origin_of(request))
        return Response(PersonalDbKeySerializer(row).data, status=201)


class PersonalDbKeyRevocationView(APIView):
    @extend_schema(request=None, responses=PersonalDbKeySerializer, operation_id="personaldb_keys_revoke")
    def post(self, request: Request, name: str) -> Response:
        """Revoke a compromised key. Another key takes over and vouches for the entries that this one has signed."""
        row = personaldb_keys.revoke(name, key_ring=get_deployment().key_ring, origin=origin_of(request))
        return Response(PersonalDbKeySerializer(row).data)
