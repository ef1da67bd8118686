"""Parsers for option values. Each converts text to a typed value or raises a ValueError that explains the problem."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from environ import Env

from anvil_durability.databases.database_urls import django_database
from anvil_durability.databases.postgres import TUNABLE_SETTINGS
from anvil_site.configuration.env_file import has_comment
from anvil_site.configuration.storage_paths import split_storage_paths
from dataplane.contracts.objects import STORAGE_CLASSES
from dataplane.contracts.storage import DriveType, ErasureProfile
from dataplane.runtime.sizes import parse_size
from gossip.addresses import parse_cluster_address

OptionParser = Callable[[str], Any]
Network = ipaddress.IPv4Network | ipaddress.IPv6Network

_HOST_NAME = re.compile(r"(?=.{1,253}$)[a-z0-9_]([a-z0-9_-]{0,62})(\.[a-z0-9_]([a-z0-9_-]{0,62}))*\.?", re.IGNORECASE)
_REGION = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")
_KEY_ID = re.compile(r"[A-Za-z0-9_.-]{1,64}")


@dataclass(frozen=True, slots=True)
class OptionKind:
    """The type of an option's value.

    `name` is shown in the option reference. `parse` raises a ValueError whose message completes the sentence "NAME:
    'text' ...".
    """

    name: str
    parse: OptionParser
    many: bool = False


@dataclass(frozen=True, slots=True)
class ListenAddress:
    """A host and a port to listen on. Port 0 lets the system choose one."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def is_loopback(self) -> bool:
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return self.host == "localhost"


def integer(minimum: int, maximum: int) -> OptionKind:
    def parse(text: str) -> int:
        try:
            value: int = Env.parse_value(text, int)
        except ValueError:
            raise ValueError("is not a whole number") from None
        return _check_range(value, minimum, maximum, str)

    return OptionKind("whole number", parse)


def seconds(minimum: float, maximum: float) -> OptionKind:
    def parse(text: str) -> float:
        try:
            value = float(text)
        except ValueError:
            raise ValueError("is not a number of seconds") from None
        return _check_range(value, minimum, maximum, "{:.15g}".format)

    return OptionKind("seconds", parse)


def size(minimum: int, maximum: int) -> OptionKind:
    """Return the kind for a size in bytes, with an optional unit (64KiB, 1MiB, 5GB)."""

    def parse(text: str) -> int:
        return _check_range(parse_size(text), minimum, maximum, str)

    return OptionKind("size", parse)


def choice(*values: str) -> OptionKind:
    def parse(text: str) -> str:
        if text.lower() not in values:
            raise ValueError(f"is none of {', '.join(values)}")
        return text.lower()

    return OptionKind(" | ".join(values), parse)


def list_of(kind: OptionKind) -> OptionKind:
    """Return the kind for a comma-separated list of `kind`. Empty entries are ignored."""

    def parse(text: str) -> tuple[Any, ...]:
        return tuple(kind.parse(entry.strip()) for entry in Env.parse_value(text, list) if entry.strip())

    return OptionKind(f"comma-separated list of {kind.name}", parse, many=True)


def _check_range[N: (int, float)](value: N, minimum: N, maximum: N, show: Callable[[N], str]) -> N:
    if not minimum <= value <= maximum:
        raise ValueError(f"is not between {show(minimum)} and {show(maximum)}")
    return value


def _text(text: str) -> str:
    if any(ord(character) < 32 for character in text):
        raise ValueError("holds control characters")
    return text


def _boolean(text: str) -> bool:
    # django-environ would read any other word as false.
    if text.strip().lower() not in ("true", "1", "yes", "on", "false", "0", "no", "off"):
        raise ValueError("is neither true nor false")
    value: bool = Env.parse_value(text, bool)
    return value


def _port(text: str) -> int:
    if not text.isascii() or not text.isdigit() or int(text) > 65535:
        raise ValueError("does not end in a port (0 to 65535)")
    return int(text)


def _address(text: str) -> ListenAddress:
    host, colon, port = text.strip().rpartition(":")
    if not colon:
        raise ValueError("is not HOST:PORT")
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
        try:
            ipaddress.IPv6Address(host)
        except ValueError:
            raise ValueError("has no IPv6 address between its brackets") from None
    elif ":" in host:
        raise ValueError("holds an IPv6 address without brackets: write [::1]:50051")
    host = host or "0.0.0.0"  # noqa: S104 - `:50051` means every interface, as everywhere
    if ":" not in host and not _HOST_NAME.fullmatch(host):
        raise ValueError("has no host name or address before the port")
    return ListenAddress(host, _port(port))


def _public_address(text: str) -> str:
    """Parse `http://host:port`, `https://host` or `host:port` into a URL without a trailing slash."""
    url = text.strip().rstrip("/")
    if "://" not in url:
        url = f"http://{url}"
    scheme, _, rest = url.partition("://")
    if scheme not in ("http", "https"):
        raise ValueError("does not start with http:// or https://")
    if "/" in rest or "?" in rest or not rest:
        raise ValueError("is not an address: write http://host:port without a path")
    host, colon, port = rest.rpartition(":")
    if colon and not rest.endswith("]"):
        _port(port)
    else:
        host = rest
    if host.startswith("["):
        try:
            ipaddress.IPv6Address(host[1:].removesuffix("]") if host.endswith("]") else "")
        except ValueError:
            raise ValueError("has no IPv6 address between its brackets") from None
    elif not _HOST_NAME.fullmatch(host):
        raise ValueError("names no host")
    return url


