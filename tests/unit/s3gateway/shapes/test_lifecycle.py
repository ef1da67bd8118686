"""`LifecycleConfiguration` documents: what S3 takes comes back alike, what it refuses is refused with its words."""

from __future__ import annotations

import itertools

import pytest

from dataplane.lifecycle.rules import LifecycleConfig, RuleFilter
from s3gateway.http.errors import S3Error
from s3gateway.shapes.rules.lifecycle import parse_lifecycle
from s3gateway.shapes.rules.lifecycle_document import lifecycle_document
from s3gateway.xml.reader import parse

DAYS = "<Expiration><Days>1</Days></Expiration>"
MARKER = "<Expiration><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"
ABORT = "<AbortIncompleteMultipartUpload><DaysAfterInitiation>7</DaysAfterInitiation></AbortIncompleteMultipartUpload>"
ALL_VERSIONS = "<ExpiredObjectAllVersions>true</ExpiredObjectAllVersions>"
TAG = "<Tag><Key>a</Key><Value>1</Value></Tag>"
OTHER_TAG = "<Tag><Key>b</Key><Value></Value></Tag>"
LARGER = "<ObjectSizeGreaterThan>5</ObjectSizeGreaterThan>"


def rule(actions: str = DAYS, which: str = "<Filter></Filter>", name: str = "r", status: str = "Enabled") -> str:
    return f"<Rule><ID>{name}</ID>{which}<Status>{status}</Status>{actions}</Rule>"


def filtered(predicates: str, actions: str = DAYS) -> str:
    return rule(actions, f"<Filter>{predicates}</Filter>")


def read(rules: str, minimum: str | None = None) -> LifecycleConfig:
    names = (f"made-{number}" for number in itertools.count())
    document = (
        f'<LifecycleConfiguration xmlns="http://s3.amazonaws.com/doc/2006-03-01/">{rules}</LifecycleConfiguration>'
    )
    return parse_lifecycle(parse(document.encode()), minimum, lambda: next(names))


@pytest.mark.parametrize(
    "rules",
    [
        rule(),
        rule(which="<Prefix>old/</Prefix>") + rule(which="<Prefix></Prefix>", name="s", status="Disabled"),
        filtered("<Prefix> a&amp;b </Prefix>"),
        filtered(TAG),
        filtered("<ObjectSizeLessThan>1</ObjectSizeLessThan>"),
        filtered(f"<And><Prefix></Prefix>{TAG}{OTHER_TAG}{LARGER}<ObjectSizeLessThan>7</ObjectSizeLessThan></And>"),
        rule("<Expiration><Date>2030-01-01T00:00:00.000Z</Date></Expiration>"),
        rule(MARKER + ABORT),
        rule(f"<Expiration><Days>3</Days>{ALL_VERSIONS}</Expiration>"),
        rule("<DelMarkerExpiration><Days>7</Days></DelMarkerExpiration>"),
        rule(
            "<NoncurrentVersionExpiration><NewerNoncurrentVersions>2</NewerNoncurrentVersions>"
            "</NoncurrentVersionExpiration>"
        ),
        rule(
            "<NoncurrentVersionExpiration><NoncurrentDays>3</NoncurrentDays>"
            "<NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration>"
        ),
    ],
)
def test_a_document_comes_back_as_it_was_put(rules: str) -> None:
    assert rules.encode() in lifecycle_document(read(rules))


def test_a_rule_without_an_id_gets_one() -> None:
    unnamed = f"<Rule><Filter/><Status>Enabled</Status>{DAYS}</Rule>"
    assert [each.id for each in read(unnamed + unnamed + rule(name="")).rules] == ["made-0", "made-1", "made-2"]


def test_predicates_side_by_side_are_joined() -> None:
    """As Ceph takes them; S3 refuses them."""
    configuration = read(filtered(f"<Prefix>p</Prefix>{TAG}"))
    assert configuration.rules[0].filter == RuleFilter("p", (("a", "1"),))
    assert b"<Filter><And><Prefix>p</Prefix><Tag>" in lifecycle_document(configuration)
    mixed = read(filtered(f"<Prefix>p/</Prefix>{TAG}<And><Prefix>p</Prefix>{OTHER_TAG}</And>"))
    assert mixed.rules[0].filter == RuleFilter("p/", (("a", "1"), ("b", "")))


