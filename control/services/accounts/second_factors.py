"""Sets up, checks and removes the second factor of a local account: TOTP codes (RFC 6238) and recovery codes."""

from __future__ import annotations

import base64
import hashlib
import math
import re
import secrets
import textwrap
import unicodedata
from datetime import timedelta
from typing import Final

from django.apps import apps
from django.db import transaction
from django.utils import timezone
from django_otp.oath import TOTP

from control.models import AdminUser
from control.models.second_factor import FIELDS, PASSWORD_MARKER
from control.services import audit
from control.services.origin import AuditOrigin
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import AccessDenied, EncryptionKeyMissing, InvalidArgument, NoSuchResource, Unavailable

SECRET_BYTES: Final = 20
RECOVERY_CODES: Final = 10
_RECOVERY_BYTES: Final = 10
"""The entropy of a recovery code. With 80 bits, it needs neither a slow hash nor a delay between guesses."""
_FAILURES_BEFORE_DELAY: Final = 5
_DELAY_SECONDS: Final = (30, 60, 120, 300, 900, 3600)
_APP_CODE: Final = re.compile(r"[0-9]{6}")
_WRONG_CODE: Final = "The code is wrong or has already been used. Wait for the next one, and check your device's clock."


class CodesDelayed(Exception):
    """The app's codes are not checked at the moment, because too many were wrong."""

    def __init__(self, wait_seconds: int) -> None:
        super().__init__(wait_seconds)
        self.wait_seconds = wait_seconds


def enable(
    user: AdminUser, *, secret: bytes, code: str, password: str, key_ring: KeyRing, origin: AuditOrigin
) -> list[str]:
    """Turn on the second factor, end the user's sessions and REST token, and return the recovery codes.

    `code` proves that the user's app has the secret. The caller must have checked `password`.
    """
    step = _matching_step(secret, _normalized(code), after=0)
    if step is None:
        raise AccessDenied("The code does not match. Scan the QR code on this page, and check your device's clock.")
    with transaction.atomic():
        row = lock_unchanged(user)
        if row.issuer or row.has_second_factor:
            raise InvalidArgument("user", row.username, "only a local account without a second factor can set one up.")
        row.otp_key_id, row.otp_sealed_secret = key_ring.seal(secret, secret_context(row))
        row.otp_last_step = step
        codes = _replace_recovery_codes(row)
        # Sessions are bound to the hash. With a new salt, earlier ones stay invalid even after a reset.
        row.set_password(password)
        row.save(update_fields=["password", *FIELDS])
        audit.record(origin, "user.enable_otp", row.username, tenant=row.tenant_name)
        user.refresh_from_db(fields=["password", *FIELDS])
    return codes


def verify(user: AdminUser, code: str, *, key_ring: KeyRing, origin: AuditOrigin) -> None:
    """Use up a code from the app or a recovery code. Raises `AccessDenied`, `CodesDelayed` or `Unavailable`.

    Do not call this in a transaction that the error would roll back, because the failure would not be counted.
    """
    code = _normalized(code)
    with transaction.atomic():
        row = lock_unchanged(user)
        is_valid = _use_app_code(row, code, key_ring) if _APP_CODE.fullmatch(code) else _use_recovery(row, code, origin)
        if is_valid:
            row.otp_failures, row.otp_retry_at = 0, None
        row.save(update_fields=FIELDS)
        user.refresh_from_db(fields=FIELDS)
    if not is_valid:
        raise AccessDenied(_WRONG_CODE)


def renew_recovery_codes(user: AdminUser, *, origin: AuditOrigin) -> list[str]:
    """Return new recovery codes, which replace all earlier ones."""
    with transaction.atomic():
        row = lock_unchanged(user)
        codes = _replace_recovery_codes(row)
        row.save(update_fields=FIELDS)
        audit.record(origin, "user.renew_recovery_codes", row.username, tenant=row.tenant_name)
    return codes


def disable(user: AdminUser, *, origin: AuditOrigin) -> AdminUser:
    """Remove the second factor at the user's own request. Raises `AccessDenied` as `lock_unchanged` does."""
    with transaction.atomic():
        return reset(lock_unchanged(user), origin=origin)


