"""What a server of embeddings may answer, and what must not become of it."""

from __future__ import annotations

import pytest

from dataplane.search.embeddings import EmbeddingServer, EmbeddingsUnavailable, RemoteEmbedder
from tests.support.programs.embedding_server import KEY, embedding_server


@pytest.mark.parametrize(
    "data",
    [
        [{"embedding": [1]}, {"embedding": [2]}],
        [{"embedding": [1]}, {"index": 1, "embedding": [2]}],
        [{"index": 1, "embedding": [2]}, {"embedding": [1]}],
    ],
)
async def test_the_index_of_a_vector_may_be_omitted(data: list[object]) -> None:
    with embedding_server() as server:
        server.answer = lambda *_: (200, {"data": data})  # type: ignore[method-assign]
        embeddings = RemoteEmbedder(EmbeddingServer(server.url, key=KEY))
        assert await embeddings.of(["one", "two"]) == [[1], [2]]
        embeddings.close()


async def test_answers_that_are_no_vectors() -> None:
    with embedding_server() as server:
        embeddings = RemoteEmbedder(EmbeddingServer(server.url, key=KEY, text_characters=9))
        assert await embeddings.of(["a car", "a storm that is long"]) == [[0.1, 1, 0, 0], [0.1, 0, 0, 1]]
        assert server.texts == ["a car", "a storm t"]
        server.status = 302
        with pytest.raises(EmbeddingsUnavailable, match="answered 302"):
            await embeddings.of(["a car"])
        assert len(server.requests) == 2, "the operator alone says where texts go"
        for vector in (None, [], [0.0], ["a"], [float("nan")]):
            answer = {"data": [] if vector is None else [{"index": 0, "embedding": vector}]}
            server.answer = lambda *_, answer=answer: (200, answer)  # type: ignore[method-assign]
            with pytest.raises(EmbeddingsUnavailable):
                await embeddings.of(["a car"])
        embeddings.close()
        stranger = RemoteEmbedder(EmbeddingServer(server.url, key="sk-another"))
        server.answer = lambda *_: (401, "the key sk-ano*** is wrong")  # type: ignore[method-assign]
        with pytest.raises(EmbeddingsUnavailable, match="check EMBEDDINGS_KEY") as caught:
            await stranger.of(["a car"])
        assert "sk-ano" not in str(caught.value)
        stranger.close()
