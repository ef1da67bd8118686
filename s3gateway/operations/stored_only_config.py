"""Stores bucket configurations for features that Anvil does not implement, so that tools can read them back.

There is one handler per verb. The operation's entry in the table selects the kind of document.
"""

from __future__ import annotations

from typing import Final

from dataplane.contracts.buckets import DocumentKind
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.response import Response, xml_response
from s3gateway.operations.settings_call import SettingsCall
from s3gateway.shapes.listing_tokens import DOCUMENTS, decode_token, encode_token
from s3gateway.shapes.stored_only_config import (
    SCHEMAS,
    ConfigSchema,
    config_list_document,
    default_document,
    normalize_config,
)
from s3gateway.xml.reader import parse

_MAX_BYTES: Final = 128 * 1024
_PAGE_SIZE: Final = 100
_MAX_ID_CHARACTERS: Final = 64


async def get_document(call: SettingsCall) -> Response:
    """Return the stored configuration or its default, or 404 if there is neither."""
    kind, schema, name = _requested_config(call)
    if schema.absent:
        return await call.document_response(kind, schema.absent, name)
    text = await call.directory.read_document(call.bucket, kind)
    return xml_response(default_document(schema) if text is None else text.encode())


async def put_document(call: SettingsCall) -> Response:
    """Replace the stored configuration."""
    kind, schema, name = _requested_config(call)
    document = normalize_config(schema, await call.xml_body(_MAX_BYTES), name)
    await call.store_document(kind, document, name)
    return Response(200)


async def delete_document(call: SettingsCall) -> Response:
    """Delete the configuration and respond with 204, or with 404 if the given ID does not exist."""
    kind, schema, name = _requested_config(call)
    if name and await call.directory.read_document(call.bucket, kind, name) is None:
        raise S3Error(schema.absent)
    await call.store_document(kind, None, name)
    return Response(204)


async def list_documents(call: SettingsCall) -> Response:
    """List up to 100 stored configurations of one kind."""
    kind, schema, _ = _requested_config(call)
    token = call.request.query.get("continuation-token")
    after = decode_token(DOCUMENTS, token) if token else ""
    found = await call.directory.list_documents(call.bucket, kind, after=after, limit=_PAGE_SIZE + 1)
    next_token = encode_token(DOCUMENTS, found[_PAGE_SIZE - 1][0]) if len(found) > _PAGE_SIZE else ""
    documents = (parse(text.encode()) for _, text in found[:_PAGE_SIZE])
    return xml_response(config_list_document(schema, documents, token, next_token))


def _requested_config(call: SettingsCall) -> tuple[DocumentKind, ConfigSchema, str]:
    operation = call.context.operation
    assert operation is not None and operation.document is not None, "the row names no document"
    name = call.request.query.get("id") if "id" in operation.required else ""
    if "id" in operation.required and not 0 < len(name) <= _MAX_ID_CHARACTERS:
        raise invalid_argument("id", name, f"An id has 1 to {_MAX_ID_CHARACTERS} characters.")
    return operation.document, SCHEMAS[operation.document], name
