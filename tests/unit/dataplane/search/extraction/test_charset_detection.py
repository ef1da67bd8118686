"""Short texts in legacy encodings are decoded correctly without a declaration."""

from __future__ import annotations

import pytest

from dataplane.search.extraction.charsets import decode

TEXTS = {
    "cp1252": (
        *("Größe", "MÜLLER GMBH", "naïve", "où", "œuvre", "Hélène", "Ça va?", "Non è così", "¿Qué?", "Año", "não"),
        *("Søren Kierkegaard", "smörgåsbord", "£5", "5 €", "20 °C", "m²", "© 2020 Acme", "It’s “fine” – really…"),
        "São Paulo;Zürich;Málaga;Besançon;Århus;Tromsø",
    ),
    "iso8859_15": ("Prix: 5 € cœur",),
    "cp1250": ("Łódź", "Kraków;Gdańsk", "Dvořák", "Příliš žluťoučký kůň", "Čačak", "Bucureşti", "Árvíztűrő tükör"),
    "iso8859_2": ("Zażółć gęślą jaźń", "Příliš žluťoučký kůň", "Faktura została wysłana w środę"),
    "cp1254": ("İstanbul", "Teşekkürler"),
    "cp1257": ("Sąskaita už paslaugą", "Rēķins par mēnesi"),
    "cp1251": ("Москва", "да", "ИВАНОВ ИВАН", "id,name\n1,Иван", "Ошибка: file not found", "Рахунок за світло"),
    "koi8_r": ("Москва", "Привет, мир"),
    "iso8859_5": ("Счет на оплату",),
    "cp1253": ("Αθήνα", "Άλλο τιμολόγιο"),
    "iso8859_7": ("Άλλο τιμολόγιο",),
    "cp1255": ("שלום",),
    "cp1256": ("مرحبا",),
    "cp874": ("ใบแจ้งหนี้ค่าไฟฟ้า",),
    "cp932": ("東京", "請求書", "こんにちは", "ﾃｽﾄ ﾃﾞｰﾀ", "id,name\n1,山田太郎", "Windowsの設定", "①株式会社"),
    "euc_jp": ("東京都", "こんにちは"),
    "gbk": ("北京", "你好", "发票号码", "id,name\n1,张三"),
    "big5": ("台北市", "發票號碼"),
    "euc_kr": ("서울", "안녕하세요", "김철수"),
    "utf-16-le": ("Größe", "Привет, мир", "請求書 2020"),
    "utf-16-be": ("Größe", "Привет, мир"),
}


@pytest.mark.parametrize("encoding", TEXTS)
@pytest.mark.parametrize("lines", [1, 3000])
def test_undeclared_text_is_decoded(encoding: str, lines: int) -> None:
    texts = TEXTS[encoding] if lines == 1 else [f"{TEXTS[encoding][-1]}\n" * lines]
    for text in texts:
        assert decode(text.encode(encoding), "", whole=True) == (text, 0)


def test_every_byte_value_is_accepted() -> None:
    for byte in range(0x80, 0x100):
        text, _ = decode(b"word " + bytes([byte]) * 3 + b" word", "", whole=True)
        assert text.startswith("word ")
