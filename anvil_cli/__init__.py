"""The command-line S3 client (`anvil cp`, `ls`, `sync` and others), for Anvil or any other S3-compatible store.

The file commands import no server code, so that they start in a fraction of a second.
"""

from __future__ import annotations

from typing import Final

COMMANDS: Final = {
    "ls": "list buckets, or what is in one",
    "cp": "copy files to a store, from it, or inside it",
    "mv": "copy, verify the copy, then remove the source",
    "sync": "copy what is new or changed below a folder",
    "rm": "remove objects",
    "undelete": "restore the objects that were deleted since a time",
    "rewind": "return a folder or an object to its state at a time",
    "cat": "print objects",
    "stat": "show the properties of objects or buckets",
    "du": "add up objects, old versions and unfinished uploads",
    "find": "find objects by name, size and age",
    "diff": "compare two folders",
    "share": "make a URL that works without an account, for a time",
    "mb": "make buckets",
    "rb": "remove empty buckets",
    "personaldb": "share SQLite files that people edit offline (Anvil only)",
    "alias": "name endpoints with their keys",
    "completion": "print what makes a shell complete these commands",
}
