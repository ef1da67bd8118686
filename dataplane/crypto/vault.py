"""A blocking, thread-safe client for the transit engine of Vault or OpenBao, which wraps and unwraps keys.

It uses hvac's adapter instead of `hvac.Client`, which would take a token and certificates from the environment and from
the home directory of whoever runs the process.
"""

from __future__ import annotations

import base64
import hashlib
import json
import math
import re
import sys
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from anvil.s3.proxies import proxy_url_for
from anvil.s3.text_files import unicode_encoding
from dataplane.crypto.vault_rejections import REJECTION_FILE, Rejection, RejectionRecord
from dataplane.errors import InvalidArgument, VaultUnavailable
from dataplane.runtime.extras import install_advice

KEY_NAME: Final = re.compile(r"\w([\w.-]{0,126}\w)?", re.ASCII)
KEY_NAME_RULE: Final = "use at most 128 letters, digits and '_', with '.' and '-' only between them"
CIPHERTEXT: Final = re.compile(r"vault:v([0-9]{1,9}):[A-Za-z0-9+/]+={0,2}")
MISSING_CLIENT: Final = "The client for Vault is not installed: " + install_advice(
    "vault", f"run {sys.executable} -m pip install hvac"
)

_AEAD_TYPES: Final = ("aes256-gcm96", "aes128-gcm96", "chacha20-poly1305", "xchacha20-poly1305")
"""The key types that authenticate associated data."""
_TRANSIENT_STATUSES: Final = (HTTPStatus.PRECONDITION_FAILED, HTTPStatus.TOO_MANY_REQUESTS)
_SIGN_IN_PAUSE_SECONDS: Final = 60.0
"""The minimum time before a valid token is replaced or a refused sign-in is repeated."""
_WRONG_CREDENTIAL: Final = re.compile(r"invalid (role|secret)", re.IGNORECASE)
_WRONG_CREDENTIAL_PAUSE_SECONDS: Final = 3600.0
"""The pause after a failure that counts towards the lockout. With three nodes, Vault's counter resets in between."""
_MAX_CREDENTIAL_BYTES: Final = 64 << 10
_MAX_REASON_CHARACTERS: Final = 300


@dataclass(frozen=True, slots=True)
class VaultSettings:
    address: str
    auth_method: str
    """One of `token`, `approle` and `kubernetes`."""
    credential_file: Path
    """The file with the token, the secret ID or the service account token. It is read at every sign-in."""
    role: str = ""
    auth_mount: str = ""
    transit_mount: str = "transit"
    namespace: str = ""
    ca_file: str = ""
    timeout_seconds: float = 5.0
    cache_seconds: float = 60.0
    """How long a process may use a named key after Vault has unwrapped it."""


@dataclass(frozen=True, slots=True)
class _Response:
    status: int
    document: Mapping[str, Any] = field(repr=False)

    @property
    def data(self) -> Mapping[str, Any]:
        return self.document.get("data") or {}

    @property
    def reason(self) -> str:
        """Vault's error messages on one line."""
        errors = self.document.get("errors") or [item.get("error") for item in self.data.get("batch_results", ())]
        text = "; ".join(dict.fromkeys(str(error) for error in errors if error))
        return " ".join(text.split())[:_MAX_REASON_CHARACTERS] or f"status {self.status}"


