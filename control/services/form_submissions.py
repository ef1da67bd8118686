"""Records which console forms have been submitted, and keeps each result for a short time.

A result can contain a new secret. Its key is derived from a receipt and a cookie, and the server stores neither.
"""

from __future__ import annotations

import base64
import time
import zlib
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Final, NamedTuple

from cryptography.fernet import Fernet
from django.conf import settings
from django.db import IntegrityError, transaction
from django.db.models import F
from django.db.models.functions import Now
from django.utils.crypto import salted_hmac

from control.models import FormSubmission

RESULT_LIFETIME: Final = timedelta(minutes=5)
MAX_WAIT: Final = timedelta(seconds=45)
"""How long after its start a submission is waited for. Proxies commonly give up after a minute."""
_POLL_SECONDS: Final = 0.05
_CALL_PREFIX: Final = "call:"


def is_first_call(call_id: str, remembered: timedelta) -> bool:
    """Record a call from another region, and return whether no region has had it within the time `remembered`."""
    rows = FormSubmission.objects
    rows.filter(digest__startswith=_CALL_PREFIX, updated_at__lt=Now() - remembered).delete()
    try:
        rows.create(digest=_CALL_PREFIX + call_id, is_finished=True)
    except IntegrityError:
        return False
    return True


class Outcome(NamedTuple):
    is_finished: bool
    age: timedelta
    """The time since the submission finished, or else since it began."""
    result: bytes | None


@dataclass(frozen=True)
class Submission:
    receipt: str
    cookie: str = field(repr=False)

    def begin(self) -> bool:
        """Record the submission, and return whether it is the first. Only the first may be processed."""
        rows = FormSubmission.objects
        rows.filter(sealed_result__isnull=False, updated_at__lt=Now() - RESULT_LIFETIME).update(sealed_result=None)
        # A form can be submitted only until its user signs in again.
        rows.filter(updated_at__lt=Now() - timedelta(seconds=settings.SESSION_COOKIE_AGE)).delete()
        try:
            with transaction.atomic():
                rows.create(digest=self._digest())
        except IntegrityError:
            return False
        return True

    def finish(self, result: bytes) -> None:
        sealed = self._cipher().encrypt(zlib.compress(result))
        FormSubmission.objects.filter(pk=self._digest()).update(
            is_finished=True, updated_at=Now(), sealed_result=sealed
        )

    def forget(self) -> None:
        FormSubmission.objects.filter(pk=self._digest()).delete()

    def outcome(self) -> Outcome | None:
        """Return what became of the submission, or None if it is unknown. Wait for one that is in progress."""
        rows = FormSubmission.objects.filter(pk=self._digest()).annotate(age=Now() - F("updated_at"))
        deadline = time.monotonic() + MAX_WAIT.total_seconds()
        while (row := rows.first()) is not None:
            if row.is_finished or row.age > MAX_WAIT or time.monotonic() > deadline:
                sealed = row.sealed_result if row.age < RESULT_LIFETIME else None
                result = zlib.decompress(self._cipher().decrypt(bytes(sealed))) if sealed else None
                return Outcome(row.is_finished, row.age, result)
            time.sleep(_POLL_SECONDS)
        return None

    def _digest(self) -> str:
        return self._derive("digest").hex()

    def _cipher(self) -> Fernet:
        return Fernet(base64.urlsafe_b64encode(self._derive("key")))

    def _derive(self, purpose: str) -> bytes:
        return salted_hmac(f"anvil/form-{purpose}", f"{self.cookie}:{self.receipt}", algorithm="sha256").digest()
