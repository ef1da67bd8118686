"""Translates the variables `MINIO_NOTIFY_<KIND>_<SETTING>[_<ID>]` to the URLs and credentials of webhooks."""

from __future__ import annotations

import base64
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Final
from urllib.parse import SplitResult, quote, unquote, urlencode, urlsplit

from dataplane.errors import InvalidArgument
from dataplane.notifications.brokers.address import tls_scheme

PREFIX: Final = "MINIO_NOTIFY_"
_DEFAULT_ID: Final = "_"
_ON: Final = ("on", "true", "t", "1", "enabled")
_OFF: Final = ("off", "false", "f", "0", "disabled")
_HIDDEN: Final = "***"

_COMMON_SETTINGS: Final = "ENABLE COMMENT QUEUE_DIR QUEUE_LIMIT"
_SETTINGS: Final = {
    "WEBHOOK": "ENDPOINT AUTH_TOKEN CLIENT_CERT CLIENT_KEY",
    "KAFKA": "BROKERS TOPIC SASL SASL_USERNAME SASL_PASSWORD SASL_MECHANISM TLS TLS_SKIP_VERIFY TLS_CLIENT_AUTH "
    "CLIENT_TLS_CERT CLIENT_TLS_KEY VERSION COMPRESSION_CODEC COMPRESSION_LEVEL BATCH_SIZE BATCH_COMMIT_TIMEOUT "
    "PRODUCER_COMPRESSION_CODEC PRODUCER_COMPRESSION_LEVEL",
    "AMQP": "URL EXCHANGE EXCHANGE_TYPE ROUTING_KEY MANDATORY DURABLE NO_WAIT INTERNAL AUTO_DELETED DELIVERY_MODE "
    "PUBLISHER_CONFIRMS PUBLISHING_CONFIRMS IMMEDIATE",
    "NATS": "ADDRESS SUBJECT USERNAME PASSWORD TOKEN TLS TLS_SKIP_VERIFY PING_INTERVAL CERT_AUTHORITY CLIENT_CERT "
    "CLIENT_KEY JETSTREAM STREAMING STREAMING_ASYNC STREAMING_MAX_PUB_ACKS_IN_FLIGHT STREAMING_CLUSTER_ID "
    "TLS_HANDSHAKE_FIRST USER_CREDENTIALS",
    "MQTT": "BROKER TOPIC USERNAME PASSWORD QOS KEEP_ALIVE_INTERVAL RECONNECT_INTERVAL",
}
"""All settings, including unsupported ones. They are needed to tell where a target's ID begins."""

_IGNORE_REASONS: Final = {
    "QUEUE_DIR": "Events are always queued in the database. Events that MinIO left in this directory are not sent.",
    "QUEUE_LIMIT": "The size limit of the queue is fixed.",
    "QOS": "Messages are always published with QoS 1.",
    "PUBLISHER_CONFIRMS": "Publisher confirms are always on.",
    "COMPRESSION_CODEC": "Only gzip is supported, so messages are sent uncompressed.",
    "PUBLISHING_CONFIRMS": "Publisher confirms are always on.",
    "PRODUCER_COMPRESSION_CODEC": "Only gzip is supported, so messages are sent uncompressed.",
    "USER_CREDENTIALS": "Credentials files are not supported. Use USERNAME and PASSWORD, TOKEN or CLIENT_CERT.",
    "VERSION": "The protocol version is negotiated with the broker.",
}
UNKNOWN_SETTING: Final = "Anvil does not support this setting."
_UNUSED: Final = "Anvil does not support this setting, or it depends on a setting that is off."


@dataclass(frozen=True, slots=True)
class MinioTarget:
    name: str
    """The last two fields of the ARN, such as `PRIMARY:kafka`."""
    variable: str
    """The variable that enables or disables the target."""
    url: str = field(default="", repr=False)
    """The URL, or "" if the target is disabled."""
    credential: str = field(default="", repr=False)


