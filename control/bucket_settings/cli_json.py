"""Converts the JSON that `aws s3api` accepts for a bucket configuration into the XML of the S3 API."""

from __future__ import annotations

import json
from functools import cache
from typing import Any

from control.bucket_settings.elements import UnreadableDocument, read_xml, write_xml
from control.json_input import parse_json


def is_json(text: str) -> bool:
    return text.startswith(("{", "["))


def unwrap(text: str) -> str:
    """Remove what pasting adds around a document: white space, a byte-order mark and the shell's single quotes."""
    text = text.removeprefix("\ufeff").strip()
    return text[1:-1].strip() if len(text) > 2 and text[0] == text[-1] == "'" else text


def json_to_xml(operation_name: str, text: str) -> str:
    """Return the request body of an S3 operation for its configuration in JSON. Raises `UnreadableDocument`.

    Unknown and repeated names are rejected, because dropping a misspelled filter would apply a rule to all objects.
    """
    from botocore.serialize import create_serializer  # noqa: PLC0415 - large, and rarely needed
    from botocore.validate import ParamValidator  # noqa: PLC0415

    operation = s3_model().operation_model(operation_name)
    payload = operation.input_shape.serialization["payload"]
    shape = operation.input_shape.members[payload]
    try:
        value = parse_json(text, object_pairs_hook=_unique_members)
        if isinstance(value, list) and len(shape.members) == 1:  # The AWS console shows CORS rules as a bare list.
            value = dict.fromkeys(shape.members, value)
        report = ParamValidator().validate(value, shape)
        if report.has_errors():
            raise UnreadableDocument(report.generate_report())
        serializer = create_serializer("rest-xml", include_validation=False)
        body = serializer.serialize_to_request({"Bucket": "bucket", payload: value}, operation)["body"]
    except json.JSONDecodeError as error:
        raise UnreadableDocument(f"Invalid JSON at line {error.lineno}, column {error.colno}: {error.msg}.") from None
    except (ValueError, OverflowError, RuntimeError) as error:
        raise UnreadableDocument(f"The JSON cannot be converted: {error}.") from None
    return write_xml(read_xml(body.decode()))


def _unique_members(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    members: dict[str, Any] = {}
    for name, value in pairs:
        if name in members:
            raise UnreadableDocument(f'"{name}" appears twice in the same JSON object. Remove one of them.')
        members[name] = value
    return members


@cache
def s3_model() -> Any:
    from botocore.loaders import Loader  # noqa: PLC0415 - large, and rarely needed
    from botocore.model import ServiceModel  # noqa: PLC0415

    loader = Loader(extra_search_paths=[Loader.BUILTIN_DATA_PATH], include_default_search_paths=False)
    return ServiceModel(loader.load_service_model("s3", "service-2"))
