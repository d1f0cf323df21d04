"""What `mesosctl app apply` says about URLs, and about other people's deployments, with a real ingress on loopback."""

import json
import shlex
import signal
import socket
import subprocess
import sys

import pytest

from mesosctl.errors import ExitCode
from tests.helpers.ports import free_port
from tests.helpers.waiting import eventually
from tests.integration.ingress_site import SERVER, site

__all__ = ["site"]  # fixtures


@pytest.mark.slow
def test_a_host_that_misses_a_release_is_named_and_nothing_is_rolled_back(site):
    site.deploy("/web", "one", {"GROUP": "external", "0_VHOST": "web.example"}, instances=2)
    eventually(lambda: site.get("web.example") == "one /")
    site.settle()

    command = [sys.executable, "-m", "mesosctl", "app", "restart", "web", "-m", site.cluster.urls["marathon"]]
    site.process.send_signal(signal.SIGSTOP)
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=300)
    finally:
        site.process.send_signal(signal.SIGCONT)
    print(done.stdout + done.stderr)

    assert done.returncode == 1
    assert f"/web: the ingress on {socket.gethostname()} still routes only to the old tasks" in done.stderr
    assert len(site.marathon("GET", "/v2/apps/web/versions")["versions"]) == 2
    eventually(lambda: site.get("web.example") == "one /")
    eventually(lambda: "stale-balancer" not in str(site.marathon("GET", "/v2/overview?id=/web")))


def test_a_tick_means_that_the_url_is_served(site):
    def apply(labels, *options, code=ExitCode.OK, **fields):
        web = {"id": "/web", "cmd": f"exec {sys.executable} -S -c {shlex.quote(SERVER)}", "cpus": 0.01, "mem": 32}
        web |= {"env": {"RELEASE": "one"}, "labels": labels, **fields}
        web["healthChecks"] = [{"protocol": "HTTP", "path": "/", "intervalSeconds": 1, "gracePeriodSeconds": 120}]
        command = [sys.executable, "-m", "mesosctl", "app", "apply", "-", "--stable", "0", *options]
        command += ["-m", site.cluster.urls["marathon"]]
        done = subprocess.run(command, input=json.dumps(web), capture_output=True, text=True, timeout=300)
        print(done.stdout + done.stderr)
        assert done.returncode == code
        return done.stdout + done.stderr

    labels, url = {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "web.example"}, f"http://web.example:{site.port}/"
    eventually(lambda: site.marathon("GET", "/v2/ingress")["attached"])
    told = apply(labels)
    assert "✔ /web is deployed" in told
    assert f"  URL: {url}\n" in told
    assert site.get("web.example") == "one /", "at once, without waiting"

    misspelt = labels | {"HAPROXY_GROUP": "externl"}
    for options in (["--dry-run"], []):
        told = apply(misspelt, *options, code=ExitCode.REFUSED)
        assert f"{url} would no longer be served" in told
        assert "did you mean external?" in told
    told = apply({"HAPROXY_GROUP": "external", "HAPROXY_VHOST": "web.example"}, code=ExitCode.REFUSED)
    assert "did you mean HAPROXY_0_VHOST?" in told
    assert site.get("web.example") == "one /"

    apply(labels, "--no-wait", "--no-rollback", constraints=[["hostname", "LIKE", "nowhere"]])
    (stuck,) = site.marathon("GET", "/v2/deployments")
    closed_port = labels | {"HAPROXY_0_PORT": str(free_port())}
    told = apply(closed_port, "-f", "--accept", "not-served")
    assert f"this will replace the deployment {stuck['id']} of /web" in told
    assert "! /web is deployed" in told
    assert "/web is unchanged" in apply(closed_port)
