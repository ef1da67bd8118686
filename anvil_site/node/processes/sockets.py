"""The node's listening sockets: bound once by the supervisor, inherited by every worker."""

from __future__ import annotations

import contextlib
import errno
import socket
from dataclasses import dataclass

from anvil_site.configuration.option_kinds import ListenAddress
from anvil_site.tls.reloading import SharedCertificate

BACKLOG = 2048
"""The maximum number of connections that the kernel queues while all workers are busy."""
CONSOLE_PORT = 50052
"""The default console port of the first node on a machine."""
_CONSOLE_PORT_COUNT = 20
"""The number of consecutive ports to try for the console, so that several nodes can share a machine."""
_OUTGOING_PORTS = range(32768, 61000)
"""The ports that Linux gives to outgoing connections by default. They include the default ports of a node."""


class BindFailed(Exception):
    """A socket cannot be bound. The message gives the option, the address and the reason."""


@dataclass(frozen=True, slots=True)
class BoundSocket:
    """A bound socket and its actual address."""

    socket: socket.socket
    address: ListenAddress

    def url(self, certificate: SharedCertificate | None = None) -> str:
        """Return the URL at which a client on this machine reaches the socket."""
        if certificate is not None:
            return certificate.load().url(self.address.host, self.address.port)
        host = {"0.0.0.0": "127.0.0.1", "::": "[::1]"}.get(self.address.host)  # noqa: S104
        return f"http://{host}:{self.address.port}" if host else f"http://{self.address}"


def bind(address: ListenAddress, variable: str) -> BoundSocket:
    """Bind a socket without listening, so that clients are refused rather than queued until the workers serve."""
    try:
        family, kind, protocol, _, target = socket.getaddrinfo(
            address.host, address.port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )[0]
        bound = socket.socket(family, kind, protocol)
        try:
            bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            bound.bind(target)
            bound.set_inheritable(True)
        except BaseException:
            bound.close()
            raise
    except OSError as error:
        reason = error.strerror or str(error)
        advice = _remedy(error, address, variable) + _other_cause(error, address.port)
        raise BindFailed(f"Cannot bind {variable} {address}: {reason}. {advice}") from error
    return BoundSocket(bound, ListenAddress(address.host, bound.getsockname()[1]))


def bind_console(address: ListenAddress, *, is_default: bool) -> BoundSocket:
    """Bind the console's socket. If the address is the default and is unavailable, try the following ports."""
    try:
        return bind(address, "ADMIN_LISTEN_ADDR")
    except BindFailed:
        if is_default:
            for port in range(address.port + 1, address.port + _CONSOLE_PORT_COUNT):
                with contextlib.suppress(BindFailed):
                    return bind(ListenAddress(address.host, port), "ADMIN_LISTEN_ADDR")
        raise


def _other_cause(error: OSError, port: int) -> str:
    if error.errno != errno.EADDRINUSE or port not in _OUTGOING_PORTS:
        return ""
    return (
        " If no program listens there, an outgoing connection has taken the port: try again in a minute, and add "
        f"{port} to the sysctl net.ipv4.ip_local_reserved_ports."
    )


def _remedy(error: OSError, address: ListenAddress, variable: str) -> str:
    free = f"ame a free address of this machine in {variable}."
    if error.errno == errno.EADDRINUSE and address.port == CONSOLE_PORT:
        return (
            f"The first node of a machine has its console at 127.0.0.1:{CONSOLE_PORT}: give that node another one "
            f"(ADMIN_LISTEN_ADDR=127.0.0.1:{CONSOLE_PORT + _CONSOLE_PORT_COUNT}) and restart it, or n{free}"
        )
    return f"N{free}"
