"""Groups of IAM: their policies are their members'."""

from __future__ import annotations

from typing import Any

import pytest

from tests.support.identities import allow, document, name, new_user, settles
from tests.support.s3_node import S3Node, refusal


@pytest.fixture(scope="module")
def iam(s3_node: S3Node) -> Any:
    return s3_node.main.client("iam")


@pytest.mark.slow
def test_members_have_what_the_group_has(s3_node: S3Node, iam: Any) -> None:
    user, app = new_user(s3_node)
    group = iam.create_group(GroupName=name("group"), Path="/team/")["Group"]
    named = {"GroupName": group["GroupName"]}
    assert group["Arn"] == f"arn:aws:iam::default:group/team/{group['GroupName']}"
    iam.put_group_policy(**named, PolicyName="list", PolicyDocument=document(allow("s3:ListAllMyBuckets")))
    settles(app, "GET", "/", 403)
    iam.add_user_to_group(**named, UserName=user)
    settles(app, "GET", "/", 200)
    assert [one["UserName"] for one in iam.get_group(**named)["Users"]] == [user]
    assert iam.list_groups_for_user(UserName=user)["Groups"] == [group]
    iam.delete_group_policy(**named, PolicyName="list")
    settles(app, "GET", "/", 403)
    iam.attach_group_policy(**named, PolicyArn="arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess")
    settles(app, "GET", "/", 200)
    assert refusal(iam.delete_group, **named) == (409, "DeleteConflict")
    iam.remove_user_from_group(**named, UserName=user)
    settles(app, "GET", "/", 403)


def test_names_and_paths_change(iam: Any) -> None:
    old, new = name("group"), name("group")
    made = iam.create_group(GroupName=old)["Group"]
    assert refusal(iam.create_group, GroupName=old.upper()) == (409, "EntityAlreadyExists")
    iam.update_group(GroupName=old, NewGroupName=new, NewPath="/x/")
    changed = iam.get_group(GroupName=new)["Group"]
    assert (changed["GroupId"], changed["Path"]) == (made["GroupId"], "/x/")
    assert [group["GroupName"] for group in iam.list_groups(PathPrefix="/x/")["Groups"]] == [new]
    iam.delete_group(GroupName=new)
    assert refusal(iam.get_group, GroupName=new) == (404, "NoSuchEntity")


def test_a_user_is_in_ten_groups_at_most(s3_node: S3Node, iam: Any) -> None:
    user, _ = new_user(s3_node)
    groups = [iam.create_group(GroupName=name("group"))["Group"]["GroupName"] for _ in range(11)]
    for group in groups[:10]:
        iam.add_user_to_group(GroupName=group, UserName=user)
    assert refusal(iam.add_user_to_group, GroupName=groups[10], UserName=user) == (409, "LimitExceeded")
