"""Builds minimal Office, OpenDocument, EPUB, PDF, e-mail and image files."""

from __future__ import annotations

import io
import struct
import zipfile
from collections.abc import Mapping
from email.message import EmailMessage
from xml.sax.saxutils import escape

from PIL import Image

_RELATIONS = "http://schemas.openxmlformats.org/officeDocument/2006/relationships"
_PACKAGE = "http://schemas.openxmlformats.org/package/2006"
_WORD = "http://schemas.openxmlformats.org/wordprocessingml/2006/main"
_SHEET = "http://schemas.openxmlformats.org/spreadsheetml/2006/main"
_SLIDE = "http://schemas.openxmlformats.org/presentationml/2006/main"
_DRAWING = "http://schemas.openxmlformats.org/drawingml/2006/main"
_OFFICE = "urn:oasis:names:tc:opendocument:xmlns:office:1.0"
_TEXT = "urn:oasis:names:tc:opendocument:xmlns:text:1.0"
_TABLE = "urn:oasis:names:tc:opendocument:xmlns:table:1.0"


class Zeros(int):
    """So many of them, in an archive."""


def packed(members: Mapping[str, str | bytes | Zeros]) -> bytes:
    file = io.BytesIO()
    with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
        for name, content in members.items():
            if isinstance(content, Zeros):
                with archive.open(name, "w", force_zip64=True) as member:
                    for _ in range(content >> 20):
                        member.write(bytes(1 << 20))
            else:
                archive.writestr(name, content, zipfile.ZIP_STORED if name == "mimetype" else None)
    return file.getvalue()


def photo(description: str) -> bytes:
    """As programs write it: UTF-8, where the standard has ASCII."""
    text = description.encode() + b"\0"
    tags = b"II*\0" + struct.pack("<IHHHIII", 8, 1, 270, 2, len(text), 26, 0) + text
    file = io.BytesIO()
    Image.new("RGB", (30, 20)).save(file, "JPEG", exif=b"Exif\0\0" + tags)
    return file.getvalue()


def _relations(*targets: tuple[str, str]) -> str:
    links = "".join(
        f'<Relationship Id="rId{number}" Type="{_RELATIONS}/{kind}" Target="{target}"/>'
        for number, (kind, target) in enumerate(targets, 1)
    )
    return f'<Relationships xmlns="{_PACKAGE}/relationships">{links}</Relationships>'


def _office(main: str, kind: str, members: Mapping[str, str | bytes]) -> bytes:
    types = (
        f'<Types xmlns="{_PACKAGE}/content-types">'
        '<Default Extension="rels" ContentType="application/vnd.openxmlformats-package.relationships+xml"/>'
        '<Default Extension="xml" ContentType="application/xml"/>'
        f'<Override PartName="/{main}" ContentType="application/vnd.openxmlformats-officedocument.{kind}.main+xml"/>'
        "</Types>"
    )
    return packed({"[Content_Types].xml": types, "_rels/.rels": _relations(("officeDocument", main)), **members})


def docx(text: str, more: Mapping[str, str | bytes] | None = None) -> bytes:
    body = "".join(f"<w:p><w:r><w:t>{escape(line)}</w:t></w:r></w:p>" for line in text.splitlines())
    document = f'<w:document xmlns:w="{_WORD}"><w:body>{body}</w:body></w:document>'
    return _office("word/document.xml", "wordprocessingml.document", {"word/document.xml": document, **(more or {})})


def xlsx(text: str) -> bytes:
    cells = "".join(f'<c r="A{n}" t="inlineStr"><is><t>{escape(line)}</t></is></c>' for n, line in enumerate([text], 1))
    return _office(
        "xl/workbook.xml",
        "spreadsheetml.sheet",
        {
            "xl/workbook.xml": f'<workbook xmlns="{_SHEET}" xmlns:r="{_RELATIONS}"><sheets>'
            '<sheet name="Budget" sheetId="1" r:id="rId1"/></sheets></workbook>',
            "xl/_rels/workbook.xml.rels": _relations(("worksheet", "worksheets/sheet1.xml")),
            "xl/worksheets/sheet1.xml": f'<worksheet xmlns="{_SHEET}"><sheetData><row r="1">{cells}</row></sheetData>'
            "</worksheet>",
        },
    )


def pptx(text: str) -> bytes:
    run = f"<a:p><a:r><a:t>{escape(text)}</a:t></a:r></a:p>"
    return _office(
        "ppt/presentation.xml",
        "presentationml.presentation",
        {
            "ppt/presentation.xml": f'<p:presentation xmlns:p="{_SLIDE}" xmlns:r="{_RELATIONS}"><p:sldIdLst>'
            '<p:sldId id="256" r:id="rId1"/></p:sldIdLst></p:presentation>',
            "ppt/_rels/presentation.xml.rels": _relations(("slide", "slides/slide1.xml")),
            "ppt/slides/slide1.xml": f'<p:sld xmlns:p="{_SLIDE}" xmlns:a="{_DRAWING}"><p:cSld><p:spTree><p:sp>'
            f"<p:txBody>{run}</p:txBody></p:sp></p:spTree></p:cSld></p:sld>",
        },
    )


