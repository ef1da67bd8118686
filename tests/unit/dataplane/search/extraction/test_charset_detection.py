"""Texts in legacy encodings are decoded correctly without a declaration."""

from __future__ import annotations

import pytest

from dataplane.search.extraction.charsets import decode

TEXTS = [
    ("cp1252", "São Paulo;Zürich;Málaga;Besançon;Århus;Tromsø"),
    ("cp1252", "It’s “fine” – really… £5, 5 €, 20 °C"),
    ("cp1250", "Faktura została wysłana w środę"),
    ("iso8859_2", "Faktura została wysłana w środę"),
    ("cp1254", "Faturanız için teşekkür ederiz"),
    ("cp1257", "Rēķins par mēnesi"),
    ("cp1251", "Рахунок за світло"),
    ("koi8_r", "Привет, мир"),
    ("iso8859_5", "Счет на оплату"),
    ("cp1253", "Το τιμολόγιο στάλθηκε την Τετάρτη"),
    ("cp1255", "החשבונית נשלחה ביום רביעי"),
    ("cp1256", "تم إرسال الفاتورة يوم الأربعاء"),
    ("cp874", "ใบแจ้งหนี้ค่าไฟฟ้า"),
    ("cp932", "請求書は水曜日に送りました①"),
    ("euc_jp", "請求書は水曜日に送りました"),
    ("gbk", "发票已经在星期三寄出了"),
    ("big5", "請確認您的帳號與密碼，然後再試一次。"),
    ("euc_kr", "청구서는 수요일에 보냈습니다"),
    ("utf-16-le", "請求書 2020"),
    ("utf-16-be", "Привет, мир"),
]


@pytest.mark.parametrize(("encoding", "line"), TEXTS)
def test_undeclared_text_is_decoded(encoding: str, line: str) -> None:
    table = "".join(f"{row},{'Northwind Traders' if row % 50 else line},paid\n" for row in range(3000))
    for text in (line, table):
        assert decode(text.encode(encoding), "", whole=True) == (text, 0)


def test_every_byte_value_is_accepted() -> None:
    for byte in range(0x80, 0x100):
        text, _ = decode(b"word " + bytes([byte]) * 3 + b" word", "", whole=True)
        assert text.startswith("word ")
