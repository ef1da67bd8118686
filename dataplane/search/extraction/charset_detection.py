"""Detects the legacy encoding of a text that declares none.

Each decoding gets a cost from the letter frequencies and spelling rules of the languages that use the encoding. A cost
approximates a negative log probability, so the lowest one wins. charset-normalizer cannot do this job, because it
confuses similar code pages: "São" in Windows-1252 is an equally tidy "Săo" in Windows-1250.
"""

from __future__ import annotations

import functools
import math
import re
import unicodedata
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from typing import Final, NamedTuple


class _Language(NamedTuple):
    letters: str
    """The non-ASCII letters, roughly from the most to the least frequent."""
    rare_ascii: str = ""
    misspelling: str = ""
    """A pattern for letters in positions where the language does not use them."""
    rarity: float = 0.0


_ESTONIAN: Final = _Language("äõüöšž", "cfqwxyz", r"õ\b")
_WESTERN: Final = (
    _Language(  # French
        "éèàêçôîùûâœëï",
        "kwjz",
        r"è(?![b-df-hl-np-tvx]{1,2}e|qu|s\b)|[àù]\w|œ[^uiæ]|[^aeiou][ëï]|â[aeiou]|[âêîôû]\b|î[^tnlmc]|ç[^aou]",
    ),
    _Language("üäöß", "qxy"),  # German
    _Language("óíáéñúüºª", "kw", r"ñ[^aeiouáéíóú]|[^aeiou]ñ|[^g]ü"),  # Spanish
    _Language("ãçáéíóõêúàâôºª", "kwy", r"õ[^e]|ã[^oes\W]|[^hmçl]ã\b|ç[^aouãõáó]|à[^s\W]|â[^mn]|[^\W_]à"),  # Portuguese
    _Language("àèùòéì", "jkwxy", r"[àèùòéì]\w"),  # Italian
    _Language("óàéèíçòúïü", "kwyz", r"[àèò]\b|\bè|[^aeiou]ï"),  # Catalan
    _Language("äöåé", "qwz"),  # Swedish and Finnish
    _Language("åøæé", "cqwxz", r"æ\b|[aeiou][øæ]|[øæ][aeiou]"),  # Danish and Norwegian
    _Language("ðíáóþæöúéýø", "cqwz", r"\wþ|þ\b|[bcdhjkmnpstv]ð|ð[ktp]"),  # Icelandic and Faroese
    _Language("ëéïçèêöü", "qxy", r"[^aeiou][ëïöü]|è"),  # Dutch and Afrikaans
    _Language("ëç", "w", r"ë[aeiou]|ç[^aeiouëdfm]"),  # Albanian
    _Language("àìòèùé", "jkqvwxyz", rarity=3.0),  # Scottish Gaelic
    _Language("éüäöáóíèñçãàåøúêôßâëïæõîòùìû", rarity=7.0),  # Several languages, as in a list of names
    _ESTONIAN,
)
_CENTRAL: Final = (
    _Language("łęąóżśćńź", "qvx", r"[śćńź][aeiouy]"),  # Polish
    _Language("íáěéřýčžšůúňťďó", "gqwx", r"[^bdfmnptv]ě"),  # Czech
    _Language("áíýčéžúšťľóňôäďĺŕ", "gqwx", r"\b[ŕĺ]"),  # Slovak
    _Language("éáóöőíüúű", "qwx"),  # Hungarian
    _Language("čšžćđ", "qwxy"),  # Croatian and Slovene
    _Language("ăţşîâ", "kqwy", r"ţ[^aăeiuâ]|ăo"),  # Romanian
)
_BALTIC: Final = (
    _Language("šėųįžąūčę", "fhqwx"),  # Lithuanian
    _Language("āīēšūņļžķģč", "hqwxy", r"[aeiou][āīēū]"),  # Latvian
    _ESTONIAN,
)
_RUSSIAN: Final = _Language("оеаинтсрвлкмдпуяыьгзбчйхжшюцщэфёъ")
_UKRAINIAN: Final = _Language("оаниівтерсклудмпязьбгчхйцжюшєїщфґ")
_CYRILLIC: Final = (
    _RUSSIAN,
    _UKRAINIAN,
    _Language("аоеинтрсвлдкпмзъяугбчцйжщхшфюь"),  # Bulgarian
    _Language("аиоенрстјвдукмлпзгбшчцћжњљхфђќѓџѕ"),  # Serbian and Macedonian
    _Language("анерыістлкоўвдмупязцьбгчйшхэжюёф"),  # Belarusian
)
_TURKISH: Final = _Language("ıüşçğöİâî", "jqwx", r"[^aeiouıöü]ğ")
_VIETNAMESE: Final = _Language("\u0323\u0301\u0300\u0309đôưêàáơâ\u0303óăíúùé", "fjwz")
_ESPERANTO: Final = _Language("ĝĉŭŝĵĥ", "qwxy")
_MALTESE: Final = _Language("ħżġċà", "cy")
_ROMANIAN: Final = _Language("ățșîâ", "kqwy")
_GREEK: Final = _Language("αοτεινρσπκμηυςλίόάέδγήωχύθφώβξζψϊϋΐΰ", "", r"\W’\w")
_HEBREW: Final = _Language("יוהתלמראבשנםדעחקכפסןטגצזךףץ")
_ARABIC: Final = _Language("اليمونرتبةدعسفهقكحأجصطشخإىضزذثغئءظآؤ")
_PERSIAN: Final = _Language("ايردنهوتمبسشلکزفگخقعكجحپآصطچضظغذثژئء")
_THAI: Final = _Language("านรอกเ่้งมยลวัีดิทสตะบปคหแพขจไใชุืู็โำ์ึผถณซธษญศภฟฐฉๆฝฏฤฮฎฒฑฬ๊๋ฯฆฌ")
_SINGLE_BYTE: Final = {
    "cp1252": (0.0, _WESTERN),
    "cp1250": (2.0, _CENTRAL),
    "iso8859_2": (2.5, _CENTRAL),
    "cp1254": (2.0, (_TURKISH,)),
    "cp1257": (3.0, _BALTIC),
    "cp1258": (5.0, (_VIETNAMESE,)),
    "iso8859_15": (4.0, _WESTERN),
    "iso8859_13": (5.0, _BALTIC),
    "iso8859_4": (6.0, _BALTIC),
    "iso8859_3": (4.5, (_ESPERANTO, _MALTESE)),
    "iso8859_16": (4.5, (_ROMANIAN,)),
    "cp1251": (1.0, _CYRILLIC),
    "koi8_r": (3.0, (_RUSSIAN,)),
    "koi8_u": (3.5, (_UKRAINIAN,)),
    "iso8859_5": (4.0, _CYRILLIC),
    "cp1253": (3.0, (_GREEK,)),
    "iso8859_7": (3.5, (_GREEK,)),
    "cp1255": (3.0, (_HEBREW,)),
    "cp1256": (3.0, (_ARABIC, _PERSIAN)),
    "iso8859_6": (4.0, (_ARABIC,)),
    "cp874": (3.0, (_THAI,)),
}
"""The single-byte encodings, each with a cost for its rarity and its languages."""

