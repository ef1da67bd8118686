"""Identifies the constraint behind an IntegrityError, so that a race produces a domain error instead of a 500."""

from __future__ import annotations

from django.db import IntegrityError
from psycopg.errors import Error


def violated_constraint(error: IntegrityError) -> str | None:
    cause = error.__cause__
    return cause.diag.constraint_name if isinstance(cause, Error) else None
