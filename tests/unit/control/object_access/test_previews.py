"""What a preview is served as: never as anything that runs."""

from __future__ import annotations

import email.message
from urllib.parse import unquote

import pytest

from control.object_access.file_names import attachment
from control.object_access.previews import TEXT_TYPE, download_name, preview_of
from tests.support.requests.file_names import FILE_NAMES


@pytest.mark.parametrize(
    ("key", "content_type", "kind", "served"),
    [
        ("a/photo.PNG", "binary/octet-stream", "image", "image/png"),
        ("photo", "image/jpeg", "image", "image/jpeg"),
        ("page.html", "text/html", "text", TEXT_TYPE),
        ("page.png", "text/html; charset=utf-8", "text", TEXT_TYPE),
        ("page.xhtml", "application/xhtml+xml", "text", TEXT_TYPE),
        ("figures.csv", "text/plain", "csv", TEXT_TYPE),
        ("a.json", "application/json", "json", TEXT_TYPE),
        ("a.pdf", "", "pdf", "application/pdf"),
        ("song.mp3", "audio/mpeg", "audio", "audio/mpeg"),
        ("part-0.snappy.parquet", "", "parquet", "application/octet-stream"),
        ("part-0", "application/vnd.apache.parquet", "parquet", "application/octet-stream"),
    ],
)
def test_type_of_a_preview(key: str, content_type: str, kind: str, served: str) -> None:
    assert preview_of(key, content_type) == (kind, served)


@pytest.mark.parametrize(("key", "content_type"), [("a.zip", "application/zip"), ("data", ""), ("a.exe", "")])
def test_the_rest_has_none(key: str, content_type: str) -> None:
    assert preview_of(key, content_type) is None


@pytest.mark.parametrize("name", FILE_NAMES)
def test_download_is_named_as_the_file(name: str) -> None:
    header = attachment(download_name(f"folder/{name}"))
    assert header.isascii()
    assert header.isprintable()
    assert unquote(header.partition("filename*=UTF-8''")[2]) == name
    message = email.message.Message()
    message["content-disposition"] = header.partition("; filename*")[0]
    assert message.get_filename() == name or not name.isascii() or set(name) & set('"%;\\')