_MULTI_BYTE: Final = {
    "cp932": (1.0, "euc_jp", b"\xb0\xa1", b"\xcf\xd3"),
    "euc_jp": (2.5, "euc_jp", b"\xb0\xa1", b"\xcf\xd3"),
    "gb18030": (1.0, "gb2312", b"\xb0\xa1", b"\xd7\xf9"),
    "cp950": (2.0, "big5", b"\xa4\x40", b"\xc6\x7e"),
    "cp949": (2.0, "euc_kr", b"\xb0\xa1", b"\xc8\xfe"),
    "johab": (8.0, "euc_kr", b"\xb0\xa1", b"\xc8\xfe"),
}
"""The multi-byte encodings, each with a cost for its rarity and the range that a standard gives everyday characters."""
_FREQUENT: Final = frozenset(
    "的一是不了在人有我他中大上到和你地出也年就要下以生自去之家可后後小心多天而能好都日成事只作想看文用主行方如前所"
    "本面公同三已动動分知名月入其点正定情回最手新期加目重数數字件信表合部全内高明会會时時北南西京市海为為这這个個国國来來们們"
    "发说对过开关现经进么没样学长问间实机电网务业产号码单户价请设项选类统据认报资东门车书员称择输显库录错误简"
    "發說對過開關現經進麼沒樣學長問間實機電網務業產號碼單戶價請設項選類統據認報資東門車書員稱擇輸顯庫錄錯誤檔"
    "이다는의에을를하가고지서한로기은사리도자시대인수있어일정니습해나아으적부전보상제구요용장주만것없스그들합입"
    "울국회성화동경문소개여라비신공우원마파데터번호름확"
)
_PUNCTUATION: Final = "\xa0«»–—‘’“”„…¿¡·،؛؟"
_SYMBOLS: Final = "€£°§©®•™±×µ²³½№´"
_INSIDE_WORDS: Final = "\xa0’–—·´"
_NEVER_INITIAL: Final = "ьыъςםןךףץةىะัาำิีึืุู็่้๊๋์ßðýğńąęěůňűų"
_ONLY_FINAL: Final = "ςםןךףץةى"
_VOWELS: Final = "aeiouyæøœıаеиоуыэюяієαεηιουω"
_FOREIGN_LETTER_COST: Final = 10.0
_INVALID_COST: Final = 20.0
_EXCERPT_BYTES: Final = 2048
_PASSAGE: Final = re.compile(rb"[\x00-\x7f]{0,12}(?:[\x80-\xff]+[\x00-\x7f]{0,12})+")


