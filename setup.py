"""Nests Anvil's packages in `anvil_store` and records the commit. The rest of the build is in pyproject.toml."""

from __future__ import annotations

import runpy
import sys
from pathlib import Path

from setuptools import Extension, find_namespace_packages, find_packages, setup
from setuptools.command.build_py import build_py
from setuptools.command.sdist import sdist

OWN = (
    "anvil",
    "anvil_cli",
    "anvil_durability",
    "anvil_http",
    "anvil_site",
    "control",
    "dataplane",
    "gossip",
    "s3gateway",
)
LAUNCHER = "anvil_site.launcher"
SHARED = ("anvil.personaldb", "anvil.s3")
"""The parts of the client's distribution that the server uses too."""


def record_commit(root: Path) -> None:
    """Write the commit of the source tree into the copy of the packages at `root`."""
    module = runpy.run_path(str(Path(__file__).resolve().with_name("anvil_site") / "source_commit.py"))
    commit, target = module["source_commit"](), root / module["COMMIT_FILE"]
    target.unlink(missing_ok=True)  # It may be a hard link to the source file.
    target.write_text(f"{commit}\n", encoding="ascii")


class BuildWithCommit(build_py):
    def run(self) -> None:
        super().run()
        if not self.editable_mode:
            record_commit(Path(self.build_lib, "anvil_store"))


class SdistWithCommit(sdist):
    def make_release_tree(self, base_dir: str, files: list[str]) -> None:
        super().make_release_tree(base_dir, files)
        record_commit(Path(base_dir))


found = find_packages(include=[pattern for name in OWN for pattern in (name, f"{name}.*")], exclude=[LAUNCHER])
found += find_namespace_packages("client", include=[f"{name}*" for name in SHARED], exclude=["*.__pycache__"])
# Without a C compiler they are left out, and larger objects take more processor time.
native = [
    Extension(
        f"anvil_store.{package.replace('/', '.')}._{name}",
        [f"{package}/{name}.c"],
        define_macros=[("_GNU_SOURCE", None)],
        extra_compile_args=["-std=c11", "-O2"],
        libraries=["dl"],
        py_limited_api=True,
        optional=True,
    )
    for package, name in (
        ("dataplane/shards", "spans"),
        ("dataplane/shards", "publish"),
        ("dataplane/hashing", "lanes"),
        ("dataplane/erasure", "coder"),
        ("anvil_cli/minio_volume", "native"),
    )
]
setup(
    cmdclass={"build_py": BuildWithCommit, "sdist": SdistWithCommit},
    ext_modules=native,
    # Modules that were compiled with newer headers fail on an older Python, although they use only its stable ABI.
    options={"bdist_wheel": {"py_limited_api": f"cp3{sys.version_info.minor}"}},
    packages=["anvil_store", *(f"anvil_store.{name}" for name in found)],
    package_dir={
        "anvil_store": LAUNCHER.replace(".", "/"),
        **{f"anvil_store.{name}": "client/" + name.replace(".", "/") for name in SHARED},
        **{f"anvil_store.{name}": name for name in OWN},
    },
    package_data={"": ["py.typed", "commit.txt", "*.proto", "*.c", "*.sql", "templates/**/*", "static/**/*"]},
)
