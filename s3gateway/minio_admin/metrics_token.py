"""Verifies the bearer token of `mc admin prometheus generate`: a JWT that is signed with the secret of its subject."""

from __future__ import annotations

import warnings

import jwt

from dataplane.contracts.principals import Credential
from dataplane.ports import Directory
from s3gateway.http.errors import S3Error


async def token_credential(directory: Directory, authorization: bytes) -> Credential:
    """Return the credential that signed the token in an Authorization header. Raises `S3Error`."""
    token = authorization.removeprefix(b"Bearer ")
    denied = S3Error("AccessDenied", "Send a valid bearer token from `mc admin prometheus generate`.")
    try:
        key = jwt.decode(token, options={"verify_signature": False}).get("sub")
        credential = await directory.credential(key) if isinstance(key, str) and key.isprintable() else None
        if credential is None:
            raise denied
        with warnings.catch_warnings(action="ignore"):  # Secret keys are shorter than the library recommends for HS512.
            secret = jwt.Key.from_secret(credential.secret_key, "HS512")
            jwt.decode(token, secret, issuer="prometheus", options={"require": ["exp"]})
    except jwt.PyJWTError, RecursionError:
        raise denied from None
    return credential