@dataclass(slots=True)
class _Settings:
    """The variables of one target. Reading a setting removes it, so the remaining ones have had no effect."""

    kind: str
    id: str
    values: dict[str, str] = field(default_factory=dict, repr=False)

    @property
    def name(self) -> str:
        return f"{self.id}:{self.kind.lower()}"

    def variable(self, setting: str) -> str:
        return f"{PREFIX}{self.kind}_{setting}" + ("" if self.id == _DEFAULT_ID else f"_{self.id}")

    def take(self, setting: str) -> str:
        return self.values.pop(setting, "")

    def take_if(self, setting: str, *supported: str) -> str:
        return self.take(setting).lower() if self.values.get(setting, "").lower() in supported else ""

    def require(self, setting: str) -> str:
        if setting not in self.values:
            raise InvalidArgument(self.variable(setting), "", f"it is required when {self.variable('ENABLE')} is on.")
        return self.take(setting)

    def is_on(self, setting: str, default: str = "off") -> bool:
        value = self.take(setting) or default
        if value.lower() not in (*_ON, *_OFF):
            raise InvalidArgument(self.variable(setting), value, "use on or off.")
        return value.lower() in _ON

    def url(self, setting: str, *schemes: str) -> tuple[SplitResult, str, str]:
        """Return a URL without its user name and password, followed by those two."""
        reason = f"it must be a URL with one of the schemes {', '.join(schemes)}."
        invalid = InvalidArgument(self.variable(setting), _HIDDEN, reason)
        text = self.require(setting)
        try:
            url = urlsplit(text)
            port = url.port
        except ValueError:
            raise invalid from None
        if url.scheme not in schemes or port == 0:
            raise invalid
        bare = url._replace(netloc=url.netloc.rpartition("@")[2], fragment="")
        return bare, unquote(url.username or ""), unquote(url.password or "")


def read_targets(environment: Mapping[str, str], *, strict: bool = True) -> tuple[list[MinioTarget], dict[str, str]]:
    """Return the targets, and the reason for each variable that has no effect.

    An invalid target raises `InvalidArgument` if `strict` is set, and is otherwise reported as having no effect.
    """
    groups, ignored = _group_variables(environment)
    targets = []
    for settings in groups:
        switch = settings.variable("ENABLE")
        settings.take("COMMENT")
        if "ENABLE" not in settings.values:
            ignored |= {settings.variable(each): f"{switch} is not set." for each in settings.values}
            continue
        try:
            target = _read_target(settings)
        except InvalidArgument as error:
            if strict:
                raise
            ignored[switch] = str(error)
            continue
        targets.append(target)
        if target.url:
            ignored |= {settings.variable(each): _IGNORE_REASONS.get(each, _UNUSED) for each in settings.values}
    return targets, ignored


def defined_names(environment: Mapping[str, str]) -> set[str]:
    """Return the names of the targets that are not off, including those with invalid settings."""
    groups, _ = _group_variables(environment)
    return {settings.name for settings in groups if settings.values.get("ENABLE", "off").lower() not in _OFF}


def _read_target(settings: _Settings) -> MinioTarget:
    name, switch = settings.name, settings.variable("ENABLE")
    if not settings.is_on("ENABLE"):
        return MinioTarget(name, switch)
    if not re.fullmatch(r"[A-Za-z0-9._-]{1,55}", settings.id):
        raise InvalidArgument(switch, "on", "an ID has at most 55 letters, digits, dots, hyphens and underscores.")
    return MinioTarget(name, switch, *_TRANSLATORS[settings.kind](settings))


def _group_variables(environment: Mapping[str, str]) -> tuple[list[_Settings], dict[str, str]]:
    groups: dict[tuple[str, str], _Settings] = {}
    ignored = {}
    for variable, value in sorted(environment.items()):
        if not variable.startswith(PREFIX) or not value.strip():
            continue
        kind, _, rest = variable.removeprefix(PREFIX).partition("_")
        if kind not in _SETTINGS:
            ignored[variable] = f"Anvil supports only these kinds of target: {', '.join(_SETTINGS)}."
            continue
        readings = [
            (setting, rest[len(setting) + 1 :] or _DEFAULT_ID)
            for setting in sorted(f"{_COMMON_SETTINGS} {_SETTINGS[kind]}".split(), key=len, reverse=True)
            if f"{rest}_".startswith(f"{setting}_")
        ]
        if not readings:
            ignored[variable] = UNKNOWN_SETTING
            continue
        # EXCHANGE_TYPE_A is either the exchange type of the target A or the exchange of the target TYPE_A.
        declared = (each for each in readings if _Settings(kind, each[1]).variable("ENABLE") in environment)
        setting, target_id = next(declared, readings[0])
        groups.setdefault((kind, target_id), _Settings(kind, target_id)).values[setting] = value.strip()
    return list(groups.values()), ignored


def _webhook(settings: _Settings) -> tuple[str, str]:
    url, user, password = settings.url("ENDPOINT", "http", "https")
    basic = f"Basic {base64.b64encode(f'{user}:{password}'.encode()).decode()}" if user or password else ""
    return url.geturl(), settings.take("AUTH_TOKEN") or basic


