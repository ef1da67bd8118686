"""Django's session engine for the console. It stores a hash of each session's cookie, and encrypts the data.

Nodes before 0.5 can read neither. Sessions are stored in their format while any of them remain, and
`hash_plain_sessions` converts the keys afterwards.
"""

from __future__ import annotations

import base64
import hashlib
from typing import Any, Final

from cryptography.fernet import Fernet, InvalidToken
from django.contrib.sessions.backends import db
from django.contrib.sessions.backends.base import CreateError, UpdateError
from django.contrib.sessions.models import Session
from django.db import IntegrityError, connection, transaction
from django.db.models import QuerySet
from django.utils import timezone
from django.utils.crypto import salted_hmac

from control.services.accounts.rest_tokens import has_nodes_before_0_5

_MARKER: Final = "#"
"""The prefix of hashed keys and encrypted data, which neither has in plain text."""
_KEY_CHARACTERS: Final = 40


class SessionStore(db.SessionStore):
    """A session store for synchronous views."""

    def load(self) -> dict[str, Any]:
        row = _rows(self.session_key).filter(expire_date__gt=timezone.now()).first()
        if row is None:
            self._session_key = None
            return {}
        return self.decode(row.session_data)

    def exists(self, session_key: str) -> bool:
        return _rows(session_key).exists()

    def save(self, must_create: bool = False) -> None:
        if self.session_key is None:
            self.create()
            return
        key, data = self.session_key, self.encode(self._get_session(no_load=must_create))  # type: ignore[attr-defined]
        if not has_nodes_before_0_5():
            key, data = _hashed(key), _MARKER + _cipher().encrypt(data.encode()).decode()
        values = {"session_data": data, "expire_date": self.get_expiry_date()}
        if must_create:
            try:
                with transaction.atomic():
                    Session.objects.create(session_key=key, **values)
            except IntegrityError as error:
                raise CreateError from error
        elif not _rows(self.session_key).update(**values):
            raise UpdateError

    def delete(self, session_key: str | None = None) -> None:
        _rows(session_key or self.session_key).delete()

    def decode(self, session_data: bytes | str) -> dict[str, Any]:
        if isinstance(session_data, str) and session_data.startswith(_MARKER):
            try:
                session_data = _cipher().decrypt(session_data.removeprefix(_MARKER)).decode()
            except InvalidToken:  # The secret key has changed, which ends all sessions.
                return {}
        return super().decode(session_data)


def hash_plain_sessions() -> bool:
    """Keep only the hashes of the plain session keys, and return whether there were any.

    TRUNCATE also removes dead rows and index entries. Raises `OperationalError` if the table is in use.
    """
    if not Session.objects.exclude(session_key__startswith=_MARKER).exists():
        return False
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("LOCK TABLE django_session NOWAIT")
        rows = list(Session.objects.filter(expire_date__gt=timezone.now()))
        for row in rows:
            if not row.session_key.startswith(_MARKER):
                row.session_key = _hashed(row.session_key)
        cursor.execute("TRUNCATE django_session")
        Session.objects.bulk_create(rows, batch_size=1000)
    return True


def _rows(cookie: str | None) -> QuerySet[Session]:
    """Select a cookie's session in either format. A stored hash is not accepted as a cookie."""
    if cookie is None or not cookie.isalnum():
        return Session.objects.none()
    return Session.objects.filter(session_key__in=(_hashed(cookie), cookie))


def _hashed(cookie: str) -> str:
    return (_MARKER + hashlib.sha256(cookie.encode()).hexdigest())[:_KEY_CHARACTERS]


def _cipher() -> Fernet:
    """Return the cipher for session data, which holds an invitation link during a sign-in at a provider."""
    return Fernet(base64.urlsafe_b64encode(salted_hmac("anvil/session-data", "", algorithm="sha256").digest()))
