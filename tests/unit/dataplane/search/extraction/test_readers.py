"""The text that is extracted from files as people save them."""

from __future__ import annotations

import json
import time
from email.message import EmailMessage

import pytest

from dataplane.search.extraction.extractor import MAX_NESTING
from dataplane.search.extraction.file_kinds import FileLabel
from dataplane.search.extraction.readers import read_file
from dataplane.search.extraction.results import ExtractionResult, collect
from dataplane.search.model.texts import MissingTextReason
from tests.support import documents as files

JAPANESE = "請求書の支払いは来週です"


def extract(data: bytes, name: str = "", content_type: str = "binary/octet-stream") -> ExtractionResult:
    return collect(read_file(data, FileLabel(name, content_type)))


def words(data: bytes, name: str = "", content_type: str = "binary/octet-stream") -> str:
    found = extract(data, name, content_type)
    assert found.reason is None, found
    return " ".join(found.text.split())


@pytest.mark.parametrize("content_type", ["binary/octet-stream", "video/mp2t"])
def test_text_is_recognised_by_content(content_type: str) -> None:
    for name in ("README", "a.go", "a.ts", "a.sql", "a.rst", "a.tex", "a.ini", "a.md", "a.png"):
        for text in ("List<Invoice> late", "A PDF begins with %PDF-1.7", "GIF89a is old", "one\1two"):
            assert words(text.encode(), name, content_type) == text


@pytest.mark.parametrize(
    ("text", "encoding"),
    [
        *((f"Größe der {JAPANESE}", each) for each in ("utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32")),
        *((JAPANESE, each) for each in ("shift_jis", "euc_jp", "iso2022_jp")),
        ("Müller;Köln;5 €;Größe", "cp1252"),
        ("café", "cp1252"),
        pytest.param("id;name " * 10_000 + "São João", "cp1252", id="late"),
        ("Счет на оплату", "cp1251"),
        ("Zażółć gęślą jaźń", "cp1250"),
        ("合同终止通知", "gbk"),
    ],
)
def test_undeclared_encodings(text: str, encoding: str) -> None:
    assert words(text.encode(encoding)) == text


def test_colour_codes_in_logs() -> None:
    assert words(b"\x1b[1;31mERROR\x1b[0m disk full") == "ERROR disk full"


def test_declared_encodings() -> None:
    assert words('<meta charset="iso-8859-1">œuvre'.encode("cp1252"), "a.html") == "œuvre"
    assert words('<meta content="text/html; charset=Shift_JIS">①円'.encode("cp932"), "a.html") == "①円"
    assert words("<?xml version='1.0' encoding='KOI8-R'?><a>я</a>".encode("koi8-r")) == "я"
    assert words("ü".encode("cp850"), "a", 'text/plain; Charset="IBM850"') == "ü"


@pytest.mark.parametrize("label", ["utf-8", "latin1", "us-ascii", "utf-16", "klingon", "zlib"])
def test_wrong_labels_are_overruled(label: str) -> None:
    for encoding in ("utf-8", "cp1252"):
        assert words("Größe".encode(encoding), "a", f"text/plain; charset={label}") == "Größe"


def test_a_stray_byte_does_not_spoil_the_rest() -> None:
    found = extract(JAPANESE.encode() + b" \xff end")
    assert (found.text, found.reason) == (f"{JAPANESE} \ufffd end", MissingTextReason.INCOMPLETE)


@pytest.mark.parametrize(
    ("name", "source", "expected"),
    [
        ("a.html", "<title>A &amp; B</title><script>'<p>no'</script><p>caf&eacute;<!-- no -->", "A & B café"),
        ("a.html", "<p><b>W</b>ombat</p><p><b>k</b><i>oala</i><br>H<sub>2</sub>O", "Wombat koala H2O"),
        ("a.html", "<a>home</a><a>about</a><span>Price</span><td>1<td>2", "home about Price 1 2"),
        ("a.html", "<p>1 < 2 and a<b too</p>ask <bob@example.org>", "1 < 2 and a<b too ask <bob@example.org>"),
        ("a.html", '<script src="a"/>one <img alt="a > b" src="no"> two <!-- three', "one two <!-- three a > b"),
        ("a.html", "<ruby>天<rt>てん</rt></ruby>気", "天気 てん"),
        ("feed", "<rss v=''><![CDATA[<p><b>c</b>apybara</p>]]><d>&lt;p&gt;news&lt;/p&gt;</d>", "capybara news"),
        ("a.xml", "<r name='Ann'><a>x</a><b>y</b><style>modern</style></r>", "x y modern Ann"),
        ("a.svg", '<svg><style>a{}</style><path d="M1"/><text>floor plan</text></svg>', "floor plan"),
        ("a.jsonl", '{"a": "caf\\u00e9\\nbar"}\n{"b": [1.50, "cut', "a café bar b 1.50 cut"),
        ("a.json", '"\\ud800 a\\u0000b"', "? a b"),
        ("a.ipynb", json.dumps({"source": ["天気"], "image/png": "iVBORw0KGgoAAA+/=\n"}), "source 天気 image/png"),
    ],
)
def test_markup_and_json(name: str, source: str, expected: str) -> None:
    assert words(source.encode(), name) == expected


