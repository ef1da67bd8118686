"""Computes text embeddings with a model in a folder on the node, without any network access.

The folder has the layout in which sentence-transformers publishes models for ONNX Runtime.
"""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final

from dataplane.runtime.system_limits.thread_pool import ThreadPool
from dataplane.search.embeddings import EmbeddingsUnavailable, TextRejectedError, is_comparable

MAX_TOKENS: Final = 512
"""The maximum number of tokens per text, even if the model accepts more. Memory and time grow quadratically with it."""
_REQUIRED_PACKAGES: Final = ("onnxruntime", "tokenizers", "numpy")
_WEIGHTS: Final = ("model.onnx", "onnx/model.onnx")
_TOKENIZER: Final = "tokenizer.json"
_LENGTHS: Final = (("sentence_bert_config.json", "max_seq_length"), ("tokenizer_config.json", "model_max_length"))
_POOLING: Final = "1_Pooling/config.json"
_SENTENCE_OUTPUT: Final = "sentence_embedding"


def missing_requirement(folder: Path) -> str | None:
    """Return a message about missing packages or model files, or None. The model is not loaded."""
    if not all(find_spec(name) for name in _REQUIRED_PACKAGES):
        return "it needs the packages of requirements/embeddings.txt (pip install 'anvil-store[embeddings]')"
    for names in ((_TOKENIZER,), _WEIGHTS):
        if not any(os.access(folder / name, os.R_OK) for name in names):
            return f"{folder} has no readable {' or '.join(names)}; download a model for ONNX Runtime into it"
    return None


class LocalEmbedder:
    """A local embedding model, one per process. It is loaded on first use and runs on one core."""

    def __init__(self, folder: Path, model: str = "", text_characters: int = 8_000) -> None:
        self.model = model or folder.name
        self.text_characters = text_characters
        self._folder = folder
        self._loaded: _Model | None = None
        self._thread = ThreadPool(1, thread_name_prefix="embeddings")

    def close(self) -> None:
        self._thread.shutdown(wait=False, cancel_futures=True)

    async def of(self, texts: Sequence[str]) -> list[list[float]]:
        """Return one vector per text, in order. Raises `EmbeddingsUnavailable` or `TextRejectedError`."""
        # Embed one text at a time. Batches are no faster on one core, and a shutdown then waits for only one text.
        loop = asyncio.get_running_loop()
        return [await loop.run_in_executor(self._thread, self._embed, text[: self.text_characters]) for text in texts]

    def _embed(self, text: str) -> list[float]:
        try:
            self._loaded = self._loaded or _Model(self._folder)
            vector = self._loaded.vector(text.encode(errors="replace").decode())
        except Exception as error:  # Neither library raises a more specific type.
            raise EmbeddingsUnavailable(f"the model in {self._folder} does not run: {str(error)[:300]}") from error
        if not is_comparable(vector):
            raise TextRejectedError("the model makes no vector of it")
        return vector


class _Model:
    def __init__(self, folder: Path) -> None:
        os.environ["ORT_DISABLE_TELEMETRY"] = "1"  # Set this before the import, or ONNX Runtime sends telemetry.
        os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
        import onnxruntime  # type: ignore[import-untyped]  # noqa: PLC0415  an extra
        from tokenizers import Tokenizer, Truncation, set_max_threads  # noqa: PLC0415

        set_max_threads(1)
        tokenizer = Tokenizer.from_file(folder / _TOKENIZER)
        tokenizer.padding = None
        lengths = [_settings(folder / name).get(setting) for name, setting in _LENGTHS]
        tokenizer.truncation = Truncation(max_length=int(min([MAX_TOKENS, *filter(None, lengths)])))
        self._tokenizer = tokenizer.compile()
        self._by_first_token = bool(_settings(folder / _POOLING).get("pooling_mode_cls_token"))

        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = 1
        options.log_severity_level = 4  # Failures are raised, so they need no logging.
        weights = next((folder / name for name in _WEIGHTS if (folder / name).exists()), folder / _WEIGHTS[0])
        self._session = onnxruntime.InferenceSession(weights, options, providers=["CPUExecutionProvider"])
        self._inputs = [each.name for each in self._session.get_inputs()]
        outputs = [each.name for each in self._session.get_outputs()]
        self._output = _SENTENCE_OUTPUT if _SENTENCE_OUTPUT in outputs else outputs[0]

    def vector(self, text: str) -> list[float]:
        """Return the embedding of a text, or an empty list if it has no tokens."""
        tokens = self._tokenizer.encode(text)
        if not tokens.ids:
            return []
        known = {"input_ids": tokens.ids, "attention_mask": tokens.attention_mask, "token_type_ids": tokens.type_ids}
        [[found]] = self._session.run([self._output], {name: [known[name]] for name in self._inputs if name in known})
        if found.ndim == 2:  # The output has one vector per token.
            found = found[0] if self._by_first_token else found.mean(axis=0)
        return [float(number) for number in found]


def _settings(path: Path) -> dict[str, Any]:
    return dict(json.loads(path.read_bytes())) if path.exists() else {}
