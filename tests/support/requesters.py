"""Runs coroutines on behalf of a tenant's app."""

from __future__ import annotations

import asyncio
import contextvars
from collections.abc import Coroutine
from typing import Any

from dataplane.runtime.fairness.requester import Requester, current_requester


def start_as[Result](name: str, work: Coroutine[Any, Any, Result], *, is_costly: bool = False) -> asyncio.Task[Result]:
    """Start a task for `name`, which is "tenant" or "tenant/app"."""
    tenant, _, app = name.partition("/")
    context = contextvars.copy_context()
    context.run(current_requester.set, Requester((tenant, app, None), is_costly))
    return asyncio.create_task(work, context=context)
