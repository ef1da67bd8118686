"""Folding and splitting of texts and keys."""

from __future__ import annotations

import tracemalloc
import unicodedata

import pytest

from dataplane.search.model.analysis import MAX_WORD, key_tokens, tokens


def words(text: str) -> list[str]:
    return [token.text for token in tokens(text)]


@pytest.mark.parametrize(
    ("written", "typed"),
    [
        ("Résumé café Müller", "resume CAFE muller"),
        ("Ёлка", "елка"),
        ("Αθήνα οδός ᾠδή", "ΑΘΗΝΑ ΟΔΟΣ ΩΔΗ"),
        ("İstanbul Diyarbakır", "istanbul DIYARBAKIR"),
        ("Søren Łódź Đặng Straße Æsir œuvre", "soren lodz dang STRASSE aesir oeuvre"),
        ("مُحَمَّد أَحْمَد كتـــاب ٢٠٢٦", "محمد احمد كتاب 2026"),
        ("עִבְרִית", "עברית"),
        ("ﬁn Ｆｕｌｌ ½", "fin full 1/2"),
        ("ｶﾞｲﾄﾞ ⽇本", "ガイド 日本"),
        ("hy\u00adphen zero\u200bwidth wrap\u00ad\n  ped \ufeffmark", "hyphen zerowidth wrapped mark"),
        ("می\u200cخواهم", "ميخواهم"),
        ("合同\n    终止 葛\U000e0100城", "合同终止 葛城"),
        ("м\u02bcяч", "м'яч"),
    ],
)
def test_spellings_that_are_the_same(written: str, typed: str) -> None:
    assert words(written) == words(typed) == words(unicodedata.normalize("NFD", written))


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("काम", "कम"),
        ("कुल", "कल"),
        ("ป่า", "ปา"),
        ("がき", "かき"),
        ("パン", "バン"),
        ("мой", "мои"),
        ("合\n\n同", "合同"),
    ],
)
def test_spellings_that_differ(one: str, other: str) -> None:
    assert words(one) != words(other)
    assert words(one) == words(unicodedata.normalize("NFD", one))


def test_tokens_point_into_the_original_text() -> None:
    text = "ﬁne Re\u0301sume\u0301, हिन्दी 天\n気ｶﾞ İz"
    assert [(each.position, each.text, text[each.start : each.end], each.unfolded) for each in tokens(text)] == [
        (1, "fine", "ﬁne", "fine"),
        (2, "resume", "Re\u0301sume\u0301", "résumé"),
        (3, "हिन्दी", "हिन्दी", "हिन्दी"),
        (4, "天気", "天\n気", "天気"),
        (5, "気ガ", "気ｶﾞ", "気ガ"),
        (6, "ガ", "ｶﾞ", "ガ"),
        (7, "iz", "İz", "iz"),
    ]


def test_korean_is_the_same_in_both_normal_forms() -> None:
    assert words(unicodedata.normalize("NFD", "서울특별")) == ["서울", "울특", "특별", "별"]


@pytest.mark.parametrize("letter", ["z", "ß"])
def test_a_long_word_is_cut(letter: str) -> None:
    assert [len(word) for word in words(f"{letter * 999} a")] == [MAX_WORD, 1]


@pytest.mark.parametrize(
    ("key", "expected"),
    [
        ("2026/Quarterly-budget_v.txt", "2026 quarterly budget v txt"),
        ("myHTMLPage.js", "myhtmlpage js my html page myhtml htmlpage"),
        ("IMG0042.JPG", "img0042 jpg img 0042"),
        ("Re\u0301sume\u0301Élise", "resumeelise resume elise"),
        ("合同v2", "合同 同 v2 v 2"),
        ("///", ""),
    ],
)
def test_words_of_a_key(key: str, expected: str) -> None:
    assert {token.text for token in key_tokens(key)} == set(expected.split())


@pytest.mark.parametrize("piece", ["合\n", "a\u0301", "a\u00ad"])
def test_a_text_without_spaces_needs_little_memory(piece: str) -> None:
    text = piece * 100_000
    next(tokens(piece))  # The first use compiles the patterns.
    tracemalloc.start()
    try:
        next(tokens(text))
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 4 << 20