def _server_url(text: str) -> str:
    url = text.strip()
    if not url.isascii() or not url.isprintable() or " " in url:
        raise ValueError("holds other characters than printable ASCII: write them as %XX")
    try:
        parts = urlsplit(url)
        is_complete = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_complete = False
    if not is_complete:
        raise ValueError("is not a URL such as https://host:port/path")
    if parts.username is not None or parts.fragment:
        raise ValueError("holds a user name or a fragment (#...), which are never sent")
    return url


def _database_url(text: str) -> str:
    if has_comment(text):
        raise ValueError("contains ' #': a comment needs a line of its own, and a space in a URL is %20")
    django_database(text.strip())
    return text.strip()


def _redis_url(text: str) -> str:
    if not text.startswith(("redis://", "rediss://")):
        raise ValueError("does not start with redis:// or rediss://")
    return text


def _path(text: str) -> Path:
    if "\0" in text:
        raise ValueError("holds a zero byte")
    try:
        return Path(text).expanduser().absolute()
    except RuntimeError:
        raise ValueError("begins with the home directory of a user that is not known here") from None


def _storage_paths(text: str) -> tuple[Path, ...]:
    return tuple(map(_path, split_storage_paths(text)))


def _mirrors(text: str) -> Any:
    word = text.strip().lower()
    if word in ("auto", "off"):
        return word
    if word in ("true", "false", "on", "no", "yes", "none") or word.isdigit():
        raise ValueError("is neither auto nor off nor a list of storage paths")
    return _storage_paths(text)


def _region(text: str) -> str:
    if not _REGION.fullmatch(text):
        raise ValueError("is not a region name: lower-case letters, digits and hyphens, at most 63")
    return text


def _domain(text: str) -> str:
    if not _HOST_NAME.fullmatch(text):
        raise ValueError("is not a domain name")
    return text.lower().rstrip(".")


def _network(text: str) -> Network:
    try:
        return ipaddress.ip_network(text)
    except ValueError as error:
        raise ValueError("is neither an IP address nor a network such as 10.0.0.0/8") from error


def _key_id(text: str) -> str:
    if not _KEY_ID.fullmatch(text):
        raise ValueError("is not a key id: letters, digits, '_', '.', '-', at most 64")
    return text


def _hex_key(text: str) -> bytes:
    text = text.strip()
    try:
        key = bytes.fromhex(text)
    except ValueError:
        key = b""
    if len(text) != 64 or len(key) != 32:
        raise ValueError("is not a key of 64 hexadecimal digits (generate one with: openssl rand -hex 32)")
    return key


def _profile(text: str) -> ErasureProfile:
    match = re.fullmatch(r"(\d{1,2})\+(\d{1,2})", text)
    if match is None:
        raise ValueError("is not a profile like 4+2")
    profile = ErasureProfile(int(match[1]), int(match[2]))
    if profile.k < 1 or profile.shards > 32:
        raise ValueError("is not a profile of 1 to 32 shards")
    return profile


def _split_class(text: str) -> tuple[str, str]:
    name, _, value = text.partition("=")
    if name not in STORAGE_CLASSES:
        raise ValueError(f"does not begin with a storage class and =: {', '.join(STORAGE_CLASSES)}")
    return name, value


def _class_drives(text: str) -> tuple[str, str]:
    name, drive_type = _split_class(text)
    if drive_type.lower() not in list(DriveType):
        raise ValueError("does not end with =ssd or =hdd")
    return name, drive_type.lower()


def _class_profile(text: str) -> tuple[str, ErasureProfile]:
    name, profile = _split_class(text)
    found = _profile(profile)
    if not found.m:
        raise ValueError("has no parity: the loss of one drive would lose objects")
    return name, found


def _object_pattern(text: str) -> str:
    if not re.fullmatch(r"\*|(\*|\.)[^*/]+|[\w*.+-]+/[\w*?.+-]+", text):
        raise ValueError("is not an extension such as .log, a content type such as text/*, or * for all objects")
    return text.lower()


def _server_setting(text: str) -> str:
    match = re.fullmatch(r"([a-z_]+)\s*=\s*([A-Za-z0-9_.-]+)", text)
    if match is None:
        raise ValueError("is not NAME=VALUE, such as shared_buffers=1GB")
    if match[1] not in TUNABLE_SETTINGS:
        raise ValueError(f"is not a tunable setting; choose from {', '.join(TUNABLE_SETTINGS)}")
    return f"{match[1]}={match[2]}"


TEXT = OptionKind("text", _text)
BOOLEAN = OptionKind("true | false", _boolean)
ADDRESS = OptionKind("HOST:PORT", _address)
PUBLIC_ADDRESS = OptionKind("URL or HOST:PORT", _public_address)
CLUSTER_ADDRESS = OptionKind("multiaddr", parse_cluster_address)
SERVER_URL = OptionKind("URL", _server_url)
DATABASE_URL = OptionKind("PostgreSQL URL", _database_url)
REDIS_URL = OptionKind("Redis URL", _redis_url)
PATH = OptionKind("path", _path)
STORAGE_PATHS = OptionKind("comma-separated list of path", _storage_paths, many=True)
MIRRORS = OptionKind("auto, off or comma-separated list of path", _mirrors)
REGION = OptionKind("region name", _region)
DOMAIN = OptionKind("domain", _domain)
NETWORK = OptionKind("IP address or network", _network)
KEY_ID = OptionKind("key id", _key_id)
HEX_KEY = OptionKind("64 hexadecimal digits", _hex_key)
PROFILE = OptionKind("K+M", _profile)
CLASS_DRIVES = OptionKind("CLASS=TYPE", _class_drives)
CLASS_PROFILE = OptionKind("CLASS=K+M", _class_profile)
OBJECT_PATTERN = OptionKind("extension or content type", _object_pattern)
SERVER_SETTING = OptionKind("NAME=VALUE", _server_setting)
