"""Django system checks (`anvil.E001` and up) that detect unsafe configuration and incorrect database routing.

`manage.py check` reports the errors, and `anvil_serve` refuses to start if there are any. The checks read options,
settings and models, and open no connections.
"""

from __future__ import annotations

import contextlib
import importlib.util
import os
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from django.apps import AppConfig, apps
from django.conf import settings
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db.models import ForeignKey, ManyToManyField, Model

from anvil_durability.databases.database_urls import ENGINE
from anvil_durability.databases.db_router import ALIAS_BY_APP_LABEL, alias_of
from anvil_durability.drive_calls import TIMEOUT_SECONDS, call_on_drives
from anvil_durability.storage_layout import StorageError
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import Options
from anvil_site.container_image import volume_advice
from dataplane.runtime.extras import install_advice

TAG = "anvil"
_POSTGRESQL = (ENGINE, "django.db.backends.postgresql")
_MIN_DISTINCT_CHARACTERS = 8
_KNOWN_SECRETS = ("changeme", "change-me", "change_me", "password", "secret-key", "your-secret", "insecure", "example")


def register() -> None:
    extras = (check_redis, check_model)
    for check in (check_options, check_storage_paths, check_routing, check_relations, check_engines, *extras):
        checks.register(check, TAG)


def check_options(**_: Any) -> list[checks.CheckMessage]:
    """Report E006 for each invalid option and E001 for each weak secret."""
    try:
        options = load_options(os.environ)
    except InvalidOptions as error:
        return [checks.Error(problem, id="anvil.E006") for problem in error.problems]
    return [
        checks.Error(
            f"{variable} is a weak secret.",
            hint="Generate one with: openssl rand -hex 32",
            id="anvil.E001",
        )
        for variable in weak_secrets(options)
    ]


def weak_secrets(options: Options) -> list[str]:
    """Return the variables whose secret has too few distinct characters or contains a well-known example value."""
    server_key = options.secret_encryption_key
    secrets = {
        "JWT_SECRET": options.jwt_secret,
        "CLUSTER_SECRET": options.cluster_secret,
        "CLUSTER_SECRET_PREVIOUS": options.cluster_secret_previous,
        "DJANGO_SECRET_KEY": options.django_secret_key,
        "ANVIL_SECRET_ENCRYPTION_KEY": server_key if isinstance(server_key, bytes) else None,
    }
    return [variable for variable, secret in secrets.items() if secret is not None and _is_weak(secret)]


def _is_weak(secret: str | bytes) -> bool:
    if len(set(secret)) < _MIN_DISTINCT_CHARACTERS:
        return True
    return isinstance(secret, str) and any(sample in secret.lower() for sample in _KNOWN_SECRETS)


def check_storage_paths(**_: Any) -> list[checks.CheckMessage]:
    """Report E002 for each storage path that exists but is unusable.

    A missing path is created at the first start. A failed store is not an error if the node has other stores, because
    the node starts without it.
    """
    try:
        paths = load_options(os.environ).storage_paths
    except InvalidOptions:
        return []
    reasons = {
        path: found
        for path, found in call_on_drives(paths, storage_path_problem).items()
        if found and isinstance(found, str)
    }
    if reasons and len(reasons) < len(paths):
        from anvil_durability.node_state.survey import survey_storage  # noqa: PLC0415 - needed in this case only

        with contextlib.suppress(StorageError):
            record = survey_storage(paths, TIMEOUT_SECONDS).record
            known = record.stores.values() if record is not None else ()
            reasons = {path: reason for path, reason in reasons.items() if str(path) not in known}
    return [
        checks.Error(
            f"The storage path {path} {reason}.",
            hint=f"Make it readable and writable for the account that runs Anvil.{volume_advice()}",
            id="anvil.E002",
        )
        for path, reason in reasons.items()
    ]


def storage_path_problem(path: Path) -> str:
    """Return the reason why a storage path is unusable, or "" if it is usable or does not exist yet."""
    try:
        if not path.exists():
            return ""
        if not path.is_dir():
            return "is not a directory"
    except OSError as error:
        return f"is not accessible: {error.strerror}"
    return "" if os.access(path, os.R_OK | os.W_OK | os.X_OK) else "is not readable and writable for this account"


def check_routing(app_configs: Sequence[AppConfig] | None = None, **_: Any) -> list[checks.CheckMessage]:
    """Report E003 for each app that has models but is not assigned to a configured database."""
    problems: list[checks.CheckMessage] = []
    for config in app_configs or apps.get_app_configs():
        if not any(True for _ in config.get_models()):
            continue
        try:
            alias = alias_of(config.label)
        except ImproperlyConfigured as error:
            problems.append(checks.Error(str(error), id="anvil.E003"))
            continue
        if alias not in settings.DATABASES:
            problems.append(
                checks.Error(f"The app {config.label!r} lives in an unknown database {alias!r}.", id="anvil.E003")
            )
    return problems


def check_relations(app_configs: Sequence[AppConfig] | None = None, **_: Any) -> list[checks.CheckMessage]:
    """Report E004 for each foreign key or many-to-many relation that crosses databases."""
    models = (model for config in app_configs or apps.get_app_configs() for model in config.get_models())
    return [
        checks.Error(
            f"{model._meta.label}.{name} refers to {target}, which lives in the other database.",
            hint="Store the id as a plain column; no constraint can cross databases.",
            obj=model,
            id="anvil.E004",
        )
        for model, name, target in cross_database_relations(models)
    ]


def cross_database_relations(models: Iterable[type[Model]]) -> list[tuple[type[Model], str, str]]:
    crossing = []
    for model in models:
        for field in (*model._meta.local_fields, *model._meta.local_many_to_many):
            target = field.related_model if isinstance(field, ForeignKey | ManyToManyField) else None
            if not isinstance(target, type):
                continue
            aliases = {ALIAS_BY_APP_LABEL.get(each._meta.app_label) for each in (model, target)}
            if len(aliases) > 1:
                crossing.append((model, field.name, target._meta.label))
    return crossing


def check_engines(**_: Any) -> list[checks.CheckMessage]:
    """Report E005 for a database other than PostgreSQL, which leases, task queues and hot-path SQL require."""
    return [
        checks.Error(
            f"The database {alias!r} runs on {database['ENGINE']!r}; Anvil runs on PostgreSQL only.", id="anvil.E005"
        )
        for alias, database in settings.DATABASES.items()
        if database["ENGINE"] not in _POSTGRESQL
    ]


def check_redis(**_: Any) -> list[checks.CheckMessage]:
    """Report E007 if the cache backend is Redis and the optional Redis client is not installed."""
    backend = settings.CACHES["default"]["BACKEND"]
    if not backend.endswith(".RedisCache") or importlib.util.find_spec("redis") is not None:
        return []
    advice = install_advice("redis", f"run {sys.executable} -m pip install redis")
    return [checks.Error(f"CACHE_BACKEND is redis, and its client is not installed: {advice}", id="anvil.E007")]


def check_model(**_: Any) -> list[checks.CheckMessage]:
    """Report E008 if the model in EMBEDDINGS_FOLDER lacks a file or the extra that runs it is not installed."""
    try:
        folder = load_options(os.environ).embeddings_folder
    except InvalidOptions:
        return []
    if folder is None:
        return []
    from dataplane.search.local_embeddings import missing_requirement  # noqa: PLC0415  most commands do without it

    missing = missing_requirement(folder)
    return [] if missing is None else [checks.Error(f"EMBEDDINGS_FOLDER: {missing}.", id="anvil.E008")]
