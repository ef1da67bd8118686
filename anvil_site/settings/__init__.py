"""The Django settings, with one module per topic.

Deployments differ only in environment variables, and the package can be imported without any. The defaults serve
`manage.py check`, mypy and the tests. `anvil_serve` and `manage.py` put the node's real values into the environment
before Django is set up (see `configuration/options.py` and `anvil_site/node/database_access.py`).
"""

from __future__ import annotations

from anvil_site.settings.admin_site import *  # noqa: F403
from anvil_site.settings.base import *  # noqa: F403
from anvil_site.settings.caches import *  # noqa: F403
from anvil_site.settings.databases import *  # noqa: F403
from anvil_site.settings.logging import *  # noqa: F403
from anvil_site.settings.rest import *  # noqa: F403
from anvil_site.settings.security import *  # noqa: F403
