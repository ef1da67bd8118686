"""Makes pytest explain the failed assertions of the shared tests."""

from __future__ import annotations

import pytest

pytest.register_assert_rewrite("tests.interop.other_stores.suite")
