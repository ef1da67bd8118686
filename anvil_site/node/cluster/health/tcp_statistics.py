"""Reads the kernel's statistics of TCP connections, which do not depend on when either process gets to run."""

from __future__ import annotations

import errno
import ipaddress
import socket
import struct
from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

_TCP_INFO = struct.Struct("=2xB97xI16xQQ12xI4xI8xQQ")
"""The fields of `TcpStatistics` within Linux's `struct tcp_info`."""
_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY = 20
_DUMP_REQUEST = 0x301
_NLMSG_DONE = 3
_INET_DIAG_INFO = 2
_INET_DIAG_REQ_BYTECODE = 1
_INET_DIAG_BC_D_COND = 8
_ESTABLISHED = 1
_HEADER = struct.Struct("=IHH8x")
_REQUEST = struct.Struct("=BBBxI48x")
_CONNECTION = struct.Struct("=8x16s16s4xQ20x")
"""The local address, the remote address and the cookie within `struct inet_diag_msg`."""
_ATTRIBUTE = struct.Struct("=HH")
_HOST_CONDITION = struct.Struct("=BBHBB2xi")
"""A `struct inet_diag_bc_op`, followed by a `struct inet_diag_hostcond` without its address."""


class TcpConnection(NamedTuple):
    host: str
    """The remote address."""
    cookie: int
    """The kernel's unique number for the socket."""
    is_local: bool
    """Whether both ends are on this machine."""


class TcpStatistics(NamedTuple):
    timeouts: int
    """The retransmission timeouts since data was last acknowledged."""
    retransmissions: int
    acknowledged_bytes: int
    received_bytes: int
    min_round_trip_microseconds: int
    sent_packets: int
    """The packets with data, including retransmissions."""
    busy_microseconds: int
    receiver_limited_microseconds: int

    def network_seconds(self, before: TcpStatistics) -> float:
        """Return the time since `before` for which data has waited for the network, not for the receiving process."""
        limited = self.receiver_limited_microseconds - before.receiver_limited_microseconds
        # The receiver's window is also full while its content is lost or still under way.
        excused = 0 if self.timeouts else max(0, limited - 2 * self.min_round_trip_microseconds)
        return (self.busy_microseconds - before.busy_microseconds - excused) / 1e6

    def has_heavy_loss(self, before: TcpStatistics) -> bool:
        """Return whether several packets since `before`, and at least one in twenty, were retransmissions."""
        return self.retransmissions - before.retransmissions >= max(2, (self.sent_packets - before.sent_packets) / 20)


def read_statistics(connection: socket.socket) -> TcpStatistics:
    """Return the statistics of one connection. Raises OSError."""
    return _parse(connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size))


def all_connections(host: str = "") -> dict[TcpConnection, TcpStatistics]:
    """Return the connections of all processes, or those with the remote IP address `host`. Raises OSError."""
    found = {}
    for family in (socket.AF_INET, socket.AF_INET6):
        for message in _dump(family, _host_filter(host) if host else b""):
            local, remote, cookie = _CONNECTION.unpack_from(message)
            name, is_loopback = _describe(remote[:4] if family == socket.AF_INET else remote)
            connection = TcpConnection(name, cookie, is_local=local == remote or is_loopback)
            position = _CONNECTION.size
            while position < len(message):
                size, kind = _ATTRIBUTE.unpack_from(message, position)
                if kind == _INET_DIAG_INFO:
                    found[connection] = _parse(message[position + _ATTRIBUTE.size : position + size])
                    break
                position += _aligned(size)
    return found


@lru_cache(maxsize=1024)
def _describe(packed: bytes) -> tuple[str, bool]:
    """Return the text of an IP address, and whether it is a loopback address."""
    address = ipaddress.ip_address(packed)
    address = getattr(address, "ipv4_mapped", None) or address
    return str(address), address.is_loopback


def _host_filter(host: str) -> bytes:
    """Return the attribute with which the kernel skips other hosts. It also matches an IPv4-mapped address."""
    address = ipaddress.ip_address(host)
    family, size = (
        socket.AF_INET if address.version == 4 else socket.AF_INET6,
        _HOST_CONDITION.size + len(address.packed),
    )
    # A jump to the end of the program accepts a connection, and one beyond the end rejects it.
    condition = _HOST_CONDITION.pack(_INET_DIAG_BC_D_COND, size, size + 4, family, address.max_prefixlen, -1)
    return _ATTRIBUTE.pack(_ATTRIBUTE.size + size, _INET_DIAG_REQ_BYTECODE) + condition + address.packed


def _dump(family: int, attributes: bytes) -> Iterator[bytes]:
    request = _REQUEST.pack(family, socket.IPPROTO_TCP, 1 << (_INET_DIAG_INFO - 1), 1 << _ESTABLISHED) + attributes
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, _NETLINK_SOCK_DIAG) as kernel:
        kernel.send(_HEADER.pack(_HEADER.size + len(request), _SOCK_DIAG_BY_FAMILY, _DUMP_REQUEST) + request)
        while True:
            data, position = kernel.recv(1 << 16), 0
            while position < len(data):
                size, kind, _ = _HEADER.unpack_from(data, position)
                body = data[position + _HEADER.size : position + size]
                if kind == _NLMSG_DONE and not any(body[:4]):
                    return
                if kind != _SOCK_DIAG_BY_FAMILY:
                    raise OSError(errno.EOPNOTSUPP, "the kernel does not list TCP connections")
                yield body
                position += _aligned(size)


def _aligned(size: int) -> int:
    return (size + 3) & ~3


def _parse(data: bytes) -> TcpStatistics:
    if len(data) < _TCP_INFO.size:
        raise OSError(errno.EOPNOTSUPP, "the kernel reports too few TCP statistics")
    return TcpStatistics(*_TCP_INFO.unpack_from(data))
