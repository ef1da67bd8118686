"""Finds documents whose meaning is similar to a text, in addition to those that contain its words."""

from __future__ import annotations

import json
import logging
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.errors import IndexNotReady, InvalidArgument
from dataplane.metadata.database.pool import MetadataPool
from dataplane.search.document_vectors import DocumentVectors
from dataplane.search.embeddings import Embedder, EmbeddingsUnavailable, TextRejectedError
from dataplane.search.hybrid import HybridSearch
from dataplane.search.service import SearchService

logger = logging.getLogger("dataplane.search.semantic")

_RETRY_HINT: Final = "Search without `semantic`, or try again later."


class SemanticSearchService:
    """Prepares semantic searches with an embedding model. Each process has one instance."""

    def __init__(self, pool: MetadataPool, embeddings: Embedder) -> None:
        self._vectors = DocumentVectors(pool, embeddings.model)
        self._embeddings = embeddings

    async def search(self, searches: SearchService, bucket: BucketRecord, text: str) -> HybridSearch:
        """Embed the text, and return a hybrid search over the vectors of the bucket's documents.

        Raises `NoTextIndex`, `IndexNotReady` or `InvalidArgument`.
        """
        index = await searches.text_index(bucket)
        vectors = await self._vectors.of(index)
        if vectors is None:
            raise IndexNotReady(
                f"No document of {bucket.name!r} has a vector yet. Search without `semantic`, or later."
            )
        try:
            [embedding] = await self._embeddings.of([text])
        except TextRejectedError as error:
            raise InvalidArgument(
                "text", text[:64], "the model of this store cannot take it; say it shorter"
            ) from error
        except EmbeddingsUnavailable as error:
            logger.warning("A search by meaning failed", extra={"reason": str(error)})
            raise IndexNotReady(f"The model of this store does not answer. {_RETRY_HINT}") from None
        if len(embedding) != vectors.dimension:
            raise IndexNotReady(f"The documents are being embedded anew. {_RETRY_HINT}")
        return HybridSearch(searches, self._vectors.store, vectors, json.dumps(embedding), index)
