"""The limits on the memory of one evaluation of a caveat. They can be imported without the optional interpreter."""

from __future__ import annotations

from typing import Final

MAX_VALUE_BYTES: Final = 1 << 20
"""The maximum size of the values that one evaluation is given."""
MAX_COMPUTED_BYTES: Final = 8 << 20
"""The maximum total size of the strings, lists and maps that one evaluation builds."""
ELEMENT_BYTES: Final = 32
"""The size with which an element of a list or map counts, in addition to its content."""
