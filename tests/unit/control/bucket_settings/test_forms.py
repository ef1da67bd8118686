"""What a person types into the form of a tab is in the document, and nothing else of the document changes."""

from __future__ import annotations

import json

import pytest

from control.bucket_settings.elements import UnreadableDocument
from control.bucket_settings.fields import (
    apply_form,
    is_empty_document,
    new_rule_inputs,
    rule_inputs,
    tab_for_bucket,
    tab_inputs,
)
from control.bucket_settings.tabs import TABS

ANY_TEXT = "a <b>&amp; ;=1+1 \U0001f600"


def filled(
    name: str, document: str = "", *, add: bool = False, remove: int | None = None, **typed: str | list[str]
) -> str:
    """The document after the form was saved. `typed`: by the field's name, with `_` for `-`, `r0_` for rule 0."""
    tab = tab_for_bucket(TABS[name], "photos")
    root = tab.read(document or tab.empty)
    given = {each.name: ["\n".join(each.values)] for each in (*tab_inputs(tab, root), *new_rule_inputs(tab))}
    for rule in rule_inputs(tab, root):
        given |= {each.name: ["\n".join(each.values)] if each.values else [] for each in rule.inputs}
    for field, value in typed.items():
        spelled = field.removeprefix("r").replace("_", "-") if field.startswith("r0") else field.replace("_", "-")
        given[spelled] = [value] if isinstance(value, str) else value
    apply_form(tab, root, given, add=add, remove=remove)
    return "" if is_empty_document(tab, root) else tab.write(root)


def squeezed(document: str) -> str:
    return "".join(line.strip() for line in document.splitlines())


def test_new_lifecycle_rule() -> None:
    document = filled("lifecycle", new_prefix="logs/", new_days="30", new_abort_days="7", new_status="Enabled")
    assert squeezed(document) == (
        "<LifecycleConfiguration><Rule><ID /><Filter><Prefix>logs/</Prefix></Filter><Status>Enabled</Status>"
        "<Expiration><Days>30</Days></Expiration><AbortIncompleteMultipartUpload><DaysAfterInitiation>7"
        "</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule></LifecycleConfiguration>"
    )


RULE = (
    "<Rule><ID>a</ID><Filter><And><Prefix>a/</Prefix><Tag><Key>k</Key><Value>v</Value></Tag></And></Filter>"
    "<Status>Enabled</Status><Expiration><Days>30</Days></Expiration>"
    "<Transition><Days>3</Days><StorageClass>GLACIER</StorageClass></Transition></Rule>"
)


def test_what_no_field_shows_stays() -> None:
    document = (
        f'<LifecycleConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{RULE}</LifecycleConfiguration>'
    )
    tab = TABS["lifecycle"]
    (rule,) = rule_inputs(tab, tab.read(document))
    assert rule.others == ["Filter (And)"]
    changed = squeezed(filled("lifecycle", document, r0_prefix="b/", r0_days="40"))
    assert changed == squeezed(
        f"<LifecycleConfiguration>{RULE.replace('a/<', 'b/<').replace('30', '40')}</LifecycleConfiguration>"
    )


def test_a_transition_is_added_and_removed_without_changing_a_second_one() -> None:
    first = "<Transition><Days>0</Days><StorageClass>COLD</StorageClass></Transition>"
    second = "<Transition><Days>9</Days><StorageClass>GLACIER</StorageClass></Transition>"
    document = squeezed(filled("lifecycle", new_transition_days="0", new_transition_class="COLD"))
    assert first in document
    changed = filled(
        "lifecycle", document.replace(first, first + second), r0_transition_days="", r0_transition_class=""
    )
    assert squeezed(changed) == document.replace(first, second)


def test_empty_days_of_a_transition_do_not_mean_zero() -> None:
    assert "<Days />" in filled("lifecycle", new_transition_class="COLD")


def test_rule_whose_prefix_was_taken_away_is_about_everything() -> None:
    document = filled("lifecycle", new_prefix="logs/", new_days="30")
    assert "<Filter><Prefix /></Filter>" in squeezed(filled("lifecycle", document, r0_prefix=""))


def test_last_rule_takes_the_document_with_it() -> None:
    document = filled("lifecycle", new_days="30")
    assert filled("lifecycle", document, remove=0) == ""


