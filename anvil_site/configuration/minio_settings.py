"""Converts MinIO's settings, such as durations and parities, to options.

Earlier releases ignored these variables, so an unusable value causes a warning and never stops the start.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Final

from anvil_site.configuration.minio_compression import compression_converters, is_on
from anvil_site.configuration.minio_variables import ON, VARIABLES, Handling
from anvil_site.configuration.option_sources import is_option_set, load_options, option_text
from anvil_site.configuration.options import OPTIONS, Options
from dataplane.erasure.profile import choose_profile
from dataplane.runtime.durations import parse_duration

_MONTH_SECONDS: Final = 30 * 86400
_MAX_STRIPE: Final = 16
"""The size of MinIO's largest erasure set."""


InheritedOptions = Callable[[Mapping[str, str]], Mapping[str, str]]
"""Returns the options that a node with this environment takes from its cluster."""


def convert_settings(environ: Mapping[str, str], inherited: InheritedOptions, warnings: list[str]) -> dict[str, str]:
    """Return the options that MinIO's settings stand for. Raise `InvalidOptions` if other options are invalid."""
    rows = {name: row for row in VARIABLES if row.handling is Handling.CONVERTED for name in row.names}
    if rows.keys().isdisjoint(environ):
        return {}
    environ = {**environ, **inherited(environ)}
    options, kinds = load_options(environ), {option.variable: option.kind for option in OPTIONS}
    converters = {**_CONVERTERS, **compression_converters(environ)}
    converted: dict[str, str] = {}
    for name, row in rows.items():
        if not (given := environ.get(name, "").strip()):
            continue
        try:
            if not (text := converters[name](given, options)):
                continue
            value = kinds[row.option].parse(text)
        except ValueError as error:
            warnings.append(f"{name} is ignored: {given!r} {error}. Anvil's option is {row.option}.")
            continue
        if not is_option_set(row.option, environ):
            converted[row.option] = f"{converted[row.option]},{text}" if row.option in converted else text
        elif value != kinds[row.option].parse(option_text(row.option, environ) or text):
            warnings.append(f"{name} is ignored, because {row.option} is set and takes precedence.")
    return converted


def _duration(text: str, _: Options) -> str:
    return str(parse_duration(text))


def _metrics_access(text: str, _: Options) -> str:
    if text.lower() != "public":
        raise ValueError("is not needed: MinIO's paths and the names in `/metrics` need a token by default")
    return "public"


def _scrub_interval(text: str, _: Options) -> str:
    if text.lower() in ON:
        return ""
    if not (match := re.fullmatch(r"(\d+)m", text)):
        raise ValueError("is neither on nor a number of months such as 1m, and scrubs cannot be turned off")
    return str(int(match[1]) * _MONTH_SECONDS)


def _encryption(text: str, _: Options) -> str:
    return "true" if is_on(text) else ""


def _stripe(text: str, options: Options) -> tuple[int, int]:
    """Return the numbers of data and parity shards for a storage class such as `EC:2`."""
    if not (match := re.fullmatch(r"EC:(\d+)", text)):
        raise ValueError("is not a parity such as EC:2")
    if options.cluster_secret is not None:
        raise ValueError("does not apply to a cluster")
    width, parity = min(len(options.storage_paths), _MAX_STRIPE), int(match[1])
    if 2 * parity > width:
        raise ValueError(f"is more parity than this node's drives allow, which is EC:{width // 2}")
    return width - parity, parity


def _standard_class(text: str, options: Options) -> str:
    data, parity = _stripe(text, options)
    default = choose_profile(len(options.storage_paths))
    assert default is not None, "a node has at least one store"
    if parity < default.m:
        raise ValueError(f"is less parity than the default profile {default}, which stays in use")
    return f"STANDARD={data}+{parity}" if parity > default.m else ""


def _reduced_class(text: str, options: Options) -> str:
    data, parity = _stripe(text, options)
    return f"REDUCED_REDUNDANCY={data}+{parity}"


_CONVERTERS: Final[Mapping[str, Callable[[str, Options], str]]] = {
    "MINIO_API_CORS_ALLOW_ORIGIN": lambda text, _: text,
    "MINIO_API_REQUESTS_MAX": lambda text, _: "" if text == "0" else text,
    "MINIO_API_STALE_UPLOADS_EXPIRY": _duration,
    "MINIO_IDLE_TIMEOUT": _duration,
    "MINIO_READ_HEADER_TIMEOUT": _duration,
    "MINIO_SHUTDOWN_TIMEOUT": _duration,
    "MINIO_HEAL_BITROTSCAN": _scrub_interval,
    "MINIO_KMS_AUTO_ENCRYPTION": _encryption,
    "MINIO_PROMETHEUS_AUTH_TYPE": _metrics_access,
    "MINIO_STORAGE_CLASS_STANDARD": _standard_class,
    "MINIO_STORAGE_CLASS_RRS": _reduced_class,
}
"""Each function returns the option's text, or "" to keep its default, and raises `ValueError` for an unusable value."""
