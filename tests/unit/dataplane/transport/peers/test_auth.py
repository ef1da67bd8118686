"""Proofs of peers: who has the secret is let in, for this request, at this node, now; nobody else."""

from __future__ import annotations

import pytest

from dataplane.transport.peers.auth import WINDOW_SECONDS, PeerAuthError, PeerKeys, PeerRequestRejected, SignedFields

NOW = 1_700_000_000.0
CALL = SignedFields("POST", "/shards/delete", "sender", "target", int(NOW * 1000), "ab" * 16)


def admit(keys: PeerKeys, authorization: str, **other: object) -> bytes:
    asked: dict[str, object] = {"method": "POST", "path": CALL.path, "node_id": "target", "now": NOW} | other
    return keys.admit(authorization, **asked).key  # type: ignore[arg-type]


def test_both_ends_have_the_same_key_for_the_messages_of_one_request() -> None:
    keys = PeerKeys(["secret"])
    authorization, key = keys.sign(CALL)
    assert admit(PeerKeys(["secret"]), authorization) == key
    assert keys.sign(CALL._replace(nonce="cd" * 16))[1] != key


def test_either_secret_opens_while_they_change() -> None:
    both = PeerKeys(["new", "old"])
    for which, secret in enumerate(["new", "old"]):
        assert admit(both, PeerKeys([secret]).sign(CALL)[0])
        assert admit(PeerKeys([secret]), both.sign(CALL, which)[0])
    with pytest.raises(PeerAuthError):
        admit(both, PeerKeys(["third"]).sign(CALL)[0])


@pytest.mark.parametrize(
    ("word", "other"), [(0, "Basic"), (1, "someone"), (2, "elsewhere"), (3, "1700000000001"), (4, "00"), (5, "é")]
)
def test_nothing_of_a_proof_can_be_changed(word: int, other: str) -> None:
    words = PeerKeys(["secret"]).sign(CALL)[0].split(" ")
    words[word] = other
    with pytest.raises(PeerAuthError):
        admit(PeerKeys(["secret"]), " ".join(words))


@pytest.mark.parametrize("asked", [{"method": "GET"}, {"path": "/shards/read"}])
def test_a_proof_is_for_one_request(asked: dict[str, str]) -> None:
    with pytest.raises(PeerAuthError):
        admit(PeerKeys(["secret"]), PeerKeys(["secret"]).sign(CALL)[0], **asked)


@pytest.mark.parametrize(
    "authorization", ["", "Anvil-Peer", "Anvil-Peer a b c d e", "Anvil-Peer  a b ² d e", "x" * 10_000]
)
def test_junk_is_unknown(authorization: str) -> None:
    with pytest.raises(PeerAuthError):
        admit(PeerKeys(["secret"]), authorization)


def test_who_has_the_secret_is_told_what_is_wrong() -> None:
    keys = PeerKeys(["secret"])
    authorization = keys.sign(CALL)[0]
    with pytest.raises(PeerRequestRejected, match="this is the node other, not target"):
        admit(keys, authorization, node_id="other")
    assert admit(keys, authorization, now=NOW + WINDOW_SECONDS)
    with pytest.raises(PeerRequestRejected, match="the clock of sender is 90 s behind that of target"):
        admit(keys, authorization, now=NOW + 90)
    with pytest.raises(PeerRequestRejected, match="90 s ahead of"):
        admit(keys, authorization, now=NOW - 90)


def test_an_empty_secret_is_none() -> None:
    with pytest.raises(ValueError, match="secret"):
        PeerKeys([""])
