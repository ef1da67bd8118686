"""Option values, multiaddrs among them, and files of them: a value, or one sentence that says what is wrong."""

from __future__ import annotations

from anvil.s3.text_files import UnreadableText, decode_text
from anvil_site.configuration import option_kinds
from anvil_site.configuration.env_file import env_file_warnings, parse_env_file, parse_minio_env_file
from anvil_site.configuration.option_kinds import ListenAddress, OptionKind
from anvil_site.configuration.wrapped_keys import PREVIOUS_KEY, SERVER_KEY
from tests.fuzz.source import Source
from tests.fuzz.target import Target

KINDS: tuple[OptionKind, ...] = (
    option_kinds.TEXT,
    option_kinds.BOOLEAN,
    option_kinds.ADDRESS,
    option_kinds.PUBLIC_ADDRESS,
    option_kinds.CLUSTER_ADDRESS,
    option_kinds.DATABASE_URL,
    option_kinds.REDIS_URL,
    option_kinds.PATH,
    option_kinds.REGION,
    option_kinds.DOMAIN,
    option_kinds.KEY_ID,
    option_kinds.HEX_KEY,
    PREVIOUS_KEY,
    option_kinds.PROFILE,
    option_kinds.integer(0, 1 << 31),
    option_kinds.seconds(0.0, 86400.0),
    option_kinds.size(0, 1 << 50),
    option_kinds.list_of(option_kinds.CLUSTER_ADDRESS),
    option_kinds.list_of(option_kinds.PROFILE),
    SERVER_KEY,
)
_SECRET_KINDS = (option_kinds.DATABASE_URL, option_kinds.HEX_KEY, SERVER_KEY, PREVIOUS_KEY, option_kinds.REDIS_URL)


def run(data: bytes) -> None:
    """`which, text`."""
    source = Source(data)
    kind = source.choose(KINDS)
    text = source.rest().decode("utf-8", "replace")
    try:
        value = kind.parse(text)
    except ValueError as error:
        if kind in _SECRET_KINDS and len(text) > 16:
            assert text not in str(error), "the refusal of a secret repeats it"
        return
    if isinstance(value, ListenAddress):
        assert kind.parse(str(value)) == value
        assert 0 <= value.port <= 65535
    elif kind is option_kinds.PUBLIC_ADDRESS or kind is option_kinds.CLUSTER_ADDRESS:
        assert kind.parse(str(value)) == value


def run_file(data: bytes) -> None:
    """A line without a problem gives its value; one with a problem gives none."""
    try:
        text = decode_text(data, "ENV_FILE")
    except UnreadableText:
        return
    values, problems = parse_env_file(text, frozenset(("REGION",)))
    assert len(values) + len(problems) <= len(text.splitlines())
    assert len(env_file_warnings(text, ("REGION",), ())) <= len(text.splitlines())
    assert all(name.isascii() and name for name in values)
    assert all(name.startswith("MINIO_") for name in parse_minio_env_file(text.replace("REGION", "MINIO_REGION"))[0])


def run_storage_paths(data: bytes) -> None:
    try:
        paths = option_kinds.STORAGE_PATHS.parse(data.decode("utf-8", "replace"))
    except ValueError:
        return
    assert not any(set(str(path)) & set("{};,") for path in paths)


def _seeds() -> list[bytes]:
    texts = (
        "text", "true", "[::1]:50051", "https://s3.example.com", "/ip4/0.0.0.0/udp/7443/quic-v1",
        "postgres://anvil:pass%40word@db:5432/anvil?sslmode=require", "redis://localhost/0", "~/data", "eu-west-1",
        "s3.example.com", "key-1", "ab" * 32, "k1:" + "cd" * 32, "4+2", "12", "1.5", "64KiB",
        "/dns4/anvil1/udp/7443/quic-v1,/ip6/::1/udp/1/quic-v1/p2p/QmX", "4+2, 2+1", "vault:v1:" + "A" * 80,
    )  # fmt: skip
    return [bytes((place,)) + text.encode() for place, text in enumerate(texts)]


TARGETS = (
    Target("storage_paths", run_storage_paths, lambda: [b"d{01...4}/sd{a..c}, e"], (b"{1...3}", b"$A", b" /", b";")),
    Target(
        "env_file",
        run_file,
        lambda: [b"REGION=a\n# b\nexport JWT_SECRET='c # d'\r\n", 'REGION="a" # b'.encode("utf-16")],
        (b"REGION=", b"export ", b"'", b'"', b" #", b"\\", b"\xef\xbb\xbf", b"\xff\xfe"),
    ),
    Target(
        "option",
        run,
        _seeds,
        (b"/ip4/", b"/udp/", b"/quic-v1", b"postgres://", b"@", b"://", b"KiB", b"0x", b"1e9", b"nan", b"inf", b"_"),
    ),
)