def test_dates_of_clients() -> None:
    dates = ("2030-01-01", "2030-01-01T00:00:00Z", "2030-01-01T01:00:00+01:00")
    assert len({read(rule(f"<Expiration><Date>{date}</Date></Expiration>")).rules for date in dates}) == 1


def past(*fields: str) -> str:
    return f"<NoncurrentVersionExpiration>{''.join(fields)}</NoncurrentVersionExpiration>"


def moved(storage_class: str = "STANDARD_IA", when: str = "<Days>40</Days>") -> str:
    return f"<Transition>{when}<StorageClass>{storage_class}</StorageClass></Transition>"


def past_moved(newer: str = "") -> str:
    fields = f"<NoncurrentDays>1</NoncurrentDays>{newer}<StorageClass>GLACIER_IR</StorageClass>"
    return f"<NoncurrentVersionTransition>{fields}</NoncurrentVersionTransition>"


@pytest.mark.parametrize(
    "rules",
    [
        rule(moved() + moved("DEEP_ARCHIVE", "<Days>41</Days>") + "<Expiration><Days>42</Days></Expiration>"),
        rule(moved("INTELLIGENT_TIERING", "<Date>2030-01-01T00:00:00.000Z</Date>")),
        rule(past_moved("<NewerNoncurrentVersions>2</NewerNoncurrentVersions>")),
    ],
)
def test_transitions_come_back_as_they_were_put(rules: str) -> None:
    assert rules.encode() in lifecycle_document(read(rules))


@pytest.mark.parametrize(
    "rules",
    [
        "",
        rule() * 1001,
        "<Role></Role>",
        rule(status="enabled"),
        rule("<Hibernation/>"),
        rule(DAYS + DAYS),
        rule(which=""),
        rule(which="<Prefix>a</Prefix><Filter/>"),
        filtered(f"<And>{TAG}</And>"),
        filtered(f"<And><Prefix>b</Prefix>{OTHER_TAG}</And><Prefix>a</Prefix>"),
        filtered(f"<And>{LARGER}{OTHER_TAG}</And>{LARGER}"),
        filtered("<Prefix>a</Prefix><Prefix>b</Prefix>"),
        filtered("<Tag><Key>a</Key></Tag>"),
        filtered("<Owner>me</Owner>"),
        filtered("<ObjectSizeGreaterThan>many</ObjectSizeGreaterThan>"),
        rule("<Expiration></Expiration>"),
        rule("<Expiration><Days>1</Days><ExpiredObjectDeleteMarker>true</ExpiredObjectDeleteMarker></Expiration>"),
        rule("<Expiration><ExpiredObjectDeleteMarker>perhaps</ExpiredObjectDeleteMarker></Expiration>"),
        rule("<Expiration><Days>2147483648</Days></Expiration>"),
        rule("<Expiration><Date>Fri, 01 Jan 2016 00:00:00 GMT</Date></Expiration>"),
        rule(past()),
        rule(f"<Expiration><Date>2030-01-01</Date>{ALL_VERSIONS}</Expiration>"),
        rule("<DelMarkerExpiration/>"),
        rule("<AbortIncompleteMultipartUpload></AbortIncompleteMultipartUpload>"),
        rule(moved("TAPE")),
        rule(moved(when="")),
        rule(moved(when="<Days>30</Days><Date>2030-01-01</Date>")),
        rule("<Transition><Days>30</Days></Transition>"),
    ],
)
def test_malformed_documents(rules: str) -> None:
    with pytest.raises(S3Error) as caught:
        read(rules)
    assert caught.value.code == "MalformedXML"


