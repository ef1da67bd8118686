"""Chooses the icon for an object from its file extension, because listings do not include content types."""

from __future__ import annotations

from typing import Final

from control.object_access.previews import preview_of

_EXTENSIONS: Final = {
    "folder_zip": "7z bz2 gz jar lz4 rar tar tgz whl xz zip zst",
    "description": "doc docx epub log md odt pages rst rtf txt",
    "table_chart": "avro numbers ods orc xls xlsx",
    "slideshow": "odp ppt pptx",
    "image": "cr2 dng heic nef psd raw tif tiff",
    "movie": "avi mkv mpeg mpg wmv",
    "database": "db duckdb dump sqlite sqlite3",
    "mail": "eml mbox msg",
}
_BY_EXTENSION: Final = {extension: icon for icon, listed in _EXTENSIONS.items() for extension in listed.split()}
_BY_PREVIEW: Final = {
    "image": "image",
    "audio": "music_note",
    "video": "movie",
    "pdf": "picture_as_pdf",
    "text": "code",
    "json": "data_object",
    "csv": "table_chart",
    "parquet": "table_chart",
}


def icon_of(key: str) -> str:
    """Return the name of a Material Symbols icon."""
    if key.endswith("/"):
        return "folder"
    if "." not in key.rpartition("/")[2]:
        return "draft"
    preview = preview_of(key, "")
    return _BY_EXTENSION.get(key.rpartition(".")[2].lower(), _BY_PREVIEW[preview.kind] if preview else "draft")