def test_cors_rule_has_an_element_for_each_line() -> None:
    document = filled("cors", new_origins="https://a.example\r\n\r\n https://b.example ", new_methods=["GET", "PUT"])
    assert squeezed(document) == (
        "<CORSConfiguration><CORSRule><AllowedOrigin>https://a.example</AllowedOrigin>"
        "<AllowedOrigin>https://b.example</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"
        "<AllowedMethod>PUT</AllowedMethod></CORSRule></CORSConfiguration>"
    )


def test_filters_of_events_stand_beside_each_other() -> None:
    document = filled("events", new_webhook="arn:x", new_events=["s3:ObjectCreated:*"], new_prefix="a", new_suffix="b")
    assert squeezed(document).count("<FilterRule>") == 2
    changed = squeezed(filled("events", document, r0_prefix=""))
    assert "<S3Key><FilterRule><Name>suffix</Name><Value>b</Value></FilterRule></S3Key>" in changed
    assert "Filter" not in filled("events", changed, r0_suffix="")


def test_a_new_statement_has_no_principal_until_one_is_entered() -> None:
    assert filled("policy") == ""
    assert "Principal" not in filled("policy", add=True)
    assert json.loads(filled("policy", new_principals="*")) == {
        "Version": "2012-10-17",
        "Statement": [
            {
                "Effect": "Allow",
                "Principal": {"AWS": "*"},
                "Action": "s3:GetObject",
                "Resource": "arn:aws:s3:::photos/*",
            }
        ],
    }


def test_condition_of_a_policy_stays_as_it_was() -> None:
    statement = {
        "Effect": "Deny",
        "Principal": {"AWS": ["*"]},
        "Action": ["s3:GetObject"],
        "Resource": "arn:aws:s3:::photos/*",
        "Condition": {"Bool": {"aws:SecureTransport": False}, "NumericLessThan": {"s3:max-keys": [1, 2]}},
    }
    policy = {"Version": "2012-10-17", "Id": ANY_TEXT, "Statement": statement}
    assert json.loads(filled("policy", json.dumps(policy))) == policy
    changed = json.loads(filled("policy", json.dumps(policy), r0_actions="s3:GetObject\ns3:PutObject"))
    assert changed == {**policy, "Statement": {**statement, "Action": ["s3:GetObject", "s3:PutObject"]}}


def test_logging_has_what_s3_wants_beside_the_bucket() -> None:
    document = squeezed(filled("logging", target="logs"))
    assert "<TargetBucket>logs</TargetBucket><TargetPrefix />" in document
    assert filled("logging", document, target="") == ""


def test_quota_takes_sizes_as_people_write_them() -> None:
    assert json.loads(filled("quota", bytes="10 GiB")) == {"quota_bytes": 10 << 30, "quota_objects": None}
    with pytest.raises(UnreadableDocument, match="plenty is not a size"):
        filled("quota", bytes="plenty")


@pytest.mark.parametrize("name", [name for name, tab in TABS.items() if tab.has_form])
def test_any_text_is_kept_as_text(name: str) -> None:
    tab = TABS[name]
    fields = [*tab.fields, *(tab.rules.fields if tab.rules else ())]
    wanted = next((each for each in fields if each.kind.value == "text" and name != "quota"), None)
    if wanted is None:
        return
    prefix = "" if wanted in tab.fields else "new_"
    typed = {f"{prefix}{wanted.name}".replace("-", "_"): ANY_TEXT}
    document = filled(name, add=bool(prefix), **({"target": "logs"} if name == "logging" else {}) | typed)
    root = tab.read(document)
    inputs = [*tab_inputs(tab, root), *(each for rule in rule_inputs(tab, root) for each in rule.inputs)]
    assert ANY_TEXT in [each.text for each in inputs]


@pytest.mark.parametrize("text", ["", "<a>", "<!DOCTYPE a [<!ENTITY b 'c'>]><a>&b;</a>", "\0"])
def test_unreadable_xml_is_refused(text: str) -> None:
    with pytest.raises(UnreadableDocument):
        TABS["cors"].read(text)


@pytest.mark.parametrize("text", ["", "[]", "1", "{", "[" * 100_000])
def test_unreadable_policy_is_refused(text: str) -> None:
    with pytest.raises(UnreadableDocument):
        TABS["policy"].read(text)
