"""Three devices install the releases of a real Django project at different times, and write offline in between."""

from __future__ import annotations

import random
from collections.abc import Iterator
from itertools import permutations
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from tests.support.doubles.memory_group import MemoryGroup
from tests.support.programs.django_blog import RELEASES, Blog, django_blog
from tests.support.programs.migrations import LocalDevice, converge

WRITE = """
author = User.objects.create(username="{name}")
author.user_permissions.add(Permission.objects.get(codename="{permission}"))
post = {model}.objects.create(author=author, title="{name}", {body}="text of {name}")
post.tags.create(name="{name}")
post.comment_set.create(text="{name}")
"""
POSTS = """
    SELECT title, username, t.name, c.text, codename FROM blog_article a JOIN auth_user u ON u.id = author_id
    JOIN blog_article_tags ON article_id = a.id JOIN blog_tag t ON t.id = tag_id JOIN blog_comment c ON post_id = a.id
    JOIN auth_user_user_permissions ON user_id = u.id JOIN auth_permission p ON p.id = permission_id
"""
RECORDS = (
    "SELECT app, name FROM django_migrations",
    "SELECT app_label, model FROM django_content_type",
    "SELECT model, codename FROM auth_permission JOIN django_content_type t ON t.id = content_type_id",
    "SELECT t.name, c.name, c.type FROM sqlite_schema t, pragma_table_info(t.name) c",
)


@pytest.fixture(scope="module")
def blog(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Blog]:
    with django_blog(tmp_path_factory.mktemp("blog")) as project:
        yield project


@pytest.mark.parametrize("order", ["".join(one) for one in permutations("abc")])
@pytest.mark.long
def test_migrations_at_different_times_keep_every_write(blog: Blog, tmp_path: Path, order: str) -> None:
    group = MemoryGroup(random.Random(1))
    devices = {name: LocalDevice(tmp_path / name, group) for name in ("a", "b", "c", "unshared")}
    a, b, c, unshared = devices.values()
    written = []

    def work(device: LocalDevice, release: int, edit: str = "") -> None:
        name = f"post{len(written) + 1}"
        model, body = "Post" if release < 6 else "Article", "body" if release < 3 else "content"
        permission = "add_page" if release == RELEASES else f"add_{model.lower()}"
        blog.install(device.path, release)
        blog.run(device.path, WRITE.format(name=name, model=model, body=body, permission=permission) + edit)
        written.append((*[name] * 4, permission.replace("post", "article")))  # Django renames it with the model.

    for _ in range(3):
        work(a, 1)
    unshared.path.write_bytes(a.path.read_bytes())
    a.file.create()
    converge(a, b, c)

    work(a, 2, "Post.objects.filter(id=1).update(views=7)")
    work(b, 1, "Post.objects.filter(id=1).update(body='edited by b')")
    work(c, 1, "Post.objects.filter(id=2).update(body='edited by c', summary='by c', mood='lost with its column')")
    work(b, 3)
    for name in order.replace("c", ""):
        devices[name].sync()
    work(a, 6, "Article.objects.filter(id=3).update(content='edited by a')")
    work(a, RELEASES)
    work(b, 4, "Post.objects.filter(id=3).update(views=9)")
    work(b, RELEASES)
    work(c, 2)
    converge(*(devices[name] for name in order))
    work(c, RELEASES)
    converge(c, a, b)

    assert sorted(a.request(POSTS)) == sorted(written)
    assert a.request("SELECT content, summary, views FROM blog_article WHERE id <= 3 ORDER BY id") == [
        ("edited by b", "", 7),
        ("edited by c", "by c", 0),
        ("edited by a", "", 9),
    ]
    assert a.request("SELECT title FROM blog_article WHERE id > 3 AND content != 'text of ' || title") == []
    assert {repr(one) for device in (a, b, c) for one in device.dropped() if one} == {"'lost with its column'"}
    assert a.request("PRAGMA foreign_key_check") == []
    blog.install(unshared.path, RELEASES)
    for query in RECORDS:
        assert sorted(a.request(query)) == sorted(unshared.request(query))
