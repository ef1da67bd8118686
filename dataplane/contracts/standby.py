"""The roles that two regions have for a bucket with a standby, its errors, and the names of what they exchange."""

from __future__ import annotations

import enum
from typing import Final, NamedTuple

from dataplane.errors import Conflict, Unavailable

FOLLOWED_DETAIL: Final = "followed"
"""The field of a journal row's details that marks a change from the other region, which has sent its notifications."""


class HasStandby(Conflict):
    def __init__(self, consequence: str) -> None:
        super().__init__(
            f"The bucket has a standby in another region, so {consequence}. An operator can remove that with "
            "`anvil admin standbys remove`, which takes a while."
        )


class BucketSwitching(Unavailable):
    """The bucket's writes are held for a switch to its standby, or that region serves it already."""

    def __init__(self) -> None:
        super().__init__("The bucket is changing its region. Please try again.")


class Role(enum.StrEnum):
    """A region's part in a pair. The values are stored. Clients can write only where the role is SERVING."""

    SERVING = "serving"
    YIELDED = "yielded"
    """The standby has everything, and the global database is about to name it as the bucket's region."""
    FOLLOWING = "following"
    RETURNING = "returning"
    """This standby has changes that the serving region lacks. It follows once that region has merged them."""
    DROPPING = "dropping"
    DROPPED = "dropped"


class ItemKind(enum.StrEnum):
    """A kind of row that follows. The values are stored, and those of plain rows are the names of their tables."""

    VERSION = "version"
    UPLOAD = "upload"
    PART = "part"
    LEASE = "user_lease"
    PUT_TOKEN = "put_token"  # noqa: S105 - the name of a table
    RENAME_TOKEN = "rename_token"  # noqa: S105 - the name of a table
    SETTINGS = "settings"
    """Versioning, Object Lock and the text index. Every round carries them, so the item only causes a round."""
    SCAN = "scan"
    """The position of a scan that queues all other items. It is never sent."""


class ItemName(NamedTuple):
    """Identifies an item in its bucket: a key and a version ID or upload ID, an upload ID and a number, or a name."""

    kind: str
    key: str = ""
    name: str = ""


FIRST_ITEM: Final = ItemName(ItemKind.VERSION)
"""The position before all items."""
