"""Rejects unsupported IAM and STS parameters by name, because ignoring one would change the meaning of the request."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from dataplane.errors import InvalidArgument

_NO_DEVICES: Final = "there are no MFA devices here; leave it out."
_NO_CONTEXTS: Final = "there are no context providers here; leave it out."
_NO_SIGN_IN: Final = "roles cannot sign in to the console; leave it out, and use MaxSessionDuration for STS."
UNSUPPORTED: Final[Mapping[str, str]] = {
    "SerialNumber": _NO_DEVICES,
    "TokenCode": _NO_DEVICES,
    "ProvidedContexts": _NO_CONTEXTS,
    "ContextProvider": _NO_CONTEXTS,
    "IdentityCenterInstanceArn": "there is no Identity Center here; leave it out.",
    "MaxSigninSessionDuration": _NO_SIGN_IN,
    "ResetMaxSigninSessionDuration": _NO_SIGN_IN,
    "ProviderId": "only tokens of OpenID Connect are taken, which name their issuer themselves; leave it out.",
    "MinimumSessionTokenSize": "session tokens have the size that they need; leave it out.",
}


def reject_unsupported(parameters: Mapping[str, str]) -> None:
    """Raise `InvalidArgument` if the request uses an unsupported parameter."""
    for name, value in parameters.items():
        parameter = name.partition(".")[0]
        if parameter in UNSUPPORTED and value not in ("", "0", "false"):
            raise InvalidArgument(parameter[:1].lower() + parameter[1:], value[:64], UNSUPPORTED[parameter])
