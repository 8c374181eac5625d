"""A backend of AWS IoT Core with boto3: backend.py URL CA VIEWER_KEY VIEWER_SECRET. The operator's key is in the environment."""

import datetime
import json
import os
import sys
from unittest import mock

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

URL, CA, VIEWER_KEY, VIEWER_SECRET = sys.argv[1:]
KEY, SECRET = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]


def client(service="iot-data", key=KEY, secret=SECRET):
    return boto3.client(service, endpoint_url=URL, verify=CA, region_name="eu-west-1", aws_access_key_id=key,
                        aws_secret_access_key=secret, config=Config(retries={"max_attempts": 0}))


def refused(code, text, call, **arguments):
    try:
        call(**arguments)
    except ClientError as e:
        error = e.response["Error"]
        assert error["Code"] == code and text in error["Message"], (code, text, error)
    else:
        raise AssertionError(f"accepted, want {code}: {text}")


def document(answer):
    return json.load(answer["payload"])


data, viewer = client(), client(key=VIEWER_KEY, secret=VIEWER_SECRET)

# Topics with characters that are escaped in the path, and once more in the signature.
topics = ["a/b c/d", "a//b/", "/a/../b", "price/$5:x=y&z?", "größe/温度", "100%/%2F", "a*(b)!~'@,;"]
for topic in topics:
    data.publish(topic=topic, qos=1, retain=True, payload=b"\xff" + topic.encode())
    got = data.get_retained_message(topic=topic)
    assert (got["topic"], got["payload"], got["qos"]) == (topic, b"\xff" + topic.encode(), 1), got
pages = list(viewer.get_paginator("list_retained_messages").paginate(PaginationConfig={"PageSize": 3}))
assert len(pages) == 3 and sorted(m["topic"] for page in pages for m in page["retainedTopics"]) == sorted(topics), pages
data.publish(topic=topics[0], retain=True)
refused("ResourceNotFoundException", "retained", data.get_retained_message, topic=topics[0])
refused("ForbiddenException", "only admins may watch", viewer.get_retained_message, topic=topics[1])
refused("InvalidRequestException", "UTF-8", data.publish, topic="a\0b")
data.publish(topic="devices/lamp/commands", qos=1, payload="on", contentType="text/plain; charset=utf-8", responseTopic="replies/a b",
             correlationData="Nw==", userProperties=[{"unit": "°C"}], payloadFormatIndicator="UTF8_DATA", messageExpiry=600)

for thing in ("lamp", "_lamp:1", "a@b=c"):
    for name in ({}, {"shadowName": "night:1"}, {"shadowName": "night:2"}):
        data.update_thing_shadow(thingName=thing, payload=json.dumps({"state": {"desired": {"color": "grün"}}}), **name)
        assert document(viewer.get_thing_shadow(thingName=thing, **name))["state"]["delta"] == {"color": "grün"}
    page = viewer.list_named_shadows_for_thing(thingName=thing, pageSize=1)
    assert page["results"] == ["night:1"], page
    assert viewer.list_named_shadows_for_thing(thingName=thing, nextToken=page["nextToken"])["results"] == ["night:2"]
    data.delete_thing_shadow(thingName=thing, shadowName="night:1")
    refused("ResourceNotFoundException", "No shadow", data.get_thing_shadow, thingName=thing, shadowName="night:1")
refused("InvalidRequestException", "", data.get_thing_shadow, thingName="a/ü $")  # the signature is valid, the name is not
refused("ConflictException", "", data.update_thing_shadow, thingName="lamp", payload='{"state":{"desired":{"a":1}},"version":9}')
data.publish(topic="$aws/things/lamp/shadow/update", qos=1, payload='{"state":{"desired":{"color":"rot"}}}')
assert document(data.get_thing_shadow(thingName="lamp"))["state"]["desired"] == {"color": "rot"}

jobs = client("iot-jobs-data")
assert [j["jobId"] for j in jobs.get_pending_job_executions(thingName="lamp")["queuedJobs"]] == ["reboot"]
assert jobs.describe_job_execution(thingName="lamp", jobId="$next", includeJobDocument=True)["execution"]["jobId"] == "reboot"
assert jobs.start_next_pending_job_execution(thingName="lamp")["execution"]["status"] == "IN_PROGRESS"
done = jobs.update_job_execution(thingName="lamp", jobId="reboot", status="SUCCEEDED", includeJobExecutionState=True)
assert done["executionState"]["status"] == "SUCCEEDED", done

refused("ForbiddenException", "requires the role operator", viewer.publish, topic="devices/lamp/commands", payload="viewer")
refused("ForbiddenException", "requires the role operator", viewer.delete_thing_shadow, thingName="lamp")
refused("UnauthorizedException", "does not match", client(secret=VIEWER_SECRET).get_thing_shadow, thingName="lamp")
refused("UnauthorizedException", "token create --aws", client(key="AKIAEXAMPLEEXAMPLE00").list_retained_messages)
refused("ResourceNotFoundException", "does not implement", client("iot").list_things)


def body(request, **_):
    request.body = b"no"


def query(request, **_):
    request.url = request.url.replace("qos=1", "qos=0")


def path(request, **_):
    request.url = request.url.replace("lamp", "door")


def unsigned_payload(request, **_):
    request.headers["X-Amz-Content-SHA256"] = "UNSIGNED-PAYLOAD"


for event, change, text in (("send", body, "does not match"), ("send", query, "does not match"), ("send", path, "does not match"),
                            ("sign", unsigned_payload, "payload has to be signed")):
    changed = client()
    changed.meta.events.register(f"before-{event}", change)
    refused("UnauthorizedException", text, changed.publish, topic="devices/lamp/commands", qos=1, payload=b"ok")

for minutes in (-10, 10, 2):
    class Skewed(datetime.datetime):
        skew = datetime.timedelta(minutes=minutes)

        @classmethod
        def now(cls, tz=None):
            return super().now(tz) + cls.skew

        @classmethod
        def utcnow(cls):
            return cls.now(datetime.timezone.utc).replace(tzinfo=None)

    with mock.patch("datetime.datetime", Skewed):
        if abs(minutes) > 5:
            refused("UnauthorizedException", "set the client's clock", data.get_thing_shadow, thingName="lamp")
        else:
            data.get_thing_shadow(thingName="lamp")
