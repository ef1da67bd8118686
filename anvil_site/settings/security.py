"""Settings for the secret key, the console's address, cookies and password validation."""

from __future__ import annotations

import hashlib
import os
import secrets

from anvil_site.configuration.option_sources import option_text


def _secret_key() -> str:
    """Return DJANGO_SECRET_KEY if it is set, or else a key derived from JWT_SECRET, which is the same on all nodes.

    If neither is set, as in checks and tests, return a random key.
    """
    given = option_text("DJANGO_SECRET_KEY", os.environ)
    if given:
        return given
    shared = option_text("JWT_SECRET", os.environ)
    if shared:
        return hashlib.blake2b(shared.encode(), person=b"anvil/sessions").hexdigest()
    return secrets.token_urlsafe(48)


def _list(variable: str) -> list[str]:
    return [entry.strip() for entry in option_text(variable, os.environ).split(",") if entry.strip()]


SECRET_KEY = _secret_key()

DEBUG = False

ALLOWED_HOSTS = _list("ADMIN_ALLOWED_HOSTS")
_CONSOLE_URLS = [url.rstrip("/").split("/") for url in _list("ADMIN_TRUSTED_ORIGINS")]
CSRF_TRUSTED_ORIGINS = ["/".join(parts[:3]) for parts in _CONSOLE_URLS]
# The path of the first URL, below which a proxy serves the console. See `anvil_site.web.console_proxy`.
FORCE_SCRIPT_NAME = "".join(f"/{part}" for parts in _CONSOLE_URLS[:1] for part in parts[3:] if part)
STATIC_URL = f"{FORCE_SCRIPT_NAME}/static/"
SESSION_COOKIE_PATH = CSRF_COOKIE_PATH = f"{FORCE_SCRIPT_NAME}/"

SECURE_CONTENT_TYPE_NOSNIFF = True
SECURE_REFERRER_POLICY = "same-origin"
X_FRAME_OPTIONS = "DENY"
SESSION_ENGINE = "control.services.accounts.console_sessions"
SESSION_COOKIE_HTTPONLY = True
SESSION_COOKIE_SAMESITE = "Lax"
SESSION_COOKIE_NAME = "anvil_session"
CSRF_COOKIE_NAME = "anvil_csrf"
# `anvil_site.web.console_tls` makes the cookies Secure where the browser came by https.

AUTHENTICATION_BACKENDS = [
    "django.contrib.auth.backends.ModelBackend",
    "control.sign_in.ldap_backend.LdapBackend",
    "control.sign_in.oidc.OidcBackend",
]

AUTH_PASSWORD_VALIDATORS = [
    {"NAME": "django.contrib.auth.password_validation.UserAttributeSimilarityValidator"},
    {"NAME": "django.contrib.auth.password_validation.MinimumLengthValidator", "OPTIONS": {"min_length": 10}},
    {"NAME": "django.contrib.auth.password_validation.CommonPasswordValidator"},
    {"NAME": "django.contrib.auth.password_validation.NumericPasswordValidator"},
]
