"""Whether two remote names can be the same object, also when two aliases reach one store by different URLs."""

from __future__ import annotations

from anvil_site.s3client.connection import Reply
from anvil_site.s3client.failures import CommandFailed, Hopeless, NotThere, Refused, UsageMistaken
from anvil_site.s3client.names import shown
from anvil_site.s3client.places import Remote
from anvil_site.s3client.session import Session
from anvil_site.s3client.store import LINK_HEADER


def version_of(description: Reply) -> tuple[str, ...]:
    """Return the headers of a HEAD reply that change when the object is written."""
    names = ("etag", "content-length", "last-modified", "x-amz-version-id", LINK_HEADER)
    return tuple(map(description.header, names))


def refuse_same_object(session: Session, source: Remote, target: Remote, *, moves: bool) -> None:
    """Raise `CommandFailed` if both are one object. A move needs proof that they are not."""
    if source.place != target.place:
        return
    if _have_same_url(session, source, target):
        raise CommandFailed("this is both source and target")
    if moves and _look_identical(session, source, target, if_unreadable=True):
        raise CommandFailed(
            f"{shown(str(target))} cannot be told apart from the source, so both names may lead to one object: "
            "if they are different stores, use `anvil cp` and then `anvil rm`"
        )


def refuse_overlap(session: Session, source: Remote, target: Remote, *, deletes: bool) -> None:
    """Raise `UsageMistaken` if one folder contains the other, because a copy could then replace a source."""
    one, other = source.folder().place, target.folder().place
    if one.bucket != other.bucket or not (one.key.startswith(other.key) or other.key.startswith(one.key)):
        return
    names = f"{shown(str(source))} and {shown(str(target))}"
    if _have_same_url(session, source, target):
        raise UsageMistaken(f"{names} overlap")
    if one.key == other.key:  # a mirror: every object goes to its own name
        return
    sample = next((found for found in session.store(source).objects(one) if found.size), None)
    if sample and _look_identical(session, source.at(sample.key), target.at(sample.key), if_unreadable=deletes):
        raise UsageMistaken(f"{names} may overlap: {shown(sample.key)} cannot be told apart under the two aliases")


def _have_same_url(session: Session, one: Remote, other: Remote) -> bool:
    return session.store(one).connection.endpoint.url == session.store(other).connection.endpoint.url


def _look_identical(session: Session, one: Remote, other: Remote, *, if_unreadable: bool) -> bool:
    try:
        first, second = (session.store(each).head(each.place)[1] for each in (one, other))
    except Hopeless:
        raise
    except NotThere:
        return False
    except Refused:
        return if_unreadable
    # A proxy in front of one URL may drop a header, so only headers that both replies have can prove a difference.
    return all(a == b for a, b in zip(version_of(first), version_of(second), strict=True) if a and b)
