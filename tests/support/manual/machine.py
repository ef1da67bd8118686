"""A reader's machine for the manual's commands: a temporary directory, loopback ports and an options file."""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.node_process import READY_SECONDS, STOP_SECONDS, compile_once, read_credentials
from tests.support.ports import free_ports
from tests.support.postgres import postgres_programs
from tests.support.s3_node import App
from tests.support.waiting import wait_until

COMMAND_SECONDS = 900
_SYSTEM_PATH = re.compile(r"(?<![\w./}-])(?=/(?:backup|etc|mnt|opt|run|srv|usr|var)/)")
_NOT_LOCAL = re.compile(r"\b(?:sudo|systemctl|useradd|apt|docker|helm|kubectl|u?mount) |example\.com|:5005[12]\b")


@dataclass(frozen=True, slots=True)
class Job:
    """A running script and the file that receives its standard output and standard error."""

    process: subprocess.Popen[bytes]
    log: Path

    @property
    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def wait_for(self, text: str) -> None:
        wait_until(lambda: self.process.poll() is not None or text in self.output, text, READY_SECONDS, 0.1)
        assert text in self.output, self.output

    def interrupt(self) -> None:
        """Press Ctrl-C and wait for the script to exit."""
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGINT)
        try:
            self.process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
            raise


class Machine:
    """Runs scripts in `root`. System paths such as /mnt/d1 are moved below it, in scripts and in options."""

    def __init__(self, root: Path) -> None:
        self.root = root
        port, self.admin_port, self.cluster_port = free_ports(3)
        self.address = f"127.0.0.1:{port}"
        self.url = f"http://{self.address}"
        self.options_file = root / "anvil.env"
        self.options_file.touch()
        self.environment = {
            "PATH": f"{Path(sys.executable).parent}:{postgres_programs()}:{os.environ['PATH']}",
            "HOME": str(root),
            "LANG": "C.UTF-8",
            "AWS_EC2_METADATA_DISABLED": "true",
            "ENV_FILE": str(self.options_file),
            "API_LISTEN_ADDR": self.address,
            "ADMIN_LISTEN_ADDR": f"127.0.0.1:{self.admin_port}",
            "CLUSTER_LISTEN_ADDR": f"/ip4/127.0.0.1/udp/{self.cluster_port}/quic-v1",
            "ENABLE_MDNS": "false",
            "WORKERS": "1",
        }
        compile_once(self.environment)

    def localize(self, text: str) -> str:
        """Move system paths below `root`. Reject system administration and addresses that were not substituted."""
        code = re.sub(r"(?m)(^| )#.*", "", text).replace(self.address, "")
        assert not _NOT_LOCAL.search(code), f"this would reach beyond the test's directory and ports:\n{text}"
        temporary = tempfile.gettempdir()
        return _SYSTEM_PATH.sub(lambda match: "" if text.startswith(temporary, match.end()) else str(self.root), text)

    def configure(self, block: str = "", **options: object) -> None:
        """Add lines to the options file, replacing those that set the same options."""
        added = self.localize(block + "".join(f"{name}={value}\n" for name, value in options.items())).splitlines()
        names = {line.partition("=")[0] for line in added}
        kept = [line for line in self.options_file.read_text().splitlines() if line.partition("=")[0] not in names]
        self.options_file.write_text("\n".join([*kept, *added, ""]))

    @contextmanager
    def start(self, script: str, *, stdin: str = "") -> Iterator[Job]:
        """Run a script in the background until the context exits. It stops at the first command that fails."""
        # A test run in the background inherits an ignored SIGINT.
        command = ["env", "--default-signal=INT", "bash", "-euo", "pipefail", "-c", self.localize(script)]
        with tempfile.NamedTemporaryFile(dir=self.root, suffix=".log") as log, tempfile.TemporaryFile("w+") as typed:
            typed.write(stdin)
            typed.seek(0)
            process = subprocess.Popen(
                command,
                cwd=self.root,
                env=self.environment,
                stdin=typed,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )
            job = Job(process, Path(log.name))
            try:
                yield job
            finally:
                job.interrupt()
                print(f"$ {script}\n{job.output[-4000:]}")  # pytest shows this transcript if the test fails.

    def run(self, script: str, *, status: int = 0, stdin: str = "") -> str:
        """Check a script's exit status and return its output, with the padding of tables reduced to one space."""
        with self.start(script, stdin=stdin) as job:
            assert job.process.wait(COMMAND_SECONDS) == status, f"{script}\n{job.output}"
            return re.sub(" +", " ", job.output)

    def run_lines(self, block: str, *, stdin: str = "") -> list[str]:
        """Run independent commands in order, and return the output of each."""
        return [self.run(line, stdin=stdin) for line in block.splitlines()]

    def repeat(self, command: str, until: str = "") -> None:
        """Repeat a command until it succeeds and its output matches the pattern `until`."""

        def succeeded() -> bool:
            with self.start(command) as job:
                return job.process.wait(COMMAND_SECONDS) == 0 and bool(re.search(until, job.output))

        wait_until(succeeded, f"{command} succeeds and prints {until!r}", READY_SECONDS, 3)

    @contextmanager
    def serve(self, script: str = "anvil serve") -> Iterator[Job]:
        """Run a script that ends by starting a node, and wait for the node's banner."""
        with self.start(script) as job:
            job.wait_for("Redundancy:")
            yield job

    def app(self, store: str) -> App:
        """Return the app in the `credentials.env` of a store, whose path is relative to `root`."""
        values = read_credentials(self.root / store / "credentials.env")
        return App(self.url, "us-east-1", values["AWS_ACCESS_KEY_ID"], values["AWS_SECRET_ACCESS_KEY"])


@contextmanager
def temporary_machine() -> Iterator[Machine]:
    """Yield a machine whose path is short enough for PostgreSQL's socket, and accessible to PostgreSQL's account."""
    with tempfile.TemporaryDirectory(prefix="anvil-manual-") as directory:
        Path(directory).chmod(0o755)
        yield Machine(Path(directory))
