"""Releases of an app without checks, under requests through a real ingress from a client that never retries."""

import json
import shlex
import subprocess
import sys
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from mesosctl.errors import ExitCode
from tests.helpers.waiting import eventually
from tests.integration.ingress_site import SERVER, site

__all__ = ["site"]  # fixtures

pytestmark = pytest.mark.slow

SERVE = f"exec {sys.executable} -S -c {shlex.quote(SERVER)}"


def apply(site, cmd, *options, code=ExitCode.OK, **fields):
    web = {"id": "/web", "cmd": cmd, "cpus": 0.01, "mem": 32, "portDefinitions": [{"port": site.service_port}]}
    command = [sys.executable, "-m", "mesosctl", "app", "apply", "-", *options, "-m", site.cluster.urls["marathon"]]
    done = subprocess.run(command, input=json.dumps(web | fields), capture_output=True, text=True, timeout=300)
    print(done.stdout + done.stderr)
    assert done.returncode == code
    return done.stdout + done.stderr


@contextmanager
def count_answers(site, path="/", port=None):
    """Send requests to the app while the block runs, and count each kind of answer or error."""
    answers, is_done = Counter(), threading.Event()

    def send_requests():
        while not is_done.wait(0.02):
            answers[site.get("web", path, port=port or site.service_port)] += 1

    with ThreadPoolExecutor() as pool:
        client = pool.submit(send_requests)
        try:
            yield answers
        finally:
            is_done.set()
        client.result()
    print(answers)


def test_no_request_fails(site):
    apply(site, f"RELEASE=one {SERVE}")
    eventually(lambda: site.get("web", port=site.service_port) == "one /")

    with count_answers(site) as answers:
        assert "/web keeps failing" in apply(site, "sleep 2; exit 3", code=ExitCode.FAILED)
    assert set(answers) == {"one /"}

    with count_answers(site) as answers:
        assert "waiting for a port to answer" in apply(site, f"sleep 20; RELEASE=two {SERVE}")
        eventually(lambda: answers["two /"])
    assert set(answers) == {"one /", "two /"}

    with count_answers(site) as answers:
        told = apply(site, "sleep 1000", "--patience", "1", code=ExitCode.FAILED)
    assert "/web is not served: the port $PORT0 refuses connections" in told
    assert "/web is rolled back: 1 of 1 running" in told
    assert set(answers) == {"two /"}


def test_no_request_fails_while_the_port_and_the_prefix_change(site):
    labels = {"HAPROXY_0_VHOST": "web", "HAPROXY_0_HTTP_BACKEND_PROXYPASS_PATH": "/shop"}
    first = {"portDefinitions": [{"name": "web"}], "labels": labels}
    second = {"portDefinitions": [{"name": "idle"}, {"name": "web"}], "labels": {"HAPROXY_1_VHOST": "web"}}
    apply(site, f"RELEASE=one {SERVE}", **first)

    with count_answers(site, "/shop/cart", site.port) as answers:
        apply(site, "exit 3", code=ExitCode.FAILED, **second)
        apply(site, f"sleep 5; PORT0=$PORT1 RELEASE=two {SERVE}", **second)
        apply(site, f"RELEASE=three {SERVE}", **first)
    assert set(answers) == {"one /cart", "two /shop/cart", "three /cart"}


def test_a_version_that_never_answers_gets_no_request(site):
    labels = {"HAPROXY_0_VHOST": "web"}
    mute = "import os, signal, socket; server = socket.create_server(('', int(os.environ['PORT0']))); signal.pause()"
    apply(site, f"RELEASE=one {SERVE}", labels=labels)

    with count_answers(site) as answers:
        told = apply(site, f'exec {sys.executable} -c "{mute}"', "--patience", "1", code=ExitCode.FAILED, labels=labels)
    assert "answers no HTTP request" in told
    assert "mesosctl app cancel /web" in told
    assert set(answers) == {"one /"}
