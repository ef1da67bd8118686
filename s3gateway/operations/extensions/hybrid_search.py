"""Authorizes and validates the vector part (`near`) of a search query."""

from __future__ import annotations

import time

from dataplane.errors import AccessDenied
from dataplane.search.hybrid import HybridSearch
from dataplane.search.query import NearClause
from dataplane.search.service import SearchService
from dataplane.search.vectors.values import DistanceMetric
from s3gateway.authorization.condition_values import request_values
from s3gateway.http.errors import not_implemented
from s3gateway.operations.call import Call
from s3gateway.vectors.call import SERVICE, VectorCall
from s3gateway.vectors.parameters import VectorParameters, parse_embedding


async def hybrid_search(call: Call, near: NearClause, searches: SearchService) -> HybridSearch:
    """Return a hybrid search on the vector index that `near` names, if the caller may query it.

    Raises `AccessDenied`, `InvalidArgument` or `NoSuchResource`.
    """
    vectors, principal = call.services.vectors, call.context.principal
    if vectors is None:
        raise not_implemented("a search near to a vector")
    if principal is None:
        raise AccessDenied("Nobody has signed the request, and vector indexes are never public")
    await call.services.directory.update_vector_policies(principal)
    values = request_values(call.request, principal, call.settings, time.time())
    parameters = VectorParameters({"vectorBucketName": near.vector_bucket, "indexName": near.index})
    index = await VectorCall(
        f"{SERVICE}:QueryVectors", parameters, principal, values, call.settings.region, vectors
    ).index()
    may_be_zero = index.metric is not DistanceMetric.COSINE
    embedding = parse_embedding({"float32": near.vector}, "near.vector", index.dimension, may_be_zero=may_be_zero)
    return HybridSearch(searches, vectors, index, embedding)
