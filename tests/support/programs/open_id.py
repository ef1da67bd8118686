"""An OpenID Connect provider on 127.0.0.1: its description, its keys, and tokens that it signs."""

from __future__ import annotations

import json
import ssl
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from jwt.algorithms import RSAAlgorithm

KEY_ID = "first"


class OpenIdIssuer:
    """`with OpenIdIssuer() as issuer:` serves at `issuer.url` until the block ends."""

    def __init__(self, port: int = 0, path: str = "/realms/a", *, tls: ssl.SSLContext | None = None) -> None:
        self._path = path
        self._key = rsa.generate_private_key(public_exponent=65537, key_size=2048)
        self.asked = 0
        """How often anything was fetched."""
        self.metadata: dict[str, Any] = {}
        """Fields that replace those of the discovery document."""
        self.documents: dict[str, Any] = {}
        """Responses by path below the issuer's URL, such as `/token` and `/userinfo`."""
        self.error_status = 400
        self._server = ThreadingHTTPServer(("127.0.0.1", port), self._handler())
        if tls is not None:
            self._server.socket = tls.wrap_socket(self._server.socket, server_side=True)
        self.url = f"{'http' if tls is None else 'https'}://localhost:{self._server.server_port}{path}"
        self._thread = threading.Thread(target=self._server.serve_forever, daemon=True)

    def __enter__(self) -> OpenIdIssuer:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()

    def token(
        self, *, lifetime_seconds: int = 12 * 3600, key: Any = None, key_id: str | None = KEY_ID, **claims: Any
    ) -> str:
        """`key`: signs it instead of the issuer's own."""
        said = {"iss": self.url, "iat": int(time.time()), "exp": int(time.time()) + lifetime_seconds, **claims}
        headers = {} if key_id is None else {"kid": key_id}
        return jwt.encode(said, jwt.Key.load(key or self._key, "RS256"), headers=headers)

    def _handler(self) -> type[BaseHTTPRequestHandler]:
        issuer = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                issuer.asked += 1
                public: Any = RSAAlgorithm.to_jwk(issuer._key.public_key(), as_dict=True)
                documents: dict[str, Any] = {
                    f"{issuer._path}/.well-known/openid-configuration": {
                        "issuer": issuer.url,
                        "jwks_uri": f"{issuer.url}/certs",
                        **{
                            f"{name}_endpoint": f"{issuer.url}/{name}"
                            for name in ("authorization", "token", "userinfo")
                        },
                        **issuer.metadata,
                    },
                    f"{issuer._path}/certs": {
                        "keys": [
                            {**public, "kid": "to-encrypt-with", "use": "enc", "key_ops": ["encrypt"]},
                            {**public, "kid": KEY_ID, "use": "sig", "alg": "RS256"},
                        ]
                    },
                }
                documents |= {issuer._path + path: document for path, document in issuer.documents.items()}
                document = documents.get(self.path)
                is_error = isinstance(document, dict) and "error" in document
                self.send_response(404 if document is None else issuer.error_status if is_error else 200)
                self.end_headers()
                self.wfile.write(json.dumps(document or {}).encode())

            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                self.do_GET()

            def log_message(self, *_: object) -> None:
                pass

        return Handler
