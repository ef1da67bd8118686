"""The operations of S3 Vectors, as botocore's model `s3vectors` describes them."""

from __future__ import annotations

import base64
import json
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

from dataplane.access.policy.identity import parse_service_policy
from dataplane.errors import InvalidArgument
from dataplane.runtime.fairness.loop_turns import end_step
from dataplane.runtime.url_safe_base64 import decode_url_safe
from dataplane.search.model.filters import MATCH_ALL, parse_filter
from dataplane.search.vectors.values import (
    DistanceMetric,
    ListingSegment,
    NearestQuery,
    NewVector,
    Vector,
    VectorBucket,
    VectorFields,
    VectorIndex,
    VectorIndexDefinition,
    VectorIndexMode,
)
from s3gateway.vectors.call import SERVICE, VectorCall
from s3gateway.vectors.parameters import VectorParameters, abbreviate, new_vector, parse_embedding
from s3gateway.vectors.query_pages import nearest_page

MAX_DIMENSIONS: Final = 4_096
MAX_HIDDEN_KEYS: Final = 10
MAX_VECTORS: Final = 500
"""The maximum number of vectors that one request can put or delete."""
_NUMBERS_PER_STEP: Final = 16_384
MAX_GOT: Final = 100
MAX_NEAREST: Final = 10_000
MAX_LISTED: Final = 1_000
DEFAULT_PAGE_SIZE: Final = 500
"""The default page size of listings."""
MAX_LISTED_BYTES: Final = 4 << 20
"""The maximum size of the vector data in one page of a listing."""
_NUMBER_BYTES: Final = 4

GET_VECTORS: Final = f"{SERVICE}:GetVectors"

type Result = dict[str, Any]


# Buckets


async def create_vector_bucket(call: VectorCall) -> Result:
    name = call.parameters.name("vectorBucketName")
    _refuse_encryption(call.parameters)
    tags = call.parameters.tags()
    call.require(call.arn(name))
    await call.store.buckets.add_bucket(call.tenant_id, name, tags)
    return {"vectorBucketArn": call.arn(name)}


async def get_vector_bucket(call: VectorCall) -> Result:
    bucket = await call.bucket()
    return {"vectorBucket": {**_bucket(call, bucket), "defaultIndexMode": bucket.index_mode}}


async def list_vector_buckets(call: VectorCall) -> Result:
    call.require_account()
    limit, after = _page(call.parameters, MAX_VECTORS)
    prefix = call.parameters.text("prefix", "", longest=63)
    found = await call.store.buckets.buckets(call.tenant_id, prefix=prefix, after=after, limit=limit + 1)
    return {
        "vectorBuckets": [_bucket(call, item) for item in found[:limit]],
        **_next_token(found, limit, lambda item: item.name),
    }


async def delete_vector_bucket(call: VectorCall) -> Result:
    await call.store.buckets.delete_bucket(await call.bucket())
    return {}


async def put_vector_bucket_policy(call: VectorCall) -> Result:
    bucket = await call.bucket()
    policy = call.parameters.text("policy", longest=20 << 10)
    parse_service_policy(policy, SERVICE)
    await _change_bucket(call, bucket, policy=policy)
    return {}


async def get_vector_bucket_policy(call: VectorCall) -> Result:
    bucket = await call.bucket()
    return {} if bucket.policy is None else {"policy": bucket.policy}


async def delete_vector_bucket_policy(call: VectorCall) -> Result:
    await _change_bucket(call, await call.bucket(), policy=None)
    return {}


async def put_vector_bucket_default_index_mode(call: VectorCall) -> Result:
    mode = call.parameters.choice("defaultIndexMode", VectorIndexMode)
    await _change_bucket(call, await call.bucket(), index_mode=mode)
    return {}


async def get_vector_bucket_logging(call: VectorCall) -> Result:
    await call.bucket()
    return {"vectorBucketLoggingStatus": {}}