def detect_encoding(sample: bytes) -> str:
    """Return the codec that most likely decodes `sample`, which may end within a character."""
    excerpt = b" ".join(_PASSAGE.findall(sample))[:_EXCERPT_BYTES]
    costs = {encoding: _character_cost(excerpt, encoding) for encoding in (*_SINGLE_BYTE, *_MULTI_BYTE)}
    best, lowest = "cp1252", math.inf
    for encoding in sorted(costs, key=costs.__getitem__):
        if costs[encoding] >= lowest:  # The context is slow to judge, and only adds to the cost.
            break
        if (cost := costs[encoding] + _context_cost(excerpt.decode(encoding, "replace"))) < lowest:
            best, lowest = encoding, cost
    return best


def _character_cost(excerpt: bytes, encoding: str) -> float:
    """Return the cost of the decoded characters in the language that suits them best."""
    text = excerpt.decode(encoding, "replace")
    characters = Counter(re.sub(r"[\x00-\x7f]+", "", text))
    if encoding in _MULTI_BYTE:
        rarity, is_latin = _MULTI_BYTE[encoding][0], False
        cost = _total(characters, functools.partial(_ideograph_cost, encoding))
        # A multi-byte decoding also accounts for the ASCII bytes that it takes for the second half of a character.
        cost -= 3.0 * (len(excerpt.decode("ascii", "ignore")) - len(text.encode("ascii", "ignore")))
    else:
        rarity, languages = _SINGLE_BYTE[encoding]
        is_latin = _script(languages[0].letters[0]) == "LATIN"
        cost = min(_language_cost(language, characters, f" {text.lower()} ") for language in languages)
    if not is_latin:
        cost += min(4.0, 0.3 * len(re.findall(r"[A-Za-z]", text)))
    return rarity + cost


def _language_cost(language: _Language, characters: Counter[str], text: str) -> float:
    cost = language.rarity + _total(characters, functools.partial(_letter_cost, language.letters))
    cost += min(3, sum(text.count(letter) for letter in language.rare_ascii))
    return cost + (4.0 * len(re.findall(language.misspelling, text)) if language.misspelling else 0.0)