class VaultTransit:
    """The transit engine of one Vault. It signs in on first use, and all methods can raise `VaultUnavailable`."""

    def __init__(self, settings: VaultSettings) -> None:
        self.settings = settings
        self._lock = threading.Lock()
        self._token = ""
        self._signed_in_at = -math.inf
        self._rejections = RejectionRecord()

    def share_rejections(self, directory: Path) -> None:
        """Avoid sending a secret ID that Vault has rejected in another process that uses the same directory."""
        self._rejections.path = directory / REJECTION_FILE

    def wrap(self, name: str, keys: Sequence[tuple[bytes, str]]) -> list[str]:
        """Encrypt (key, associated data) pairs with the transit key `name`, and return the ciphertexts.

        Raises `InvalidArgument` if the transit key does not exist or is unsuitable.
        """
        self._require_key(name)
        contexts = [context for _, context in keys]
        batch = [{"plaintext": _encode(key), "associated_data": _encode(context.encode())} for key, context in keys]
        ciphertexts = self._run_batch("encrypt", name, batch, "ciphertext")
        # The caller discards its plaintext, so a policy that allows only encryption must fail now.
        if self.unwrap(name, list(zip(ciphertexts, contexts, strict=True))) != [key for key, _ in keys]:
            raise self._error(f"did not return what it had encrypted with the transit key {name!r}.")
        if bound := [text for text, context in zip(ciphertexts, contexts, strict=True) if context]:
            self._require_binding(name, bound[0])
        return ciphertexts

    def unwrap(self, name: str, wrapped: Sequence[tuple[str, str]]) -> list[bytes]:
        """Decrypt (ciphertext, associated data) pairs with the transit key `name`, in one request."""
        batch = [{"ciphertext": text, "associated_data": _encode(context.encode())} for text, context in wrapped]
        return [base64.b64decode(text) for text in self._run_batch("decrypt", name, batch, "plaintext")]

    def _require_binding(self, name: str, ciphertext: str) -> None:
        """Check that the ciphertext cannot be decrypted without its associated data.

        Vault before 1.13 ignores that parameter, and its ciphertexts would stop working when it is upgraded.
        """
        response = self._call("post", f"{self.settings.transit_mount}/decrypt/{name}", {"ciphertext": ciphertext})
        if response.status == HTTPStatus.OK:
            raise self._error(
                "ignores associated data, which named keys need. Upgrade it to 1.13 or later, after moving existing "
                "named keys out of it with `anvil admin encryption-keys rewrap --without-vault`."
            )

    def _require_key(self, name: str) -> None:
        """Check that the key exists, because Vault creates an unknown key when it is asked to encrypt with it."""
        if not KEY_NAME.fullmatch(name):
            raise InvalidArgument("Vault key", name, f"{KEY_NAME_RULE}.")
        path = f"{self.settings.transit_mount}/keys/{name}"
        response = self._call("get", path)
        if response.status == HTTPStatus.NOT_FOUND:
            advice = f"Check the name and VAULT_TRANSIT_MOUNT, or create the key: vault write -f {path}"
            raise InvalidArgument("Vault key", name, f"Vault has no {path}. {advice}")
        if response.status != HTTPStatus.OK:
            raise self._error(f"refused to read {path}: {response.reason}.")
        if response.data.get("type") not in _AEAD_TYPES or response.data.get("derived"):
            found = (
                "uses key derivation" if response.data.get("derived") else f"has the type {response.data.get('type')}"
            )
            raise InvalidArgument("Vault key", name, f"it {found}. Use an aes256-gcm96 key without derivation.")

    def _run_batch(self, operation: str, name: str, batch: Sequence[Mapping[str, str]], result: str) -> list[str]:
        path = f"{self.settings.transit_mount}/{operation}/{name}"
        response = self._call("post", path, {"batch_input": batch})
        values = [item.get(result) for item in response.data.get("batch_results", ())]
        if response.status != HTTPStatus.OK or len(values) != len(batch) or not all(values):
            raise self._error(
                f"refused {path}: {response.reason}. Check that this is the right Vault and transit key, and the "
                "key's min_decryption_version."
            )
        return values

    def _call(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> _Response:
        """Send an authenticated request, and sign in again once if Vault rejects the token."""
        token = self._token or self._replace_token("")
        response = self._send(method, path, body, token)
        if response.status == HTTPStatus.FORBIDDEN and not self._is_new_and_valid(token):
            response = self._send(method, path, body, self._replace_token(token))
        if response.status == HTTPStatus.FORBIDDEN:
            raise self._error(
                f"denied access to {path}: {response.reason}. Check the key's name, that the credential in "
                f"{self.settings.credential_file} is valid, and that its policy allows this path."
            )
        return response

    def _is_new_and_valid(self, token: str) -> bool:
        """Return whether signing in again is pointless. Otherwise each request that a policy denies creates a token."""
        is_new = time.monotonic() - self._signed_in_at < _SIGN_IN_PAUSE_SECONDS
        return is_new and self._send("get", "auth/token/lookup-self", None, token).status == HTTPStatus.OK

    def _replace_token(self, outdated: str) -> str:
        if not self._lock.acquire(timeout=self.settings.timeout_seconds):
            raise self._error("has not answered a sign-in yet.", is_transient=True)
        try:
            if self._token == outdated:
                credential = _read_credential(self.settings.credential_file)
                self._token = credential if self.settings.auth_method == "token" else self._sign_in(credential)
            return self._token
        finally:
            self._lock.release()

    def _sign_in(self, credential: str) -> str:
        settings, now = self.settings, time.monotonic()
        path = f"auth/{settings.auth_mount or settings.auth_method}/login"
        if settings.auth_method == "kubernetes":
            response = self._send("post", path, {"role": settings.role, "jwt": credential})
        else:
            response = self._send_secret_id(path, credential)
        if not (token := (response.document.get("auth") or {}).get("client_token")):
            raise self._sign_in_error(path, response.reason)
        self._signed_in_at = now
        return str(token)

    def _send_secret_id(self, path: str, secret_id: str) -> _Response:
        """Sign in with AppRole, unless Vault has recently rejected this version of the credential file."""
        settings, modified_ns = self.settings, 0
        with suppress(OSError):
            modified_ns = settings.credential_file.stat().st_mtime_ns
        digest = hashlib.sha256(f"{settings.role} {secret_id} {modified_ns}".encode()).hexdigest()
        with self._rejections.locked(settings.timeout_seconds):
            last, now = self._rejections.last, time.monotonic()
            if last is None or last.digest != digest or now >= last.retry_at:
                response = self._send("post", path, {"role_id": settings.role, "secret_id": secret_id})
                if response.status == HTTPStatus.OK:
                    return response
                is_wrong = bool(_WRONG_CREDENTIAL.search(response.reason))
                pause_seconds = _WRONG_CREDENTIAL_PAUSE_SECONDS if is_wrong else _SIGN_IN_PAUSE_SECONDS
                last = self._rejections.last = Rejection(digest, now + pause_seconds, response.reason, is_wrong)
        if last.is_wrong_credential:
            # A starting node must wait instead of exiting, because each restart would count towards the lockout.
            advice = "A node tries again when that file is modified, or after an hour."
        else:
            advice = "If they are correct, see whether the role is locked out: vault read sys/locked-users"
        raise self._sign_in_error(path, last.reason, advice, is_transient=last.is_wrong_credential)

    def _sign_in_error(
        self, path: str, reason: str, advice: str = "", *, is_transient: bool = False
    ) -> VaultUnavailable:
        check = f"Check the role, VAULT_AUTH_MOUNT and the credential in {self.settings.credential_file}."
        return self._error(
            f"refused the sign-in at {path}: {reason}. {check} {advice}".rstrip(), is_transient=is_transient
        )

    def _send(self, method: str, path: str, body: Mapping[str, Any] | None, token: str = "") -> _Response:
        """Send one request. Return Vault's answer, unless it means that Vault cannot serve requests now."""
        status, content = self._exchange(method, path, body, token)
        try:
            document = json.loads(content)
        except ValueError:
            document = None
        response = _Response(status, document if isinstance(document, dict) else {})
        if status == HTTPStatus.SERVICE_UNAVAILABLE and "sealed" in response.reason:
            raise self._error("is sealed. Unseal it.", is_transient=True)
        if status >= HTTPStatus.INTERNAL_SERVER_ERROR or status in _TRANSIENT_STATUSES:
            raise self._error(f"cannot serve {path}: {response.reason}.", is_transient=True)
        if HTTPStatus.MULTIPLE_CHOICES <= status < HTTPStatus.BAD_REQUEST:
            advice = "If that lasts, set VAULT_ADDR to the active server."
            raise self._error(f"answered with a redirect, which is not followed. {advice}", is_transient=True)
        if not isinstance(document, dict):
            raise self._error(f"answered with status {status} and no JSON. Check the scheme and port in VAULT_ADDR.")
        return response

    def _exchange(self, method: str, path: str, body: Mapping[str, Any] | None, token: str) -> tuple[int, bytes]:
        """Return the status and body of a response. Requests are rare, so each has its own connection."""
        import ssl  # noqa: PLC0415 - every command imports this module

        try:
            from hvac.adapters import RawAdapter  # noqa: PLC0415 - an optional dependency
        except ImportError:
            raise VaultUnavailable(MISSING_CLIENT) from None
        settings = self.settings
        if settings.ca_file and not Path(settings.ca_file).exists():
            raise VaultUnavailable(f"VAULT_CACERT: the file {settings.ca_file} does not exist.")
        adapter = RawAdapter(
            settings.address,
            token=token,
            verify=settings.ca_file or ssl.get_default_verify_paths().cafile or True,
            timeout=settings.timeout_seconds,
            proxies=_proxies(settings.address),
            allow_redirects=False,
            namespace=settings.namespace,
            ignore_exceptions=True,
        )
        adapter.session.trust_env = False
        try:
            response = adapter.request(method, f"/v1/{path}", json=body)
        except OSError as error:  # The exceptions of requests derive from OSError.
            cause = _root_cause(error)
            if isinstance(cause, ssl.SSLError) and not isinstance(cause, ssl.SSLEOFError | ssl.SSLZeroReturnError):
                raise self._error(f"cannot be reached over TLS: {cause}. Check VAULT_CACERT and VAULT_ADDR.") from None
            raise self._error(f"is unreachable: {cause}.", is_transient=True) from None
        finally:
            adapter.close()
        return response.status_code, response.content

    def _error(self, predicate: str, *, is_transient: bool = False) -> VaultUnavailable:
        return VaultUnavailable(f"Vault at {self.settings.address} {predicate}", is_transient=is_transient)


def require_vault(vault: VaultTransit | None) -> VaultTransit:
    if vault is None:
        raise VaultUnavailable(
            "This key needs Vault, which is not configured. Set ANVIL_VAULT_AUTH and VAULT_ADDR for all nodes and "
            "commands (docs/security/keys.md)."
        )
    return vault


def transit_version(ciphertext: str) -> int:
    """Return the version of the transit key that produced a ciphertext, or 0 if the text is malformed."""
    match = CIPHERTEXT.fullmatch(ciphertext)
    return int(match[1]) if match else 0


def _read_credential(path: Path) -> str:
    """Read a one-line secret. A missing or empty file is a transient fault, because an agent may yet write it."""
    try:
        with path.open("rb") as file:
            content = file.read(_MAX_CREDENTIAL_BYTES)
    except OSError as error:
        message = f"The credential for Vault in {path} cannot be read: {error.strerror}."
        raise VaultUnavailable(message, is_transient=isinstance(error, FileNotFoundError)) from None
    text = content.decode(unicode_encoding(content), "replace").strip()
    if not re.fullmatch(r"[!-~]+", text):
        message = f"The file {path} must hold the credential for Vault, on one line, and nothing else."
        raise VaultUnavailable(message, is_transient=not text)
    return text


def _proxies(address: str) -> dict[str, str]:
    from dataplane.net.outbound import select_proxy  # noqa: PLC0415 - every command imports this module

    try:
        return {"https": proxy} if select_proxy(urlsplit(address)) and (proxy := proxy_url_for(address)) else {}
    except ValueError as error:
        raise VaultUnavailable(f"Vault cannot be reached: {error}.") from None


def _root_cause(error: BaseException) -> BaseException:
    """Return the socket or TLS error that requests and urllib3 have wrapped."""
    while type(error).__module__.startswith(("requests", "urllib3")) and (
        cause := error.__cause__ or error.__context__
    ):
        error = cause
    return error


def _encode(value: bytes) -> str:
    return base64.b64encode(value).decode()