@pytest.mark.parametrize("piece", ["<", "<!--", "<script>", "<p ", '<a="', "&", "1", "[", '\\"', "<script></script"])
def test_malformed_syntax_takes_linear_time(piece: str) -> None:
    began = time.process_time()
    for name in ("a.html", "a.xml", "a.json"):
        assert "start" in words(f"start &#{piece * (200_000 // len(piece))}".encode(), name)
    assert time.process_time() - began < 5


def test_word_headers_footers_comments_and_embedded_files() -> None:
    parts = ("header1", "footer2", "comments", "footnotes")
    more = {f"word/{name}.xml": f"<w:p><w:t>{name[0]}</w:t><w:t>{name[1:]}</w:t></w:p>".encode() for name in parts}
    found = words(files.docx("body", {**more, "word/embeddings/a.xlsx": files.xlsx("cell")}))
    assert set(found.split()) >= {"body", "cell", *parts}


def test_word_97_headers() -> None:
    assert words(files.doc("body\r", header="confidential")) == "body confidential"


def test_outlook_attachments() -> None:
    assert "wombat" in words(files.outlook(b"wombat".ljust(4096)))


def test_a_comment_does_not_interrupt_its_sentence() -> None:
    comment = "<office:annotation><dc:creator>Ann</dc:creator><text:p>why</text:p></office:annotation>"
    package = {
        "mimetype": "application/vnd.oasis.opendocument.text",
        "META-INF/manifest.xml": "",
        "content.xml": f"<text:p>late{comment}<text:s/><text:span>in</text:span>voice</text:p>",
        "styles.xml": "<style:header><text:p>header</text:p></style:header>",
    }
    assert words(files.packed(package)) == "Ann why late invoice header"


def test_a_damaged_part_is_reported_and_the_rest_is_kept() -> None:
    assert extract(files.docx("body", {"word/header1.xml": "<w:p"}))[:2] == ("body", MissingTextReason.INCOMPLETE)


def test_mail_with_attachments() -> None:
    attachments = ("Größe.pdf", files.pdf("wombat")), ("a.docx", files.docx("koala")), ("logo.bin", bytes(100))
    assert set(words(files.email("天気", *attachments)).split()) >= {"天気", "Größe.pdf", "wombat", "koala", "logo.bin"}
    found = extract(files.email("hello", ("locked.pdf", files.locked_pdf("x")), ("b.txt", b"koala")))
    assert found.reason is MissingTextReason.INCOMPLETE and "koala" in found.text
    assert found.detail.startswith("attachment 'locked.pdf': it is encrypted")


def test_html_mail_in_a_mailbox() -> None:
    message = EmailMessage()
    message.set_content("<p>caf&eacute;teria Köln</p>", subtype="html", charset="latin-1", cte="base64")
    mailbox = (b"From ann Sat Jan  3 01:05:34 2026\nSubject: Gr\xf6\xdfe\n" + message.as_bytes() + b"\n") * 2
    assert words(mailbox).count("Größe caféteria Köln") == 2


def test_deeply_nested_attachments_are_reported() -> None:
    data = b"innermost"
    for _ in range(MAX_NESTING):
        data = files.email("forwarded", ("a.eml", data))
    assert "innermost" in words(data)
    assert "levels deep" in extract(files.email("forwarded", ("a.eml", data))).detail


def test_words_divided_at_the_end_of_a_pdf_line() -> None:
    found = words(files.pdf("an e-mail on the hippo-\npotamus, an e-\nmail by Jean-\nPaul, a well-\nknown man"))
    assert "the hippopotamus, an e-mail by Jean-Paul" in found
    assert "well-known" in found


def test_pdf_comments_and_form_values() -> None:
    annotations = "/Annots[<</Subtype/Text/Contents(why)>><</Subtype/Widget/FT/Tx/T(name)/V(Ann)>>]"
    assert words(files.pdf("form", page=annotations)) == "form why Ann"


def test_text_before_the_time_limit_is_kept() -> None:
    found = collect(read_file(b"<p>word" * 5_000, FileLabel("a.html")), is_out_of_time=lambda: True)
    assert found.text.startswith("word") and found.reason is MissingTextReason.INCOMPLETE and "CPU time" in found.detail


@pytest.mark.parametrize(
    ("source", "text"),
    [
        (rb"un{\b believ}able {\i news} today", "unbelievable news today"),
        (rb"{{\b Gr}}\'f6{\i \'df}\ul e", "Größe"),
        (rb"{\fonttbl{\f0 Arial;}}\{a\}b c\\{\b d}e", "{a}b c\\de"),
        (rb"{\b one}\par two{\b s}\tab three", "one twos three"),
    ],
)
def test_formatting_does_not_split_a_word_in_rtf(source: bytes, text: str) -> None:
    assert words(rb"{\rtf1\ansi " + source + b"}", "a.rtf") == text


def test_an_epub_is_read_with_its_cdata_sections() -> None:
    chapter = "<style><![CDATA[p { color: red }]]></style>one <![CDATA[two <three> & f]]>our"
    assert "one two <three> & four" in (found := words(files.epub(chapter, is_markup=True), "a.epub"))
    assert "color" not in found