def _kafka(settings: _Settings) -> tuple[str, str]:
    user = password = ""
    # MinIO reads the first name, but its help shows the second.
    codec = "PRODUCER_COMPRESSION_CODEC" if "PRODUCER_COMPRESSION_CODEC" in settings.values else "COMPRESSION_CODEC"
    settings.take_if(codec, "none")
    # The cluster is the operator's own, so the addresses that it advertises are trusted.
    options = {"advertised": "*", "compression": settings.take_if(codec, "gzip")}
    if settings.is_on("SASL"):
        user, password = settings.require("SASL_USERNAME"), settings.require("SASL_PASSWORD")
        mechanism = settings.take("SASL_MECHANISM").lower()
        options["sasl"] = {"sha256": "scram-sha-256", "sha512": "scram-sha-512"}.get(mechanism, mechanism)
    if tls := settings.is_on("TLS"):
        options |= _tls_options(settings, "CLIENT_TLS_CERT", "CLIENT_TLS_KEY")
    return _url("kafka", user, settings.require("BROKERS"), settings.require("TOPIC"), options, tls=tls), password


def _amqp(settings: _Settings) -> tuple[str, str]:
    url, user, password = settings.url("URL", "amqp", "amqps")
    if url.query:
        raise InvalidArgument(settings.variable("URL"), _HIDDEN, "query parameters are not supported; remove them.")
    settings.take_if("PUBLISHER_CONFIRMS", *_ON)
    settings.take_if("PUBLISHING_CONFIRMS", *_ON)
    settings.take_if("IMMEDIATE", *_OFF)
    settings.take_if("INTERNAL", *_OFF)
    settings.take_if("NO_WAIT", *_OFF)
    exchange = settings.take("EXCHANGE")
    options = {
        "exchange": exchange,
        "exchange_type": exchange and settings.take("EXCHANGE_TYPE"),
        "routing_key": settings.take("ROUTING_KEY"),
        "durable": "" if settings.is_on("DURABLE") else "off",
        "auto_delete": "on" if settings.is_on("AUTO_DELETED") else "",
        "mandatory": "" if settings.is_on("MANDATORY", "on") else "off",
        "persistent": "off" if settings.take_if("DELIVERY_MODE", "0", "1", "2") in ("0", "1") else "",
    }
    return _url("amqp", user, url.netloc, unquote(url.path[1:]), options, tls=url.scheme == "amqps"), password


def _nats(settings: _Settings) -> tuple[str, str]:
    if settings.is_on("STREAMING"):
        raise InvalidArgument(settings.variable("STREAMING"), "on", "NATS Streaming is not supported; use JetStream.")
    user = settings.take("USERNAME")
    credential = settings.take("PASSWORD" if user else "TOKEN")
    options = {"jetstream": "on" if settings.is_on("JETSTREAM") else "", "ca_file": settings.take("CERT_AUTHORITY")}
    tls_first = settings.take_if("TLS_HANDSHAKE_FIRST", *_ON, *_OFF) in _ON  # The publisher detects the order.
    if tls := settings.is_on("TLS") or tls_first or bool(options["ca_file"]) or "CLIENT_CERT" in settings.values:
        options |= _tls_options(settings, "CLIENT_CERT", "CLIENT_KEY")
    return _url("nats", user, settings.require("ADDRESS"), settings.require("SUBJECT"), options, tls=tls), credential


def _mqtt(settings: _Settings) -> tuple[str, str]:
    url, user, password = settings.url("BROKER", "tcp", "mqtt", "tcps", "ssl", "tls", "mqtts")
    settings.take_if("QOS", "1")
    user, password = user or settings.take("USERNAME"), password or settings.take("PASSWORD")
    tls = url.scheme not in ("tcp", "mqtt")
    # A broker that works with MinIO need not support MQTT 5.
    return _url("mqtt", user, url.netloc, settings.require("TOPIC"), {"version": "3.1.1"}, tls=tls), password


def _tls_options(settings: _Settings, certificate: str, key: str) -> dict[str, str]:
    return {
        "tls_verify": "off" if settings.is_on("TLS_SKIP_VERIFY") else "",
        "cert_file": settings.take(certificate),
        "key_file": settings.take(key),
    }


def _url(kind: str, user: str, servers: str, path: str, options: Mapping[str, str], *, tls: bool) -> str:
    login = f"{quote(user, safe='')}@" if user else ""
    query = urlencode({name: value for name, value in options.items() if value}, safe="/*")
    return f"{tls_scheme(kind) if tls else kind}://{login}{servers.replace(' ', '')}/{quote(path)}?{query}".rstrip("?")


_TRANSLATORS: Final[Mapping[str, Callable[[_Settings], tuple[str, str]]]] = {
    "WEBHOOK": _webhook,
    "KAFKA": _kafka,
    "AMQP": _amqp,
    "NATS": _nats,
    "MQTT": _mqtt,
}
