"""Copies of the node's identity and secrets on all stores, of which a single store reveals nothing.

The files are encrypted with a random key, which Shamir's scheme splits into one share for each store. Any two shares
restore it. With two stores in all, one must be enough.
"""

from __future__ import annotations

import base64
import itertools
import json
import os
import re
import secrets
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from Cryptodome.Protocol.SecretSharing import Shamir
from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from anvil_durability.durable_files import write_private
from anvil_durability.node_state.record import RECOVERY_DIRECTORY
from dataplane.shards.store.durable_directory import sync_directory

NodeFiles = Mapping[str, bytes]
"""File contents, keyed by path relative to the primary store."""

_FORMAT = 1
_NAME = re.compile(r"secrets-(\d{10})-[0-9a-f]{8}\.json")
_KEY_BYTES = 32
_BLOCK_BYTES = 16  # The library splits one block at a time.
_NONCE = bytes(12)  # A fixed nonce is safe because each key encrypts one message.


@dataclass(frozen=True, slots=True)
class ShareSet:
    """One set of shares: their common file name and the content to write to each store."""

    name: str
    contents: Mapping[Path, bytes]


def split_files(files: NodeFiles, node_id: str, stores: Sequence[Path], earlier_names: Iterable[str]) -> ShareSet:
    """Encrypt the files and create one share per store, under a name that sorts after `earlier_names`."""
    number = max((int(match[1]) for name in earlier_names if (match := _NAME.fullmatch(name))), default=0) + 1
    key, threshold = secrets.token_bytes(_KEY_BYTES), 2 if len(stores) > 2 else 1
    plain = json.dumps({name: _encode(content) for name, content in files.items()}).encode()
    sealed = _encode(AESGCM(key).encrypt(_NONCE, plain, node_id.encode()))
    blocks = [Shamir.split(threshold, len(stores), block, False) for block in _blocks(key)]
    contents = {}
    for store, shares in zip(stores, zip(*blocks, strict=True), strict=True):
        share = _encode(b"".join(value for _, value in shares))
        document = {"format": _FORMAT, "threshold": threshold, "index": shares[0][0], "share": share, "files": sealed}
        contents[store] = json.dumps(document).encode() + b"\n"
    return ShareSet(f"secrets-{number:010d}-{secrets.token_hex(4)}.json", contents)


def read_shares(store: Path) -> dict[str, bytes]:
    """Return the store's share files by name. Raises OSError."""
    directory = store / RECOVERY_DIRECTORY
    names = os.listdir(directory) if directory.is_dir() else []
    return {name: (directory / name).read_bytes() for name in names if _NAME.fullmatch(name)}


def write_share(store: Path, split: ShareSet, present: Mapping[str, bytes], *, is_everywhere: bool) -> None:
    """Write the store's share and delete older ones. `present` is the result of `read_shares`. Raises OSError.

    The oldest share is retained until all stores have the new one, because it matches the share on an absent store.
    """
    directory = store / RECOVERY_DIRECTORY
    if present.get(split.name) != split.contents[store]:
        write_private(directory / split.name, split.contents[store])
    for name in sorted(present.keys() - {split.name})[0 if is_everywhere else 1 :]:
        (directory / name).unlink()


def delete_shares(store: Path, names: Iterable[str]) -> None:
    """Delete the named shares, and those that a killed writer left under a temporary name. Raises OSError."""
    directory = store / RECOVERY_DIRECTORY
    for file in (*(directory / name for name in names), *directory.glob(".secrets-*")):
        file.unlink(missing_ok=True)
    sync_directory(directory)


def combine_shares(stores: Iterable[Mapping[str, bytes]], node_id: str) -> NodeFiles | None:
    """Return the newest files that the stores' shares can decrypt, or None. Damaged shares are skipped."""
    by_name: dict[str, list[bytes]] = {}
    for shares in stores:
        for name, content in shares.items():
            by_name.setdefault(name, []).append(content)
    for name in sorted(by_name, reverse=True):
        for count in (1, 2):
            for contents in itertools.permutations(by_name[name], count):
                if (files := _decrypt(contents, node_id)) is not None:
                    return files
    return None


def _decrypt(contents: Sequence[bytes], node_id: str) -> NodeFiles | None:
    try:
        documents = [json.loads(content) for content in contents]
        if any(document["format"] != _FORMAT or document["threshold"] != len(documents) for document in documents):
            return None
        indexes = [document["index"] for document in documents]
        shares = zip(*(_blocks(base64.b64decode(document["share"])) for document in documents), strict=True)
        key = b"".join(Shamir.combine(list(zip(indexes, block, strict=True)), False) for block in shares)
        plain = AESGCM(key).decrypt(_NONCE, base64.b64decode(documents[0]["files"]), node_id.encode())
    except ValueError, KeyError, TypeError, InvalidTag:
        return None
    return {name: base64.b64decode(content) for name, content in json.loads(plain).items()}


def _blocks(value: bytes) -> list[bytes]:
    return [value[start : start + _BLOCK_BYTES] for start in range(0, len(value), _BLOCK_BYTES)]


def _encode(value: bytes) -> str:
    return base64.b64encode(value).decode()
