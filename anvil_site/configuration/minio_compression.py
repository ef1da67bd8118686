"""Converts MinIO's compression variables, several of which make up one option."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from anvil_site.configuration.minio_variables import OFF, ON
from anvil_site.configuration.option_kinds import OBJECT_PATTERN
from anvil_site.configuration.options import Options

# Each setting has older names. They are listed in MinIO's order of precedence.
_ENABLE: Final = ("MINIO_COMPRESSION_ENABLE", "MINIO_COMPRESS_ENABLE", "MINIO_COMPRESS")
_ALLOW_ENCRYPTION: Final = ("MINIO_COMPRESSION_ALLOW_ENCRYPTION", "MINIO_COMPRESS_ALLOW_ENCRYPTION")
_EXTENSIONS: Final = ("MINIO_COMPRESSION_EXTENSIONS", "MINIO_COMPRESS_EXTENSIONS")
_TYPES: Final = ("MINIO_COMPRESS_MIME_TYPES", "MINIO_COMPRESS_MIMETYPES", "MINIO_COMPRESSION_MIME_TYPES")

_DEFAULT_EXTENSIONS: Final = ".txt,.log,.csv,.json,.tar,.xml,.bin"
_DEFAULT_TYPES: Final = "text/*,application/json,application/xml,binary/octet-stream"


def compression_converters(environ: Mapping[str, str]) -> dict[str, Callable[[str, Options], str]]:
    """Return a converter for each variable. The one that enables compression also converts the two lists."""
    converters: dict[str, Callable[[str, Options], str]]
    converters = dict.fromkeys((*_ENABLE, *_ALLOW_ENCRYPTION, *_EXTENSIONS, *_TYPES), lambda _text, _options: "")
    converters[_effective_name(environ, _ENABLE)] = partial(_patterns, environ)
    converters[_effective_name(environ, _ALLOW_ENCRYPTION)] = lambda text, _: "true" if is_on(text) else ""
    return converters


def is_on(text: str) -> bool:
    """Parse one of MinIO's switches. Raises `ValueError`."""
    if text.lower() not in (*ON, *OFF):
        raise ValueError("is neither on nor off")
    return text.lower() in ON


def _effective_name(environ: Mapping[str, str], names: tuple[str, ...]) -> str:
    return next((name for name in names if environ.get(name, "").strip()), names[0])


def _value(environ: Mapping[str, str], *names: str) -> str:
    return environ.get(_effective_name(environ, names), "").strip().lower()


def _patterns(environ: Mapping[str, str], text: str, _: Options) -> str:
    if not is_on(text):
        return ""
    if _value(environ, "MINIO_KMS_AUTO_ENCRYPTION") in ON and _value(environ, *_ALLOW_ENCRYPTION) not in ON:
        raise ValueError(f"needs {_ALLOW_ENCRYPTION[0]}=on together with MINIO_KMS_AUTO_ENCRYPTION, as in MinIO")
    endings = filter(None, map(str.strip, (_value(environ, *_EXTENSIONS) or _DEFAULT_EXTENSIONS).split(",")))
    patterns = [ending if ending[0] in ".*" else f"*{ending}" for ending in endings]
    patterns += filter(None, map(str.strip, (_value(environ, *_TYPES) or _DEFAULT_TYPES).split(",")))
    for pattern in patterns:
        try:
            OBJECT_PATTERN.parse(pattern)
        except ValueError as error:
            raise ValueError(f"cannot be applied, because the list entry {pattern!r} {error}") from None
    return ",".join(patterns)
