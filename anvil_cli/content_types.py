"""Guesses the content type of a file from its name, with the same result on every supported Python."""

from __future__ import annotations

import mimetypes
import os
from functools import lru_cache

_EXTENSIONS = {
    "application/dicom": ".dcm",
    "application/efi": ".efi",
    "application/epub+zip": ".epub",
    "application/ogg": ".ogx",
    "application/postscript": ".ai",
    "application/rtf": ".rtf",
    "application/sql": ".sql",
    "application/toml": ".toml",
    "application/vnd.android.package-archive": ".apk",
    "application/vnd.debian.binary-package": ".deb",
    "application/vnd.ms-cab-compressed": ".cab",
    "application/vnd.ms-fontobject": ".eot",
    "application/vnd.ms-htmlhelp": ".chm",
    "application/vnd.ms-officetheme": ".thmx",
    "application/vnd.oasis.opendocument.graphics": ".odg",
    "application/vnd.oasis.opendocument.presentation": ".odp",
    "application/vnd.oasis.opendocument.spreadsheet": ".ods",
    "application/vnd.oasis.opendocument.text": ".odt",
    "application/vnd.openxmlformats-officedocument.presentationml.presentation": ".pptx",
    "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet": ".xlsx",
    "application/vnd.openxmlformats-officedocument.wordprocessingml.document": ".docx",
    "application/vnd.rar": ".rar",
    "application/vnd.sqlite3": ".sqlite .sqlite3",
    "application/x-7z-compressed": ".7z",
    "application/x-httpd-php": ".php",
    "application/x-msdos-program": ".dll .exe",
    "application/x-redhat-package-manager": ".rpm",
    "application/x-texinfo": ".texi .texinfo",
    "application/yaml": ".yaml .yml",
    "audio/flac": ".flac",
    "audio/matroska": ".mka",
    "audio/mp4": ".m4a",
    "audio/ogg": ".ogg",
    "audio/webm": ".weba",
    "audio/x-wav": ".wav",
    "font/collection": ".ttc",
    "font/otf": ".otf",
    "font/ttf": ".ttf",
    "font/woff": ".woff",
    "font/woff2": ".woff2",
    "haptics/hjif": ".hjif",
    "haptics/hmpg": ".hmpg",
    "haptics/ivs": ".ivs",
    "image/emf": ".emf",
    "image/fits": ".fits",
    "image/g3fax": ".g3",
    "image/jp2": ".jp2",
    "image/jpm": ".jpm",
    "image/jpx": ".jpx",
    "image/jxl": ".jxl",
    "image/t38": ".t38",
    "image/tiff-fx": ".tfx",
    "image/wmf": ".wmf",
    "model/gltf+json": ".gltf",
    "model/gltf-binary": ".glb",
    "model/stl": ".stl",
    "text/javascript": ".cjs .js .mjs",
    "text/markdown": ".markdown .md",
    "text/x-rst": ".rst",
    "video/matroska": ".mkv",
    "video/matroska-3d": ".mk3d",
    "video/mp4": ".m4v",
    "video/ogg": ".ogv",
    "video/x-ms-wmv": ".wmv",
    "video/x-msvideo": ".avi",
}
"""The types on which the tables of Python versions disagree, and their extensions."""
_TYPES = {extension: kind for kind, extensions in _EXTENSIONS.items() for extension in extensions.split()}


def content_type_of(name: str) -> str:
    return _type_of_extension(os.path.splitext(name)[1])  # noqa: PTH122 - pathlib takes ten times as long


@lru_cache(maxsize=1000)
def _type_of_extension(extension: str) -> str:
    kind, encoding = mimetypes.guess_type(f"file{extension}", strict=False)
    if encoding:
        return "application/gzip" if encoding == "gzip" else "application/octet-stream"
    return _TYPES.get(extension.lower()) or kind or "application/octet-stream"
