"""Vectors by a model in a folder. The model is a table with a row for each word, run by the real libraries."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import onnx
import pytest
from tokenizers import Padding, Tokenizer, models, pre_tokenizers

from anvil_site.checks import check_model
from anvil_site.configuration.option_sources import load_options
from anvil_site.node.features.queries.embeddings import create_embedder
from dataplane.search.embeddings import EmbeddingsUnavailable, TextRejectedError
from dataplane.search.local_embeddings import MAX_TOKENS, LocalEmbedder

MODEL = """
    <ir_version: 8, opset_import: ["" : 17]>
    words (int64[1, N] input_ids, int64[1, N] attention_mask) => (float[1, N, 2] last_hidden_state)
    <float[3, 2] table = {0, 0, 1, 0, 0, 1}>
    { last_hidden_state = Gather(table, input_ids) }
"""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    folder = tmp_path / "two-words"
    (folder / "onnx").mkdir(parents=True)
    onnx.save(onnx.parser.parse_model(MODEL), folder / "onnx" / "model.onnx")
    tokenizer = Tokenizer(models.WordLevel({"other": 0, "car": 1, "storm": 2}, unk_token="other"))
    tokenizer.pre_tokenizer = pre_tokenizers.Whitespace()
    tokenizer.padding = Padding(length=128)  # as published ones have it
    tokenizer.save(str(folder / "tokenizer.json"))
    return folder


@pytest.fixture
def embeddings(folder: Path) -> Iterator[LocalEmbedder]:
    embeddings = LocalEmbedder(folder)
    yield embeddings
    embeddings.close()


async def test_a_vector_is_the_mean_of_the_first_tokens(embeddings: LocalEmbedder) -> None:
    texts = ["car storm", "storm storm storm car", "car \ud800", "car " * MAX_TOKENS + "storm"]
    assert await embeddings.of(texts) == [[0.5, 0.5], [0.25, 0.75], [0.5, 0], [1, 0]]
    assert os.environ["ORT_DISABLE_TELEMETRY"] == "1"
    for text in (" ", "unknown"):
        with pytest.raises(TextRejectedError):
            await embeddings.of([text])


@pytest.mark.parametrize(
    ("name", "settings", "vector"),
    [
        ("1_Pooling/config.json", {"pooling_mode_cls_token": True}, [1, 0]),
        ("sentence_bert_config.json", {"max_seq_length": 2}, [0.5, 0.5]),
        ("tokenizer_config.json", {"model_max_length": 1e30}, [0.25, 0.75]),
    ],
)
async def test_the_model_says_how_it_is_used(
    folder: Path, embeddings: LocalEmbedder, name: str, settings: dict[str, object], vector: list[float]
) -> None:
    (folder / name).parent.mkdir(exist_ok=True)
    (folder / name).write_text(json.dumps(settings))
    assert await embeddings.of(["car storm storm storm"]) == [vector]


async def test_half_a_download_is_no_fault_of_the_text(folder: Path, embeddings: LocalEmbedder) -> None:
    weights = folder / "onnx" / "model.onnx"
    whole = weights.read_bytes()
    weights.write_bytes(whole[: len(whole) // 2])
    with pytest.raises(EmbeddingsUnavailable, match=f"the model in {folder} does not run"):
        await embeddings.of(["car"])
    weights.write_bytes(whole)
    assert await embeddings.of(["car"]) == [[1, 0]]


def test_a_node_starts_with_a_whole_model_only(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("EMBEDDINGS_FOLDER", str(folder))
    assert check_model() == []
    embeddings = create_embedder(load_options(os.environ))
    assert embeddings is not None and embeddings.model == "two-words"
    embeddings.close()
    (folder / "onnx" / "model.onnx").unlink()
    assert "no readable model.onnx or onnx/model.onnx" in check_model()[0].msg
    monkeypatch.setitem(sys.modules, "tokenizers", None)
    assert "anvil-store[embeddings]" in check_model()[0].msg
