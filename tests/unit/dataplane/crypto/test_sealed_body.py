"""Sealed bodies are compatible with minio-py, and cannot be truncated or reordered."""

from __future__ import annotations

import io

import pytest
from minio.crypto import decrypt, encrypt
from urllib3 import HTTPResponse

from dataplane.crypto.sealed_body import CHUNK_BYTES, BodySealer, SealAlgorithm, SealedBodyError, open_body, seal_body

TWO_CHUNKS = b"a" * CHUNK_BYTES + b"b" * CHUNK_BYTES


def test_bodies_of_several_chunks_are_exchanged_with_minio_py() -> None:
    assert open_body("secret", encrypt(TWO_CHUNKS, "secret")) == TWO_CHUNKS
    sealed = seal_body("secret", TWO_CHUNKS + b"c", SealAlgorithm.ARGON2ID_CHACHA20_POLY1305)
    assert decrypt(HTTPResponse(io.BytesIO(sealed), preload_content=False), "secret") == TWO_CHUNKS + b"c"


def test_a_modified_body_or_another_secret_is_rejected() -> None:
    sealed, size = seal_body("secret", TWO_CHUNKS, SealAlgorithm.PBKDF2_AES_GCM), CHUNK_BYTES + 16
    header, first, last = sealed[: -2 * size], sealed[-2 * size : -size], sealed[-size:]
    for body in (header, header + first, header + last, header + last + first, sealed + b"x"):
        with pytest.raises(SealedBodyError):
            open_body("secret", body)
    with pytest.raises(SealedBodyError):
        open_body("another", sealed)


def test_a_sealer_keeps_secrets_apart_and_renews_its_keys() -> None:
    sealer, secrets = BodySealer(), ("one secret", "another")
    bodies = [sealer.seal(secret, b"text", SealAlgorithm.PBKDF2_AES_GCM) for _ in range(300) for secret in secrets]
    assert len({body[:32] for body in bodies}) == 4, "each secret has had two salts"
    assert len({body[33:41] for body in bodies}) == 600, "each body has its own nonce"
    for body, secret in zip(bodies[:2] + bodies[-2:], secrets * 2, strict=True):
        assert open_body(secret, body) == b"text"
