"""Defines the console's menu: the sidebar entries, and the pages that appear as tabs behind each of them."""

from __future__ import annotations

from typing import Final, NamedTuple

from django.urls import reverse


class MenuPage(NamedTuple):
    title: str
    url_name: str
    description: str = ""
    super_admin_only: bool = False

    @property
    def url(self) -> str:
        return reverse(f"admin:{self.url_name}")


class MenuEntry(NamedTuple):
    title: str
    icon: str
    """A name from Material Symbols, which django-unfold bundles."""
    pages: tuple[MenuPage, ...]
    """The entry links to the first of these that the user may open."""


def _entry(title: str, icon: str, *pages: MenuPage) -> MenuEntry:
    return MenuEntry(title, icon, pages)


ADMIN_MENU: Final = (
    _entry("Overview", "space_dashboard", MenuPage("Overview", "index")),
    _entry(
        "Buckets",
        "inventory_2",
        MenuPage("Buckets", "control_bucket_changelist"),
        MenuPage("Search indexes", "control_indexes"),
        MenuPage(
            "PersonalDB",
            "metadata_personaldbgrouprow_changelist",
            "PersonalDB synchronizes shared SQLite files between devices.",
        ),
    ),
    _entry(
        "Users and apps",
        "group",
        MenuPage("Users", "control_adminuser_changelist", "Users are people who sign in to this console."),
        MenuPage("Apps", "control_app_changelist", "An app is the identity of an S3 client. IAM calls it a user."),
        MenuPage("Access keys", "control_credential_changelist", "A credential is an app's access key and secret key."),
        MenuPage("Groups", "control_iamgroup_changelist", "A group's policies apply to all of its members."),
    ),
    _entry(
        "Permissions",
        "verified_user",
        MenuPage("Grants", "control_grant_changelist", "A grant allows an action on a bucket or its objects."),
        MenuPage("Policies", "control_iampolicy_changelist", "Attach IAM policies to apps, groups and roles."),
        MenuPage("Roles", "control_iamrole_changelist", "Clients assume an IAM role to get temporary credentials."),
        MenuPage(
            "Identity providers",
            "control_openidprovider_changelist",
            "Clients can assume roles with tokens from these OpenID Connect providers.",
        ),
        MenuPage("Access check", "control_access_check"),
    ),
    _entry(
        "Tenants",
        "apartment",
        MenuPage(
            "Tenants", "control_tenant_changelist", "A tenant is an isolated account with its own buckets and apps."
        ),
        MenuPage("Usage", "control_usage"),
    ),
    _entry(
        "Encryption keys",
        "lock",
        MenuPage("Encryption keys", "control_encryptionkey_changelist", "These keys encrypt objects with SSE-KMS."),
    ),
    _entry(
        "Integrations",
        "cloud_sync",
        MenuPage("Webhooks", "control_webhook_changelist", "Webhooks receive the event notifications of buckets."),
        MenuPage("Remotes", "control_remote_changelist", "A remote is an S3 endpoint to which buckets can replicate."),
        MenuPage(
            "Tiers", "metadata_tierrow_changelist", "A tier keeps the data of a storage class in another S3 store."
        ),
    ),
    _entry(
        "Cluster",
        "lan",
        MenuPage("Status", "control_cluster"),
        MenuPage("Repair", "control_repair"),
        MenuPage(
            "Drives",
            "control_store_changelist",
            "Each drive holds a numbered data directory, which commands call a store.",
        ),
        MenuPage("Nodes", "control_node_changelist"),
        MenuPage("Regions", "control_region_changelist"),
        MenuPage("Tasks", "metadata_taskrow_changelist", "Tasks are queued background work, such as repairs."),
        MenuPage(
            "Job assignments", "metadata_leaserow_changelist", "A lease lets one node at a time run a background job."
        ),
    ),
    _entry(
        "Monitoring",
        "monitoring",
        MenuPage("Logs", "control_logs", super_admin_only=True),
        MenuPage("Live requests", "control_trace", super_admin_only=True),
    ),
    _entry("Audit trail", "history", MenuPage("Audit trail", "control_auditentry_changelist")),
)

MEMBER_MENU: Final = (
    _entry("Buckets", "inventory_2", MenuPage("Buckets", "control_objects")),
    _entry("Temporary credentials", "key", MenuPage("Temporary credentials", "control_temporary_credentials")),
)


REGION_CHOICE: Final = "region"
"""The query parameter that chooses the region of some pages, and the session key that remembers it."""
_CHOOSABLE_PAGES: Final = ("control_indexes", "metadata_personaldbgrouprow_")
"""The beginnings of their URL names. They change nothing, so a choice in another tab does no harm."""
_REGIONAL_PAGES: Final = ("index", "control_cluster", "control_repair", "control_logs", "control_trace", "metadata_")


def has_region_choice(url_name: str) -> bool:
    return url_name.startswith(_CHOOSABLE_PAGES)


def is_regional(url_name: str) -> bool:
    """Return whether a page shows what one region's database has."""
    return url_name.startswith(_REGIONAL_PAGES) or has_region_choice(url_name)


def page_title(url: str) -> str:
    """Return the menu's title for the page at `url`, or "" if it is not in the menu."""
    return next((page.title for entry in ADMIN_MENU for page in entry.pages if page.url == url), "")