def _context_cost(text: str) -> float:
    """Return the cost of the neighbors of non-ASCII characters, such as a change of case or script within a word."""
    pairs = Counter(re.findall(r"(?=([^\x00-\x7f].|.[^\x00-\x7f]))", f" {text} ", re.DOTALL))
    symbols: list[str] = re.findall(r"(?<=[^\W\d])[^\w\x00-\x7f](?=[^\W\d])", text)
    misplaced = sum(each < "\u2e80" and each not in _INSIDE_WORDS and not _script(each) for each in symbols)
    return _total(pairs, _pair_cost) + 5.0 * misplaced


def _total(counts: Counter[str], cost: Callable[[str], float]) -> float:
    return sum(count * cost(each) for each, count in counts.items())


@functools.lru_cache(maxsize=1 << 14)
def _letter_cost(alphabet: str, character: str) -> float:
    """Return the cost of a character in a language whose letter frequencies fall exponentially."""
    rank = max(alphabet.find(character), alphabet.find(character.lower()))
    if rank < 0:
        return _other_cost(character)
    decay = min(0.4, 4.0 / len(alphabet))
    return decay * rank - math.log(1 - math.exp(-decay))


@functools.lru_cache(maxsize=1 << 14)
def _ideograph_cost(encoding: str, character: str) -> float:
    _, standard, first, last = _MULTI_BYTE[encoding]
    if "ぁ" <= character <= "ヿ":
        return 4.5 if standard == "euc_jp" else 11.0
    if "ｦ" <= character <= "ﾟ":
        return 5.0
    if character in "\u3000、。，：；！？（）「」『』《》【】～々" or "０" <= character <= "ｚ":
        return 5.0
    with suppress(UnicodeError):
        if first <= character.encode(standard) <= last:
            return 5.0 if character in _FREQUENT else 8.0
    return 13.0 if character.isalpha() else _other_cost(character) + 2.0


def _other_cost(character: str) -> float:
    if character in _PUNCTUATION or character in _SYMBOLS:
        return 4.0
    is_invalid = character == "\ufffd" or unicodedata.category(character) in ("Cc", "Co", "Cn")
    return _INVALID_COST if is_invalid else _FOREIGN_LETTER_COST


@functools.lru_cache(maxsize=1 << 14)
def _pair_cost(pair: str) -> float:
    """Return the cost of two adjacent characters, of which at least one is not ASCII."""
    first, second = pair[0], pair[1]
    scripts = _script(first), _script(second)
    if not any(scripts):
        return 0.0
    if not all(scripts):
        other = second if scripts[0] else first
        if not scripts[0] and second.lower() in _NEVER_INITIAL:
            return 5.0
        if other.isdecimal() and "CJK" not in scripts:
            return 3.0
        if other.isascii() or other in _PUNCTUATION or "CJK" in scripts:
            return 0.7 * second.isupper()
        return 1.0 if other in "°µ" else 3.0 if scripts[1] else 2.0
    if scripts[0] != scripts[1]:
        return 2.0 if "CJK" in scripts else 6.0
    cost = 6.0 * (first in _ONLY_FINAL)
    if second.isupper():
        cost += 6.0 if first.islower() else 0.5
    elif first.isupper() and scripts[0] == "LATIN" and not second.isascii():
        cost += 0.3
    if scripts[0] == "LATIN" and not first.isascii() and not second.isascii():
        cost += 1.5
    if scripts[0] in ("LATIN", "CYRILLIC", "GREEK") and _is_vowel(first) == _is_vowel(second):
        cost += 0.8
    return cost


def _script(character: str) -> str:
    """Return the writing system of a letter or a combining mark, and "" for other characters."""
    if unicodedata.category(character)[0] not in "LM" or character in "µºª":
        return ""
    if character >= "\u2e80":
        return "CJK"
    return unicodedata.name(character).split()[0].replace("COMBINING", "LATIN")


def _is_vowel(letter: str) -> bool:
    return unicodedata.normalize("NFD", letter.lower())[0] in _VOWELS
