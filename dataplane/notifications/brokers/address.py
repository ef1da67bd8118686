"""Parses the URL of a message broker: `SCHEME://[USER@]HOST[:PORT][,HOST[:PORT]...]/PATH[?OPTION=VALUE...]`."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from importlib.util import find_spec
from typing import Final, NamedTuple
from urllib.parse import parse_qsl, unquote, urlsplit

from dataplane.runtime.extras import install_advice

HTTP_KIND: Final = "webhook"
"""The kind of an HTTP destination, as MinIO's ARNs spell it."""

_AMQP_NAME_BYTES: Final = 255
_SWITCH: Final = ("on", "off")
_TLS_OPTIONS: Final[Mapping[str, tuple[str, ...]]] = {
    "tls_verify": _SWITCH,
    "ca_file": (),
    "cert_file": (),
    "key_file": (),
}


class BrokerKind(NamedTuple):
    library: str
    port: int
    tls_port: int
    path_pattern: str
    path_description: str
    options: Mapping[str, tuple[str, ...]]
    """The allowed values of each option. An empty tuple allows any text."""


BROKER_KINDS: Final[Mapping[str, BrokerKind]] = {
    "kafka": BrokerKind(
        "aiokafka",
        9092,
        9092,
        r"[A-Za-z0-9._-]{1,249}",
        "a topic of 1 to 249 letters, digits, dots, hyphens and underscores",
        {"sasl": ("plain", "scram-sha-256", "scram-sha-512"), "compression": ("gzip",), "advertised": ()},
    ),
    "amqp": BrokerKind(
        "aio_pika",
        5672,
        5671,
        r"[^\0]{0,127}",
        "a virtual host of at most 127 characters",
        {"exchange": (), "exchange_type": (), "routing_key": ()}
        | dict.fromkeys(("durable", "auto_delete", "mandatory", "persistent"), _SWITCH),
    ),
    "nats": BrokerKind(
        "nats",
        4222,
        4222,
        r"[^\s\0.*>]+(\.[^\s\0.*>]+)*",
        "a subject without spaces or wildcards",
        {"jetstream": _SWITCH},
    ),
    "mqtt": BrokerKind("aiomqtt", 1883, 8883, r"[^\0+#]+", "a topic without wildcards", {"version": ("5", "3.1.1")}),
}
"""The supported brokers. A key is the URL scheme, the last field of the ARN and the name of the extra."""

_TLS_SCHEMES: Final = {"kafka+tls": "kafka", "amqps": "amqp", "nats+tls": "nats", "mqtts": "mqtt"}


class Server(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True, slots=True)
class BrokerAddress:
    kind: str
    tls: bool
    user: str
    servers: tuple[Server, ...]
    path: str
    """The topic, the NATS subject or the AMQP virtual host."""
    options: Mapping[str, str]

    def is_on(self, option: str, *, default: bool) -> bool:
        return self.options[option] == "on" if option in self.options else default


def destination_kind(url: str) -> str:
    """Return the key in `BROKER_KINDS` that the URL's scheme selects, or `HTTP_KIND` for any other scheme."""
    scheme = url.partition("://")[0].lower()
    return scheme if scheme in BROKER_KINDS else _TLS_SCHEMES.get(scheme, HTTP_KIND)


def tls_scheme(kind: str) -> str:
    return next(scheme for scheme, each in _TLS_SCHEMES.items() if each == kind)


def require_library(kind: str) -> None:
    """Raise ValueError, naming the extra, if the broker's client library is not installed."""
    if find_spec(BROKER_KINDS[kind].library) is None:
        raise ValueError(f"the extra '{kind}' is not installed; {install_advice(kind)} on every node.")


def parse_broker_url(url: str) -> BrokerAddress:
    """Parse a URL that has a broker's scheme. Raise ValueError with a reason that quotes no password."""
    name = destination_kind(url)
    kind = BROKER_KINDS[name]
    # `urlsplit` rejects a list of IPv6 addresses.
    parts = re.fullmatch(r"([^:]+)://(?:([^/?#]*)@)?([^/?#]*)/?([^?#]*)\??([^#]*)", url)
    if parts is None:
        raise ValueError(f"it must have the form {name}://[USER@]HOST[:PORT]/PATH[?OPTIONS], without a fragment.")
    scheme, user, hosts, path, query = parts.groups("")
    if ":" in user:
        raise ValueError("it must not contain a password; supply that as the credential, which is stored encrypted.")
    tls = scheme.lower() in _TLS_SCHEMES
    servers = tuple(_server(each, kind.tls_port if tls else kind.port) for each in hosts.split(","))
    if len(servers) > 1 and name not in ("kafka", "nats"):
        raise ValueError("only Kafka and NATS accept several servers.")
    if not re.fullmatch(kind.path_pattern, unquote(path)):
        raise ValueError(f"its path must be {kind.path_description}.")
    options = _options(query, {**kind.options, **_TLS_OPTIONS})
    if not tls and (unused := options.keys() & _TLS_OPTIONS.keys()):
        raise ValueError(f"the option {min(unused)} needs TLS; use {tls_scheme(name)}://.")
    for option, required in (("key_file", "cert_file"), ("exchange_type", "exchange")):
        if option in options and required not in options:
            raise ValueError(f"the option {option} needs the option {required}.")
    if "sasl" in options and not user:
        raise ValueError("the option sasl needs a user name, as in kafka://USER@HOST/TOPIC.")
    if name == "amqp" and options.keys().isdisjoint(("exchange", "routing_key")):
        raise ValueError("it needs the option exchange, the option routing_key, or both.")
    return BrokerAddress(name, tls, unquote(user), servers, unquote(path), options)


def validate_names(address: BrokerAddress) -> None:
    """Raise ValueError for a name with which every delivery would fail.

    This is not part of `parse_broker_url`, which must accept the URLs that earlier versions have stored.
    """
    if address.kind != "amqp":
        return
    names = {f"the option {name}": address.options.get(name, "") for name in ("routing_key", "exchange_type")}
    for description, name in (names | {"the virtual host": address.path}).items():
        if (size := len(name.encode())) > _AMQP_NAME_BYTES:
            raise ValueError(f"{description} has {size} bytes, and AMQP allows at most {_AMQP_NAME_BYTES}.")
    if not re.fullmatch(r"[\w .:@#,/+-]{0,127}", address.options.get("exchange", ""), re.ASCII):
        raise ValueError("the option exchange allows at most 127 ASCII letters, digits, spaces and any of '-_.:@#,/+'.")


def _server(text: str, default_port: int) -> Server:
    invalid = ValueError("each server must be HOST or HOST:PORT, with a port from 1 to 65535.")
    try:
        parts = urlsplit(f"//{text}")
        port = parts.port
    except ValueError:
        raise invalid from None
    if not parts.hostname or port == 0:
        raise invalid
    return Server(parts.hostname, port or default_port)


def _options(query: str, allowed: Mapping[str, tuple[str, ...]]) -> dict[str, str]:
    options: dict[str, str] = {}
    for name, value in parse_qsl(query, keep_blank_values=True):
        if name not in allowed:
            raise ValueError(f"the option {name!r} is unknown; choose from {', '.join(allowed)}.")
        if name in options or not value:
            raise ValueError(f"the option {name} needs exactly one value.")
        if allowed[name] and value not in allowed[name]:
            raise ValueError(f"the option {name} is {value!r}; choose from {', '.join(allowed[name])}.")
        options[name] = value
    return options
