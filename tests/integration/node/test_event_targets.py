"""A node that starts without the variables of an event target sends it nothing, and keeps the events that wait."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.cluster.enrollment import s3_client
from tests.support.node_process import running_node
from tests.support.programs.webhook_receiver import webhook_receiver
from tests.support.waiting import wait_until

ROOT = {"ROOT_USER": "keeper", "ROOT_PASSWORD": "a-long-enough-secret"}
RULE = {"QueueArn": "arn:minio:sqs::A:webhook", "Events": ["s3:ObjectCreated:*"]}


@pytest.mark.long
def test_events_wait_while_the_variables_are_missing(tmp_path: Path) -> None:
    with webhook_receiver([503] * 1000) as receiver:
        target = ROOT | {"MINIO_NOTIFY_WEBHOOK_ENABLE_A": "on", "MINIO_NOTIFY_WEBHOOK_ENDPOINT_A": receiver.url}
        with running_node(tmp_path, workers=1, options=target) as node:
            s3 = s3_client(node.port, node.credentials)
            s3.create_bucket(Bucket="photos")
            s3.put_bucket_notification_configuration(
                Bucket="photos", NotificationConfiguration={"QueueConfigurations": [RULE]}
            )
            s3.put_object(Bucket="photos", Key="queued")
            wait_until(lambda: receiver.requests, "a delivery has failed")
        receiver.answers.clear()
        with running_node(tmp_path, workers=1, options=ROOT) as node:
            s3_client(node.port, node.credentials).put_object(Bucket="photos", Key="unwatched")
            wait_until(
                lambda: "No node has the variables" in node.manage("tasks_list", "--format", "json"), "the event waits"
            )
        assert receiver.messages == []
        with running_node(tmp_path, workers=1, options=target) as node:
            wait_until(receiver.records, "the queued event has arrived")
        assert [key for _, key in receiver.told("photos")] == ["queued"]