async def put_vector_bucket_logging(call: VectorCall) -> Result:
    """Accept only the empty status, which switches logging off."""
    await call.bucket()
    name = "vectorBucketLoggingStatus"
    if status := call.parameters.required(name):
        raise InvalidArgument(name, abbreviate(status), "vector buckets have no access logs; leave the status empty")
    return {}


async def _change_bucket(call: VectorCall, bucket: VectorBucket, **changes: Any) -> None:
    await call.store.buckets.change_bucket(bucket, lambda current: replace(current, **changes))


def _bucket(call: VectorCall, bucket: VectorBucket) -> Result:
    return {
        "vectorBucketName": bucket.name,
        "vectorBucketArn": call.arn(bucket.name),
        "creationTime": int(bucket.created.timestamp()),
    }


# Indexes


async def create_index(call: VectorCall) -> Result:
    parameters = call.parameters
    name = parameters.name("indexName")
    if parameters.required("dataType") != "float32":
        raise InvalidArgument("dataType", abbreviate(parameters.value("dataType")), "it must be float32")
    _refuse_encryption(parameters)
    new = VectorIndexDefinition(
        name,
        parameters.number("dimension", None, least=1, most=MAX_DIMENSIONS),
        parameters.choice("distanceMetric", DistanceMetric),
        VectorIndexMode.CLASSIC,
        _hidden_keys(parameters.value("metadataConfiguration") or {}),
        parameters.tags(),
    )
    bucket = await call.bucket(new_index=name)
    await call.store.buckets.add_index(bucket, replace(new, mode=bucket.index_mode))
    return {"indexArn": call.arn(bucket.name, name)}


async def get_index(call: VectorCall) -> Result:
    index = await call.index()
    found = {
        **_index(call, index),
        "dataType": "float32",
        "dimension": index.dimension,
        "distanceMetric": index.metric,
        "indexMode": index.mode,
    }
    if index.hidden_keys:
        found["metadataConfiguration"] = {"nonFilterableMetadataKeys": index.hidden_keys}
    return {"index": found}


async def list_indexes(call: VectorCall) -> Result:
    bucket = await call.bucket()
    limit, after = _page(call.parameters, MAX_VECTORS)
    prefix = call.parameters.text("prefix", "", longest=63)
    found = await call.store.buckets.indexes(bucket, prefix=prefix, after=after, limit=limit + 1)
    return {
        "indexes": [_index(call, item) for item in found[:limit]],
        **_next_token(found, limit, lambda item: item.name),
    }


async def delete_index(call: VectorCall) -> Result:
    await call.store.buckets.delete_index(await call.index())
    return {}


async def update_index_mode(call: VectorCall) -> Result:
    mode = call.parameters.choice("indexMode", VectorIndexMode)
    index = await call.index()
    await call.store.buckets.change_index(index, lambda current: replace(current, mode=mode))
    return {}


def _index(call: VectorCall, index: VectorIndex) -> Result:
    return {
        "vectorBucketName": index.bucket_name,
        "indexName": index.name,
        "indexArn": call.arn(index.bucket_name, index.name),
        "creationTime": int(index.created.timestamp()),
    }


def _hidden_keys(configuration: object) -> list[str]:
    path = "metadataConfiguration"
    if not isinstance(configuration, dict):
        raise InvalidArgument(path, abbreviate(configuration), "it must be an object")
    if configuration.get("textSearchConfigurations"):
        raise InvalidArgument(f"{path}.textSearchConfigurations", "...", "text in vector indexes cannot be searched")
    keys = configuration.get("nonFilterableMetadataKeys") or []
    if not isinstance(keys, list) or len(keys) > MAX_HIDDEN_KEYS or not all(_is_metadata_key(key) for key in keys):
        reason = f"it must be a list of up to {MAX_HIDDEN_KEYS} keys of up to 63 characters"
        raise InvalidArgument(f"{path}.nonFilterableMetadataKeys", abbreviate(keys), reason)
    return list(dict.fromkeys(keys))


def _is_metadata_key(key: object) -> bool:
    return isinstance(key, str) and 0 < len(key) <= 63 and "\0" not in key and (key.isascii() or key.isprintable())


