"""Prepares a child process between fork and exec, using Linux's prctl and capabilities.

The child drops root privileges and receives a signal when its parent dies.
"""

from __future__ import annotations

import ctypes
import os
import pwd
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

_PR_SET_PDEATHSIG = 1
_PR_SET_DUMPABLE = 4
_PR_SET_KEEPCAPS = 8
_PR_SET_SECUREBITS = 28
_PR_SET_CHILD_SUBREAPER = 36
_PR_GET_CHILD_SUBREAPER = 37
_PR_CAP_AMBIENT = 47
_PR_CAP_AMBIENT_RAISE = 2
_SECBIT_NO_SETUID_FIXUP = 1 << 2
_CAP_DAC_READ_SEARCH = 2
_LINUX_CAPABILITY_VERSION_3 = 0x20080522

# Load libc before any fork, because dlopen takes locks that a forked child must not wait for.
_libc = ctypes.CDLL(None, use_errno=True)


class _CapabilityHeader(ctypes.Structure):
    _fields_ = [("version", ctypes.c_uint32), ("pid", ctypes.c_int)]


class _CapabilityData(ctypes.Structure):
    _fields_ = [("effective", ctypes.c_uint32), ("permitted", ctypes.c_uint32), ("inheritable", ctypes.c_uint32)]


@dataclass(frozen=True, slots=True)
class UnixAccount:
    """The unprivileged account a child runs under when its parent is root."""

    name: str
    uid: int
    gid: int


def unprivileged_account() -> UnixAccount | None:
    """Return the account to run the database under, or None if this process is not root.

    The account is `anvil` if it exists, and otherwise `nobody`. Raise LookupError if neither exists.
    """
    if os.geteuid() != 0:
        return None
    for name in ("anvil", "nobody"):
        try:
            entry = pwd.getpwnam(name)
        except KeyError:
            continue
        if entry.pw_uid != 0:
            return UnixAccount(entry.pw_name, entry.pw_uid, entry.pw_gid)
    raise LookupError("this machine has neither an account 'anvil' nor 'nobody'")


def account_of(path: Path) -> UnixAccount | None:
    """Return the owner of `path` if this process is root and the owner is not: files there must stay the owner's."""
    status = path.stat()
    return (
        UnixAccount(str(status.st_uid), status.st_uid, status.st_gid) if os.geteuid() == 0 and status.st_uid else None
    )


def _searched_directories(path: Path) -> Iterator[Path]:
    """Yield the directories in which the kernel looks up a name to reach `path`, also those that links lead through."""
    yield from path.parents
    for each in (path, *path.parents):
        if each.is_symlink() and each.exists():
            yield from _searched_directories(each.parent / each.readlink())


def can_traverse(path: Path, account: UnixAccount) -> bool:
    """Return whether the mode bits allow `account` to traverse every directory on the way to `path`."""
    for parent in _searched_directories(path.absolute()):
        status = parent.stat()
        if status.st_uid == account.uid:
            allowed = status.st_mode & 0o100
        elif status.st_gid == account.gid:
            allowed = status.st_mode & 0o010
        else:
            allowed = status.st_mode & 0o001
        if not allowed:
            return False
    return True


def make_preexec_fn(
    death_signal: signal.Signals, account: UnixAccount | None = None, *, search_all_paths: bool = False
) -> Callable[[], None]:
    """Return a `preexec_fn` that switches to `account`, if given, and sets the parent-death signal.

    The kernel sends `death_signal` when the forking *thread* exits, so call Popen from a thread that outlives the
    child, such as the main thread. With `search_all_paths`, the child retains CAP_DAC_READ_SEARCH and can reach its
    files under private directories without any change of permissions.
    """
    parent_pid = os.getpid()

    def prepare() -> None:
        if account is not None:
            _drop_privileges(account, keep_search=search_all_paths)
        # Set the death signal after setuid, which clears it.
        die_with_parent(parent_pid, death_signal)

    return prepare


def die_with_parent(parent_pid: int, death_signal: signal.Signals) -> None:
    """Ask the kernel for `death_signal` when the parent exits. Exit now if it already has."""
    _check(_libc.prctl(_PR_SET_PDEATHSIG, int(death_signal), 0, 0, 0))
    if os.getppid() != parent_pid:
        os._exit(1)


def can_adopt_orphans() -> bool:
    """Return False under QEMU, which runs images of another architecture and lacks this call."""
    return bool(_libc.prctl(_PR_GET_CHILD_SUBREAPER, ctypes.byref(ctypes.c_int()), 0, 0, 0) == 0)


@contextmanager
def adopting_orphans() -> Iterator[None]:
    """Make this process the parent of any descendant whose own parent exits within the block."""
    previous = ctypes.c_int()
    _check(_libc.prctl(_PR_GET_CHILD_SUBREAPER, ctypes.byref(previous), 0, 0, 0))
    _check(_libc.prctl(_PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))
    try:
        yield
    finally:
        _check(_libc.prctl(_PR_SET_CHILD_SUBREAPER, previous.value, 0, 0, 0))


def python_environment() -> dict[str, str]:
    """Return the environment with this code on PYTHONPATH, so that children start from any working directory."""
    paths = [str(Path(__file__).resolve().parents[1]), os.environ.get("PYTHONPATH", "")]
    return {**os.environ, "PYTHONPATH": os.pathsep.join(path for path in paths if path)}


def switch_account(account: UnixAccount) -> None:
    """Permanently switch this process from root to `account`. Raise OSError."""
    _drop_privileges(account, keep_search=False)
    _check(_libc.prctl(_PR_SET_DUMPABLE, 1, 0, 0, 0))  # Otherwise, its files in /proc would still belong to root.


def _drop_privileges(account: UnixAccount, *, keep_search: bool) -> None:
    if keep_search:
        _check(_libc.prctl(_PR_SET_KEEPCAPS, 1, 0, 0, 0))
        # Without this, access(2) ignores the capability and initdb cannot find `postgres` in a checkout under /root.
        # The result is ignored, because everything else works without CAP_SETPCAP.
        _libc.prctl(_PR_SET_SECUREBITS, _SECBIT_NO_SETUID_FIXUP, 0, 0, 0)
    os.setgroups([])
    os.setgid(account.gid)
    os.setuid(account.uid)
    if keep_search:
        mask = 1 << _CAP_DAC_READ_SEARCH
        header = _CapabilityHeader(_LINUX_CAPABILITY_VERSION_3, 0)
        data = (_CapabilityData * 2)(_CapabilityData(mask, mask, mask), _CapabilityData(0, 0, 0))
        _check(_libc.capset(ctypes.byref(header), data))
        _check(_libc.prctl(_PR_CAP_AMBIENT, _PR_CAP_AMBIENT_RAISE, _CAP_DAC_READ_SEARCH, 0, 0))


def _check(result: int) -> None:
    if result != 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