@pytest.mark.parametrize(
    ("rules", "code", "words"),
    [
        (rule(name="a" * 256), "InvalidArgument", "limit of 255"),
        (rule() + rule(), "InvalidArgument", "Rule ID must be unique"),
        (rule(""), "InvalidRequest", "At least one action"),
        (rule(which="<Prefix/>") + rule(name="s"), "InvalidRequest", "Filter element can only"),
        (rule() + rule(which="<Prefix/>", name="s"), "InvalidRequest", "Base level prefix"),
        (rule("<Expiration><Days>0</Days></Expiration>"), "InvalidArgument", "'Days' for Expiration action"),
        (rule("<Expiration><Days>-1</Days></Expiration>"), "InvalidArgument", "positive integer"),
        (rule("<Expiration><Date>2030-01-01T12:00:00Z</Date></Expiration>"), "InvalidArgument", "midnight GMT"),
        (rule(past("<NoncurrentDays>0</NoncurrentDays>")), "InvalidArgument", "'NoncurrentDays' for Noncurrent"),
        (
            rule(
                past("<NoncurrentDays>1</NoncurrentDays><NewerNoncurrentVersions>2</NewerNoncurrentVersions>"),
                "<Prefix/>",
            ),
            "InvalidRequest",
            "NewerNoncurrentVersions element",
        ),
        (rule(ABORT.replace("7", "0")), "InvalidArgument", "'DaysAfterInitiation' for Abort"),
        (filtered(TAG, ABORT), "InvalidRequest", "AbortIncompleteMultipartUpload cannot be specified with Tags"),
        (filtered(LARGER, ABORT), "InvalidRequest", "cannot be specified with Object Size"),
        (filtered(TAG, MARKER), "InvalidRequest", "ExpiredObjectDeleteMarker cannot be specified with Tags"),
        (filtered(f"<And>{TAG}{TAG}</And>"), "InvalidRequest", "Duplicate Tag Keys"),
        (filtered("<Tag><Key></Key><Value/></Tag>"), "InvalidRequest", "Key must be"),
        (filtered(f"<Tag><Key>k</Key><Value>{'v' * 257}</Value></Tag>"), "InvalidRequest", "Value must be"),
        (filtered("<ObjectSizeLessThan>0</ObjectSizeLessThan>"), "InvalidRequest", "between 1 and 1099511627776000"),
        (
            filtered(f"<And>{LARGER}<ObjectSizeLessThan>5</ObjectSizeLessThan></And>"),
            "InvalidRequest",
            "greater than 'ObjectSizeGreaterThan'",
        ),
        (filtered(f"<Prefix>{'ä' * 513}</Prefix>"), "InvalidRequest", "size of a prefix"),
        (rule(moved("SNOW")), "MalformedXML", ""),
        (rule(moved("GLACIER", "<Date>1970-08-22T19:08:21Z</Date>")), "InvalidArgument", "midnight GMT"),
        (rule(moved("STANDARD")), "InvalidArgument", "Invalid target Storage class"),
        (rule(moved("ONEZONE_IA", "<Days>29</Days>")), "InvalidArgument", "equal to 30 for storageClass 'ONEZONE_IA'"),
        (rule(moved() + moved()), "InvalidRequest", "'StorageClass' must be different for 'Transition'"),
        (rule(moved() + "<Expiration><Days>40</Days></Expiration>"), "InvalidArgument", "must be greater than 'Days'"),
        (
            rule(moved() + "<Expiration><Date>2030-01-01</Date></Expiration>"),
            "InvalidRequest",
            "mixed 'Date' and 'Days'",
        ),
        (
            rule(past_moved() + past("<NoncurrentDays>1</NoncurrentDays>")),
            "InvalidArgument",
            "'NoncurrentDays' in the NoncurrentVersionExpiration action must be greater",
        ),
    ],
)
def test_refusals(rules: str, code: str, words: str) -> None:
    with pytest.raises(S3Error) as caught:
        read(rules)
    assert caught.value.code == code
    assert words in caught.value.message


def test_the_least_size_of_a_transition_is_kept() -> None:
    assert read(rule()).transition_minimum == "all_storage_classes_128K"
    assert read(rule(), "varies_by_storage_class").transition_minimum == "varies_by_storage_class"
    with pytest.raises(S3Error, match="Invalid TransitionDefaultMinimumObjectSize found: tiny"):
        read(rule(), "tiny")
