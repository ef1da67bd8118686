"""Runs one PersonalDB operation in a child process, and raises its failure as an `AnvilError`.

The engine uses apsw, which has its own copy of SQLite. POSIX locks belong to a process, so when one copy closes a file,
the locks of the other copy are released without its knowledge. The engine must therefore never run in a process that
may have the file open with `sqlite3`.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Mapping
from importlib.util import find_spec
from typing import Any, Final

from anvil.client import errors

_EXTRA: Final = ("apsw", "botocore", "cryptography", "defusedxml")
_BOOTSTRAP: Final = "import sys; sys.path[:] = sys.argv[1:]; from anvil.personaldb.worker import main; main()"
"""The child's startup code. It uses the parent's import path, so both run the same version of this package."""

_BY_CLASS: Final[Mapping[str, type[errors.AnvilError]]] = {
    "ConfirmationNeededError": errors.ConfirmationNeeded,
    "DamagedPayloadError": errors.DataLoss,
    "DeclarationNeededError": errors.DeclarationNeeded,
    "GroupExistsError": errors.AlreadyExists,
    "FatalError": errors.Unavailable,
    "UsageError": errors.InvalidArgument,
}
_BY_CODE: Final[Mapping[str, type[errors.AnvilError]]] = {
    "ExpiredToken": errors.Unauthenticated,
    "InsufficientStorage": errors.LimitExceeded,
    "InvalidAccessKeyId": errors.Unauthenticated,
    "InvalidToken": errors.Unauthenticated,
    "OperationAborted": errors.Aborted,
    "QuotaExceeded": errors.LimitExceeded,
    "RequestTimeTooSkewed": errors.Unauthenticated,
    "SignatureDoesNotMatch": errors.Unauthenticated,
    "SlowDown": errors.LimitExceeded,
}
_BY_STATUS: Final[Mapping[int, type[errors.AnvilError]]] = {
    400: errors.InvalidArgument,
    403: errors.PermissionDenied,
    404: errors.NotFound,
    409: errors.PreconditionFailed,
    412: errors.PreconditionFailed,
    501: errors.Unsupported,
    502: errors.Unavailable,
    503: errors.Unavailable,
    504: errors.Unavailable,
}


def run_operation(path: str, group: str, operation: str, arguments: Mapping[str, Any]) -> Any:
    """Return the result of a method of `anvil.personaldb.worker`."""
    if find_spec("fcntl") is None:
        raise errors.Unsupported(f"PersonalDB needs POSIX file locks, which {sys.platform} does not have")
    if missing := [name for name in _EXTRA if find_spec(name) is None]:
        raise errors.Unsupported(f"PersonalDB needs {', '.join(missing)}: pip install 'anvil-store-client[personaldb]'")
    request = json.dumps({"path": path, "group": group, "operation": operation, "arguments": arguments})
    command = [sys.executable, "-c", _BOOTSTRAP, *map(str, sys.path)]
    done = subprocess.run(command, input=request.encode(), capture_output=True, check=False)  # noqa: S603 - no shell
    if done.returncode:
        details = done.stderr.decode(errors="replace").strip()
        raise errors.AnvilError(f"the PersonalDB process for {path} ended with status {done.returncode}: {details}")
    reply = json.loads(done.stdout)
    if "error" in reply:
        raise _exception(**reply["error"])
    return reply["result"]


def _exception(message: str, classes: list[str], code: str, status: int) -> errors.AnvilError:
    by_class = next((_BY_CLASS[name] for name in classes if name in _BY_CLASS), None)
    kind = by_class or _BY_CODE.get(code) or _BY_STATUS.get(status, errors.AnvilError)
    return kind(message.removeprefix(f"{code}: "), reason=code)
