"""Puts Anvil's packages inside one that no other distribution has; all else about the build is in pyproject.toml."""

from __future__ import annotations

from setuptools import Extension, find_namespace_packages, find_packages, setup

OWN = ("anvil", "anvil_cli", "anvil_http", "anvil_site", "control", "dataplane", "gossip", "s3gateway")
LAUNCHER = "anvil_site.launcher"
SHARED = ("anvil.personaldb", "anvil.s3")
"""The parts of the client's distribution that the server uses too."""

found = find_packages(include=[pattern for name in OWN for pattern in (name, f"{name}.*")], exclude=[LAUNCHER])
found += find_namespace_packages("client", include=[f"{name}*" for name in SHARED], exclude=["*.__pycache__"])
# Without a C compiler they are left out, and larger objects take more processor time.
native = [
    Extension(
        f"anvil_store.dataplane.{package}._{name}",
        [f"dataplane/{package}/{name}.c"],
        define_macros=[("_GNU_SOURCE", None)],
        extra_compile_args=["-std=c11", "-O2"],
        libraries=["dl"],
        py_limited_api=True,
        optional=True,
    )
    for package, name in (("shards", "spans"), ("shards", "publish"), ("hashing", "lanes"))
]
setup(
    ext_modules=native,
    options={"bdist_wheel": {"py_limited_api": "cp311"}},
    packages=["anvil_store", *(f"anvil_store.{name}" for name in found)],
    package_dir={
        "anvil_store": LAUNCHER.replace(".", "/"),
        **{f"anvil_store.{name}": "client/" + name.replace(".", "/") for name in SHARED},
        **{f"anvil_store.{name}": name for name in OWN},
    },
    package_data={"": ["py.typed", "*.proto", "*.c", "*.sql", "templates/**/*", "static/**/*"]},
)