def opendocument(kind: str, text: str) -> bytes:
    """`kind`: text, spreadsheet or presentation."""
    paragraph = f"<text:p>{escape(text)}</text:p>"
    draw = "urn:oasis:names:tc:opendocument:xmlns:drawing:1.0"
    body = {
        "text": paragraph,
        "spreadsheet": f'<table:table table:name="A"><table:table-row><table:table-cell office:value-type="string">'
        f"{paragraph}</table:table-cell></table:table-row></table:table>",
        "presentation": f'<draw:page xmlns:draw="{draw}"><draw:frame><draw:text-box>{paragraph}</draw:text-box>'
        "</draw:frame></draw:page>",
    }[kind]
    mime = f"application/vnd.oasis.opendocument.{kind}"
    content = (
        f'<office:document-content xmlns:office="{_OFFICE}" xmlns:text="{_TEXT}" xmlns:table="{_TABLE}">'
        f"<office:body><office:{kind}>{body}</office:{kind}></office:body></office:document-content>"
    )
    manifest = (
        '<manifest:manifest xmlns:manifest="urn:oasis:names:tc:opendocument:xmlns:manifest:1.0">'
        f'<manifest:file-entry manifest:full-path="/" manifest:media-type="{mime}"/></manifest:manifest>'
    )
    return packed({"mimetype": mime, "content.xml": content, "META-INF/manifest.xml": manifest})


def epub(text: str, *, is_markup: bool = False) -> bytes:
    paragraph = text if is_markup else escape(text)
    return packed(
        {
            "mimetype": "application/epub+zip",
            "META-INF/container.xml": '<container xmlns="urn:oasis:names:tc:opendocument:xmlns:container">'
            '<rootfiles><rootfile full-path="book.opf" media-type="application/oebps-package+xml"/></rootfiles>'
            "</container>",
            "book.opf": '<package xmlns="http://www.idpf.org/2007/opf" version="3.0" unique-identifier="i"><metadata '
            'xmlns:dc="http://purl.org/dc/elements/1.1/"><dc:title>A book</dc:title><dc:identifier id="i">1'
            '</dc:identifier><dc:language>en</dc:language></metadata><manifest><item id="c" href="c.xhtml" '
            'media-type="application/xhtml+xml"/></manifest><spine><itemref idref="c"/></spine></package>',
            "c.xhtml": f'<html xmlns="http://www.w3.org/1999/xhtml"><body><p>{paragraph}</p></body></html>',
        }
    )


def email(text: str, *attachments: tuple[str, bytes]) -> bytes:
    message = EmailMessage()
    message["From"], message["To"], message["Subject"] = "ann@example.com", "bob@example.com", f"About {text}"
    message.set_content(f"Dear Bob, {text}")
    for name, data in attachments:
        message.add_attachment(data, maintype="application", subtype="octet-stream", filename=name)
    return message.as_bytes()


def pdf(text: str, *, extra: str = "", trailer: str = "", page: str = "") -> bytes:
    """One page; without a text it is as a scanner makes it: only a picture."""
    shown = text.replace("\\", "\\\\").replace("(", "\\(").replace(")", "\\)").replace("\n", ") Tj 0 -28 Td (")
    stream = f"BT /F 24 Tf 72 700 Td ({shown}) Tj ET" if text else "0 0 200 200 re f"
    objects = [
        "<</Type/Catalog/Pages 2 0 R>>",
        "<</Type/Pages/Kids[3 0 R]/Count 1>>",
        f"<</Type/Page{page}/Parent 2 0 R/MediaBox[0 0 612 792]/Resources<</Font<</F 5 0 R>>>>/Contents 4 0 R>>",
        f"<</Length {len(stream)}>>stream\n{stream}\nendstream",
        "<</Type/Font/Subtype/Type1/BaseFont/Helvetica/Encoding/WinAnsiEncoding>>",
        *([extra] if extra else []),
    ]
    file, places = bytearray(b"%PDF-1.4\n"), []
    for number, content in enumerate(objects, 1):
        places.append(len(file))
        file += f"{number} 0 obj{content}endobj\n".encode("cp1252")
    start = len(file)
    file += f"xref\n0 {len(objects) + 1}\n0000000000 65535 f \n".encode()
    file += b"".join(b"%010d 00000 n \n" % place for place in places)
    file += f"trailer<</Size {len(objects) + 1}/Root 1 0 R{trailer}>>\nstartxref\n{start}\n%%EOF\n".encode()
    return bytes(file)


