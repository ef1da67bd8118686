"""The URL under which a member tells the other regions of its S3 port."""

from __future__ import annotations

import pytest

from anvil_durability.cluster.addresses import reachable_url


@pytest.mark.parametrize(
    ("local_url", "listen_host", "address", "expected"),
    [
        ("http://127.0.0.1:50051", "0.0.0.0", "192.0.2.7", "http://192.0.2.7:50051"),
        ("http://[::1]:50051", "::", "2001:db8::7", "http://[2001:db8::7]:50051"),
        ("http://127.0.0.1:50051", "127.0.0.1", "192.0.2.7", "http://127.0.0.1:50051"),
        ("https://s3.example.com:50051", "0.0.0.0", "192.0.2.7", "https://s3.example.com:50051"),
    ],
)
def test_only_a_port_on_all_addresses_gets_the_members(
    local_url: str, listen_host: str, address: str, expected: str
) -> None:
    assert reachable_url(local_url, listen_host, address) == expected
