"""Chooses how the console previews an object and which content type it is served with.

Previews use only the content types listed here, regardless of the object's own type. HTML is shown as text.
"""

from __future__ import annotations

from typing import Final, NamedTuple

GENERIC_TYPES: Final = frozenset(("", "application/octet-stream", "binary/octet-stream"))
TEXT_TYPE: Final = "text/plain; charset=utf-8"
_GZIP_TYPES: Final = ("application/gzip", "application/x-gzip")
_PARQUET_TYPES: Final = ("application/vnd.apache.parquet", "application/x-parquet", "application/parquet")


class Preview(NamedTuple):
    kind: str
    """The viewer to use: `image`, `audio`, `video`, `pdf`, `text`, `json`, `csv` or `parquet`."""
    content_type: str


_MEDIA: Final = {
    "image/png": ("png",),
    "image/jpeg": ("jpg", "jpeg", "jfif"),
    "image/gif": ("gif",),
    "image/webp": ("webp",),
    "image/avif": ("avif",),
    "image/bmp": ("bmp",),
    "image/x-icon": ("ico",),
    "image/svg+xml": ("svg",),
    "audio/mpeg": ("mp3",),
    "audio/mp4": ("m4a",),
    "audio/ogg": ("ogg", "oga", "opus"),
    "audio/wav": ("wav",),
    "audio/flac": ("flac",),
    "video/mp4": ("mp4", "m4v"),
    "video/webm": ("webm",),
    "video/ogg": ("ogv",),
    "video/quicktime": ("mov",),
}
_TEXT_EXTENSIONS: Final = (
    *(
        "bash",
        "bat",
        "c",
        "cfg",
        "cc",
        "conf",
        "cpp",
        "cs",
        "css",
        "diff",
        "dockerfile",
        "env",
        "go",
        "h",
        "hpp",
        "htm",
    ),
    *(
        "html",
        "ini",
        "java",
        "js",
        "jsx",
        "kt",
        "log",
        "lua",
        "m3u8",
        "makefile",
        "md",
        "php",
        "pl",
        "properties",
        "ps1",
    ),
    *("py", "r", "rb", "rs", "rst", "scss", "sh", "sql", "srt", "svelte", "swift", "tex", "tf", "toml", "ts", "tsx"),
    *("txt", "vtt", "vue", "xhtml", "xml", "yaml", "yml"),
)
_TEXT_TYPES: Final = ("application/xml", "application/yaml", "application/javascript", "application/x-sh")
_BY_EXTENSION: Final = {
    **{ending: Preview(name.partition("/")[0], name) for name, endings in _MEDIA.items() for ending in endings},
    **dict.fromkeys(_TEXT_EXTENSIONS, Preview("text", TEXT_TYPE)),
    **dict.fromkeys(("json", "geojson", "ipynb", "webmanifest"), Preview("json", TEXT_TYPE)),
    **dict.fromkeys(("jsonl", "ndjson"), Preview("text", TEXT_TYPE)),
    **dict.fromkeys(("csv", "tsv"), Preview("csv", TEXT_TYPE)),
    "pdf": Preview("pdf", "application/pdf"),
    **dict.fromkeys(("parquet", "parq", "pq"), Preview("parquet", "application/octet-stream")),
}


def preview_of(key: str, content_type: str) -> Preview | None:
    """Return the preview for an object, or None.

    The content type decides, or the file extension if the type is generic.
    """
    kind = content_type.partition(";")[0].strip().lower()
    if key.lower().endswith(".gz") and (kind in GENERIC_TYPES or kind in _GZIP_TYPES):
        inner = preview_of(key[: -len(".gz")], "")
        return inner if inner is not None and inner.content_type == TEXT_TYPE else None
    # Windows gives CSV files the type of Excel.
    if kind in GENERIC_TYPES or (kind == "application/vnd.ms-excel" and key.lower().endswith((".csv", ".tsv"))):
        return _BY_EXTENSION.get(key.rpartition("/")[2].rpartition(".")[2].lower())
    if kind in _MEDIA:
        return Preview(kind.partition("/")[0], kind)
    if kind == "application/pdf":
        return Preview("pdf", kind)
    if kind in _PARQUET_TYPES:
        return _BY_EXTENSION["parquet"]
    if kind in ("text/csv", "text/tab-separated-values"):
        return Preview("csv", TEXT_TYPE)
    if kind == "application/json" or kind.endswith("+json"):
        return Preview("json", TEXT_TYPE)
    if kind.startswith("text/") or kind in _TEXT_TYPES or kind.endswith("+xml"):
        named = _BY_EXTENSION.get(key.rpartition(".")[2].lower())
        return named if named is not None and named.kind in ("csv", "json") else Preview("text", TEXT_TYPE)
    return None


def download_name(key: str) -> str:
    """Return the file name to use when downloading the key."""
    return key.rstrip("/").rpartition("/")[2] or "download"