# Vectors


async def put_vectors(call: VectorCall) -> Result:
    index = await call.index()
    given = call.parameters.required("vectors")
    if not isinstance(given, list) or not 0 < len(given) <= MAX_VECTORS:
        raise InvalidArgument("vectors", abbreviate(given), f"it must be a list of 1 to {MAX_VECTORS} vectors")
    hidden, may_be_zero = frozenset(index.hidden_keys), index.metric is not DistanceMetric.COSINE
    new: dict[str, NewVector] = {}
    for number, value in enumerate(given):
        vector = new_vector(value, f"vectors[{number}]", index.dimension, hidden, may_be_zero=may_be_zero)
        if vector.key in new:
            raise InvalidArgument(
                f"vectors[{number}].key", abbreviate(vector.key), "another vector of the request has it too"
            )
        new[vector.key] = vector
        if (number + 1) * index.dimension % _NUMBERS_PER_STEP < index.dimension:
            await end_step()
    assert call.reserve_quota is not None, "requests that write have it"
    async with call.reserve_quota(sum(_stored_bytes(vector, index.dimension) for vector in new.values())):
        await call.store.items.put(index, new.values())
    return {}


def _stored_bytes(vector: NewVector, dimension: int) -> int:
    """Return the size with which the database will count a vector towards the quota."""
    documents = (vector.metadata, vector.hidden) if vector.hidden else (vector.metadata,)
    text = vector.key + "".join(json.dumps(document, ensure_ascii=False) for document in documents)
    return dimension * _NUMBER_BYTES + len(text.encode(errors="replace"))


async def get_vectors(call: VectorCall) -> Result:
    index = await call.index()
    keys, fields = call.parameters.keys(MAX_GOT), _requested_fields(call.parameters)
    return {"vectors": [_vector(item) for item in await call.store.items.get(index, keys, fields)]}


