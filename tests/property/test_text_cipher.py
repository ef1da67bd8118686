"""The stored forms of words match exactly the words and prefixes that their plain forms match."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from dataplane.crypto.content_keys import ContentCipher
from dataplane.search.model.text_cipher import TextCipher

CIPHER, OTHER = (TextCipher(ContentCipher(bytes([byte]) * 32)) for byte in (1, 2))
WORDS = st.text("abé合同𐐨", min_size=1, max_size=4)


@given(st.sampled_from(["", "seventh", "x" * 48]), WORDS, WORDS)
def test_words_and_prefixes_match_as_in_plain_text(start: str, first: str, second: str) -> None:
    first, second = start + first, start + second
    assert (CIPHER.word(first) == CIPHER.word(second)) == (first == second)
    assert CIPHER.word(first).startswith(CIPHER.prefix(second)) == first.startswith(second)
    assert CIPHER.word(first) != OTHER.word(first)


def test_long_words_differ_and_are_bounded() -> None:
    first, second = (CIPHER.word("𐐨" * 63 + last) for last in "ab")
    assert first != second and len(first) == 144


def test_the_stored_form_never_changes() -> None:
    assert CIPHER.word("walrus") == "dc29c3d73536ffd1"
