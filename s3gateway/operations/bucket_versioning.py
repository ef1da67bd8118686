"""Handles GetBucketVersioning and PutBucketVersioning."""

from __future__ import annotations

from dataplane.contracts.buckets import Versioning
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.bucket_replication import require_no_replication
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.buckets import parse_versioning, versioning_document


async def get_bucket_versioning(call: SettingsCall) -> Response:
    """Return the versioning status: Enabled, Suspended, or an empty document if it was never set."""
    state = await call.objects.bucket_state(call.bucket)
    return xml_response(versioning_document(state.versioning))


async def put_bucket_versioning(call: SettingsCall) -> Response:
    """Enable or suspend versioning. Responds with 409 if Object Lock or replication requires it to stay enabled."""
    versioning = parse_versioning(await call.xml_body())
    if versioning is not Versioning.ENABLED:
        await require_no_replication(call)
    await call.objects.set_versioning(call.bucket, versioning)
    return Response(200)
