"""Undoes two changes of the standard library, which would refuse valid certificates and hide failing drives.

Both also affect the libraries that Anvil uses, so each process makes the adjustment once, at its start.
"""

from __future__ import annotations

import errno
import functools
import stat
from collections.abc import Callable
from pathlib import Path

_ABSENT = (errno.ENOENT, errno.ENOTDIR, errno.EBADF, errno.ELOOP)


@functools.cache
def align_standard_library() -> None:
    """Call this before importing aiohttp, which creates its TLS contexts on import."""
    _keep_certificate_checks()
    keep_file_errors()


def _keep_certificate_checks() -> None:
    """Verify certificates with OpenSSL's default rules.

    Since Python 3.13, `ssl` and urllib3 add two flags. One rejects most private authorities, such as those that
    `openssl req -x509` creates without a key usage. The other accepts a chain that does not end in a trusted root.
    They add both at once, so code that asks for only one of them still gets it.
    """
    import ssl  # noqa: PLC0415 - a command that makes no TLS connection does without

    added, flags = ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN, vars(ssl.SSLContext)["verify_flags"]

    def set_flags(context: ssl.SSLContext, value: int) -> None:
        flags.fset(context, int(value) & ~int(added) if value & added == added else value)

    ssl.SSLContext.verify_flags = flags.setter(set_flags)


@functools.cache
def keep_file_errors() -> None:
    """Make `Path.exists` and its relatives raise OSError if they cannot tell.

    Since Python 3.14 they return False, so a failing drive or a missing permission would look like missing data.
    """
    Path.exists = _mode_test(lambda _: True)  # type: ignore[method-assign]
    Path.is_dir = _mode_test(stat.S_ISDIR)  # type: ignore[method-assign]
    Path.is_file = _mode_test(stat.S_ISREG)  # type: ignore[method-assign]
    Path.is_socket = _mode_test(stat.S_ISSOCK)  # type: ignore[method-assign]
    Path.is_symlink = _mode_test(stat.S_ISLNK, follows=False)  # type: ignore[method-assign]


def _mode_test(accepts: Callable[[int], bool], *, follows: bool = True) -> Callable[..., bool]:
    def test(path: Path, *, follow_symlinks: bool = follows) -> bool:
        try:
            return accepts(path.stat(follow_symlinks=follow_symlinks).st_mode)
        except OSError as error:
            if error.errno not in _ABSENT:
                raise
        except ValueError:  # The path has a character that no file name can have.
            pass
        return False

    return test