async def list_vectors(call: VectorCall) -> Result:
    fields = _requested_fields(call.parameters)
    index = await call.index(*([GET_VECTORS] if fields.embedding or fields.metadata else []))
    count = call.parameters.number("segmentCount", 1, least=1, most=16)
    segment = ListingSegment(call.parameters.number("segmentIndex", 0, least=0, most=count - 1), count)
    limit, after = _page(call.parameters, MAX_LISTED)
    if fields.embedding:
        limit = min(limit, max(1, MAX_LISTED_BYTES // (_NUMBER_BYTES * index.dimension)))
    found = await call.store.items.list(index, fields, after=after, limit=limit + 1, segment=segment)
    return {"vectors": [_vector(item) for item in found[:limit]], **_next_token(found, limit, lambda item: item.key)}


async def delete_vectors(call: VectorCall) -> Result:
    index = await call.index()
    await call.store.items.delete(index, call.parameters.keys(MAX_VECTORS))
    return {}


async def query_vectors(call: VectorCall) -> Result:
    parameters = call.parameters
    if "queryTexts" in parameters:
        raise InvalidArgument("queryTexts", "...", "text in vector indexes cannot be searched")
    metadata = parameters.flag("returnMetadata")
    filtered = "filter" in parameters
    index = await call.index(*([GET_VECTORS] if metadata or filtered else []))
    may_be_zero = index.metric is not DistanceMetric.COSINE
    query = NearestQuery(
        parse_embedding(parameters.required("queryVector"), "queryVector", index.dimension, may_be_zero=may_be_zero),
        parameters.number("topK", None, least=1, most=MAX_NEAREST),
        parse_filter(parameters.value("filter")) if filtered else MATCH_ALL,
        metadata,
    )
    found, token = await nearest_page(call.store, index, query, parameters.text("nextToken", "", longest=8_192))
    with_distance = parameters.flag("returnDistance")
    vectors = [_vector(item if with_distance else replace(item, distance=None)) for item in found]
    return {"vectors": vectors, "distanceMetric": index.metric, **({"nextToken": token} if token else {})}


def _requested_fields(parameters: VectorParameters) -> VectorFields:
    return VectorFields(parameters.flag("returnData"), parameters.flag("returnMetadata"))


def _vector(vector: Vector) -> Result:
    found: Result = {"key": vector.key}
    if vector.embedding is not None:
        found["data"] = {"float32": vector.embedding}
    if vector.metadata is not None:
        found["metadata"] = vector.metadata
    if vector.distance is not None:
        found["distance"] = vector.distance
    return found


# Bucket and index tags


async def list_tags_for_resource(call: VectorCall) -> Result:
    return {"tags": (await _find_resource(call)).tags}


async def tag_resource(call: VectorCall) -> Result:
    new = call.parameters.tags()
    await _change_tags(call, lambda tags: VectorParameters({"tags": {**tags, **new}}).tags())
    return {}


async def untag_resource(call: VectorCall) -> Result:
    removed = call.parameters.value("tagKeys") or []
    await _change_tags(call, lambda tags: {key: text for key, text in tags.items() if key not in removed})
    return {}


async def _find_resource(call: VectorCall) -> VectorBucket | VectorIndex:
    bucket, index = call.names_of("resourceArn")
    named = VectorParameters({"vectorBucketName": bucket, "indexName": index})
    call = replace(call, parameters=named)
    return await (call.index() if index else call.bucket())


async def _change_tags(call: VectorCall, change: Callable[[Mapping[str, str]], Mapping[str, str]]) -> None:
    found = await _find_resource(call)
    if isinstance(found, VectorIndex):
        await call.store.buckets.change_index(found, lambda index: replace(index, tags=change(index.tags)))
    else:
        await call.store.buckets.change_bucket(found, lambda bucket: replace(bucket, tags=change(bucket.tags)))


# Shared


def _refuse_encryption(parameters: VectorParameters) -> None:
    given = parameters.value("encryptionConfiguration")
    if given:
        reason = "vectors are stored as they are; leave it out, and encrypt the drives of the database"
        raise InvalidArgument("encryptionConfiguration", abbreviate(given), reason)


def _page(parameters: VectorParameters, maximum: int) -> tuple[int, str]:
    """Return the requested page size, and the name after which the page starts."""
    limit = parameters.number("maxResults", min(DEFAULT_PAGE_SIZE, maximum), least=1, most=maximum)
    token = parameters.text("nextToken", "")
    try:
        return limit, decode_url_safe(token).decode()
    except ValueError:
        raise InvalidArgument("nextToken", abbreviate(token), "it is not from an earlier answer") from None


def _next_token(found: list[Any], limit: int, name: Callable[[Any], str]) -> Result:
    if len(found) <= limit:
        return {}
    return {"nextToken": base64.urlsafe_b64encode(name(found[limit - 1]).encode()).decode()}


async def update_metadata_configuration(call: VectorCall) -> Result:
    """Reject the request. It configures text search in vector indexes, which is not supported."""
    await call.index()
    raise InvalidArgument("textSearchConfigurations", "...", "text in vector indexes cannot be searched")


type Handler = Callable[[VectorCall], Awaitable[Result]]


def _by_operation_name(handlers: Iterable[Handler]) -> dict[str, Handler]:
    """Map operation names to their handlers, such as `QueryVectors` to `query_vectors`."""
    return {"".join(map(str.capitalize, handler.__name__.split("_"))): handler for handler in handlers}


OPERATIONS: Final[Mapping[str, Handler]] = _by_operation_name(
    (
        create_index, create_vector_bucket, delete_index, delete_vector_bucket, delete_vector_bucket_policy,
        delete_vectors, get_index, get_vector_bucket, get_vector_bucket_policy, get_vectors, list_indexes,
        list_tags_for_resource, list_vector_buckets, list_vectors, put_vector_bucket_default_index_mode,
        put_vector_bucket_policy, put_vectors, query_vectors, tag_resource, untag_resource, update_index_mode,
        update_metadata_configuration, get_vector_bucket_logging, put_vector_bucket_logging,
    )
)  # fmt: skip
