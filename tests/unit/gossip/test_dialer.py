"""Connections to a member whose name resolves to several addresses."""

from __future__ import annotations

import socket
from unittest.mock import AsyncMock, Mock, patch

from gossip.dialer import Dialer
from gossip.transport.quic import MemberUnreachable


async def test_the_next_address_is_tried_after_a_failed_dial() -> None:
    link = Mock()
    port = Mock(link=lambda _: None, dial=AsyncMock(side_effect=[MemberUnreachable("no answer"), link]))
    dialler = Dialer(port, socket.AF_INET, lambda _: ["/dns4/node.test/udp/7443/quic-v1"], Mock())
    with patch("gossip.dialer.resolve", return_value=[("127.0.0.1", 7443), ("127.0.0.2", 7443)]):
        assert await dialler.reach(link.peer) is link