def locked_pdf(text: str) -> bytes:
    """With a password that nobody knows."""
    key = "0" * 64
    return pdf(
        text,
        extra=f"<</Filter/Standard/V 1/R 2/O<{key}>/U<{key}>/P -4>>",
        trailer=f"/Encrypt 6 0 R/ID[<{'1' * 32}><{'1' * 32}>]",
    )


def compound(streams: Mapping[str, bytes]) -> bytes:
    """An OLE file, as Office wrote them until 2007, and still does around encrypted documents."""
    sector, end, free = 512, 0xFFFFFFFE, 0xFFFFFFFF
    padded = {
        name: data.ljust(max(4096, -(-len(data) // sector) * sector), b"\0")
        for name, data in sorted(streams.items(), key=lambda each: (len(each[0]), each[0]))
    }
    entries, chain, content = [], [0xFFFFFFFD, end], bytearray()
    for name, data in padded.items():
        first, count = len(chain), len(data) // sector
        chain += [*range(first + 1, first + count), end]
        content += data
        entries.append((name, 2, first, len(data)))
    directory = bytearray()
    for number, (name, kind, first, size) in enumerate([("Root Entry", 5, end, 0), *entries]):
        text = (name + "\0").encode("utf-16-le")
        right = number + 1 if 0 < number < len(entries) else free
        child = 1 if number == 0 else free
        directory += text.ljust(64, b"\0") + struct.pack("<HBBIII", len(text), kind, 1, free, right, child)
        directory += bytes(36) + struct.pack("<IQ", first, size)
    assert len(directory) <= sector and len(chain) <= sector // 4, "one sector each"
    header = b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + bytes(16) + struct.pack("<HHHHH", 0x3E, 3, 0xFFFE, 9, 6) + bytes(6)
    header += struct.pack("<IIIIIIIII", 0, 1, 1, 0, 4096, end, 0, end, 0) + struct.pack("<I", 0)
    table = struct.pack(f"<{len(chain)}I", *chain)
    return (
        header.ljust(sector, b"\xff") + table.ljust(sector, b"\xff") + directory.ljust(sector, b"\0") + bytes(content)
    )


def outlook(attachment: bytes) -> bytes:
    """Return an Outlook message that consists of one attachment."""
    streams = {"__attach_#0": b"", "__substg1.0_37010102": attachment, "__properties_version1.0": b""}
    file = bytearray(compound(streams))
    # The first directory entry becomes a storage with the second as its child and the third as its sibling.
    first, second, none = 1024 + 128, 1024 + 256, 0xFFFFFFFF
    struct.pack_into("<BBIII", file, first + 66, 1, 1, none, 3, 2)
    struct.pack_into("<IQ", file, first + 116, 0, 0)
    struct.pack_into("<I", file, second + 72, none)
    return bytes(file)


def xls(text: str) -> bytes:
    """Of Excel 97."""

    def record(kind: int, data: bytes) -> bytes:
        return struct.pack("<HH", kind, len(data)) + data

    def begin(kind: int) -> bytes:
        return record(0x809, struct.pack("<HHHHII", 0x600, kind, 0x0DBB, 0x07CC, 0, 6))

    end = record(0x0A, b"")
    name = b"A"
    sheet_place = len(begin(5)) + 4 + 8 + len(name) + len(end)
    sheet = record(0x85, struct.pack("<IBBBB", sheet_place, 0, 0, len(name), 0) + name)
    cell = record(0x204, struct.pack("<HHHHB", 0, 0, 0, len(text), 1) + text.encode("utf-16-le"))
    return compound({"Workbook": begin(5) + sheet + end + begin(0x10) + cell + end})


def doc(body: str, header: str = "") -> bytes:
    """Return a Word 97 file whose text is a single piece."""
    text = body + header
    begin, encoded = 1024, text.encode("utf-16-le")
    pieces = struct.pack("<II", 0, len(text)) + struct.pack("<HIH", 0, begin, 0)
    table = b"\x02" + struct.pack("<I", len(pieces)) + pieces
    head = struct.pack("<HHHHHH", 0xA5EC, 0x00C1, 0, 0x0409, 0, 0x0200) + bytes(12)
    head += struct.pack("<II", begin, begin + len(encoded))
    head += struct.pack("<H", 14) + bytes(28) + struct.pack("<H", 22)
    head += struct.pack("<6I", begin + len(encoded), 0, 0, len(body), 0, len(header)) + bytes(88 - 24)
    head += struct.pack("<H", 93) + bytes(33 * 8) + struct.pack("<II", 0, len(table))
    return compound({"WordDocument": head.ljust(begin, b"\0") + encoded, "1Table": table})
