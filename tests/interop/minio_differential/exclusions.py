"""The commands, flags and methods that no script uses, by reason. A command includes its subcommands and flags."""

from __future__ import annotations

_BY_REASON = {
    "It contacts MinIO's own services, or needs a registration there.": (
        "mc update",
        "mc admin update",
        "mc license",
        "mc support",
        "admin.update",
    ),
    "It sends no request.": (
        "mc alias list",
        "mc alias remove",
        "mc alias import",
        "mc alias export",
        "mc admin prometheus generate",
        "mc admin top",
        "mc --autocompletion",
        "mc --help",
        "mc --version",
    ),
    "It configures only the client.": (
        "mc --config-dir",
        "mc --debug",
        "mc --disable-pager",
        "mc --resolve",
        "mc mirror --monitoring-address",
        *(f"{client}.{name}" for client in ("client", "admin") for name in ("set_app_info", "trace_on", "trace_off")),
        *(
            f"client.{verb}_{kind}_endpoint"
            for verb in ("enable", "disable")
            for kind in ("accelerate", "dualstack", "virtual_style")
        ),
    ),
    "Its output describes the server's internals. test_minio_monitoring.py runs it.": (
        "mc admin heal --all-drives",
        "mc admin heal --verbose",
        "mc admin logs",
        "mc admin prometheus metrics",
        "mc admin trace",
    ),
    "Every command without --no-color runs with it.": ("mc --json",),
    "It waits forever on a single node. test_minio_start.py checks the route.": ("mc ready --maintenance",),
    "Only MinIO's commercial server supports it.": ("client.prompt_object",),
    "They need a remote store. tests/interop/test_remote_tiers.py runs them against Anvil.": (
        "mc ilm restore",
        "mc ilm tier add --access-key",
        "mc ilm tier add --secret-key",
        *(f"mc ilm tier {command}" for command in ("check", "info", "remove", "update")),
    ),
}
EXCLUDED = frozenset(name for names in _BY_REASON.values() for name in names)