def reset(user: AdminUser, *, origin: AuditOrigin) -> AdminUser:
    """Remove the second factor, if there is one, and with it the user's sessions and REST token."""
    with transaction.atomic():
        row = AdminUser.objects.select_for_update().filter(pk=user.pk).first()
        if row is None:
            raise NoSuchResource("user", user.username)
        if row.issuer:
            raise InvalidArgument(
                "user", row.username, f"it signs in with {row.issuer}, and has no second factor here."
            )
        if row.has_second_factor:
            row.otp_key_id, row.otp_sealed_secret, row.otp_recovery_hashes = "", None, None
            row.otp_last_step, row.otp_failures, row.otp_retry_at = 0, 0, None
            row.password = row.password.removeprefix(PASSWORD_MARKER)
            row.save(update_fields=["password", *FIELDS])
            apps.get_model("authtoken", "Token")._default_manager.filter(user=row).delete()
            audit.record(origin, "user.reset_otp", row.username, tenant=row.tenant_name)
    return row


def lock_unchanged(user: AdminUser) -> AdminUser:
    """Lock the user's row and return it.

    Raises `AccessDenied` if the account is inactive, or if its sessions were revoked since `user` was loaded. A change
    of the password or second factor revokes them too.
    """
    unchanged = AdminUser.objects.filter(pk=user.pk, is_active=True, password=user.password, generation=user.generation)
    row = unchanged.select_for_update().first()
    if row is None:
        raise AccessDenied("The account was changed in the meantime. Sign in again.")
    return row


def _use_app_code(row: AdminUser, code: str, key_ring: KeyRing) -> bool:
    now = timezone.now()
    if row.otp_retry_at is not None and row.otp_retry_at > now:
        raise CodesDelayed(math.ceil((row.otp_retry_at - now).total_seconds()))
    try:
        secret = key_ring.open(row.otp_key_id, bytes(row.otp_sealed_secret or b""), secret_context(row))
    except (EncryptionKeyMissing, DecryptionError) as error:
        raise Unavailable(
            f"The code cannot be checked, because the server key {row.otp_key_id!r} is missing or has changed. Use a "
            "recovery code, or ask an administrator to add the key to ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS."
        ) from error
    step = _matching_step(secret, code, after=row.otp_last_step)
    if step is None:
        row.otp_failures += 1
        if (excess := row.otp_failures - _FAILURES_BEFORE_DELAY) >= 0:
            row.otp_retry_at = now + timedelta(seconds=_DELAY_SECONDS[min(excess, len(_DELAY_SECONDS) - 1)])
        return False
    row.otp_last_step = step
    if row.otp_key_id != key_ring.current_id:
        row.otp_key_id, row.otp_sealed_secret = key_ring.seal(secret, secret_context(row))
    return True


def _use_recovery(row: AdminUser, code: str, origin: AuditOrigin) -> bool:
    hashes, given = row.otp_recovery_hashes or [], _recovery_hash(row, code)
    if given not in hashes:
        return False
    row.otp_recovery_hashes = [each for each in hashes if each != given]
    audit.record(
        origin, "user.use_recovery_code", row.username, tenant=row.tenant_name, after={"remaining": len(hashes) - 1}
    )
    return True


def _matching_step(secret: bytes, code: str, *, after: int) -> int | None:
    """Return the time step of the code if it is later than `after` and at most one step away from now."""
    totp = TOTP(secret)
    totp.time = timezone.now().timestamp()  # Otherwise the step could advance between `verify` and `t`.
    return int(totp.t()) if _APP_CODE.fullmatch(code) and totp.verify(int(code), tolerance=1, min_t=after + 1) else None


def _replace_recovery_codes(row: AdminUser) -> list[str]:
    codes = [base64.b32encode(secrets.token_bytes(_RECOVERY_BYTES)).decode().lower() for _ in range(RECOVERY_CODES)]
    row.otp_recovery_hashes = [_recovery_hash(row, code) for code in codes]
    return ["-".join(textwrap.wrap(code, 4)) for code in codes]


def _recovery_hash(row: AdminUser, code: str) -> str:
    code = code.translate(str.maketrans("01", "ol"))  # Base32 lacks these digits, so they are misread letters.
    return hashlib.sha256(f"{secret_context(row)}:{code}".encode(errors="replace")).hexdigest()


def _normalized(code: str) -> str:
    return re.sub(r"[\s-]", "", unicodedata.normalize("NFKC", code)).lower()


def secret_context(row: AdminUser) -> str:
    return f"second-factor:{row.pk}"
