"""The checks that `mesosctl verify` runs for the ingress, the HAProxy that routes requests to apps by host name.

HAProxy must answer, its routes must match Marathon's current apps, and each route must lead to a task.
"""

import json

from testinfra.host import Host

from mesosctl.inspection.probes import probe_clients
from mesosctl.model import Cluster, Role
from mesosctl.support.text import list_some
from mesosctl.tasks.sections.ingress import Ingress
from mesosctl.verify.checks import check
from mesosctl.verify.http import fetch
from mesosctl.verify.services import assert_restarts_on_exit, assert_running, assert_starts_at_boot

TITLE = "Ingress"
UNUSED_HOST_NAME = "-.invalid"
"""A host name that no app can have. A request for this name gets the ingress's own error page."""


@check(Role.INGRESS)
def test_ingress_starts_with_the_host(host: Host) -> None:
    """The ingress starts with the host, and restarts if it exits"""
    assert_starts_at_boot(host, "mesos-ingress")
    assert_restarts_on_exit(host, "mesos-ingress")


@check(Role.INGRESS)
def test_ingress_answers(host: Host, cluster: Cluster) -> None:
    """HAProxy answers requests"""
    assert_running(host, "mesos-ingress")
    settings = cluster.settings(Ingress)
    # The ingress also serves HTTPS if it has a source of certificates: a secured cluster's own CA, the user, or ACME.
    has_tls = cluster.secure or settings.certificates or settings.acme
    ports = [("http", settings.http_port)]
    if has_tls:
        ports.append(("https", settings.https_port))

    for scheme, port in ports:
        answer = fetch(host, f"{scheme}://127.0.0.1:{port}", "/", login=None, name=UNUSED_HOST_NAME)
        assert b"No app has this host name" in answer.body, f"another program answers at port {port}"


@check(Role.INGRESS)
def test_ingress_follows_marathon(host: Host) -> None:
    """The ingress has Marathon's current routes"""
    assert_running(host, "mesos-ingress")
    # The status field `trouble` says why the ingress cannot keep its routes up to date. The field is empty if all is
    # well.
    trouble = json.loads(host.file("/run/mesos-ingress/status.json").content_string)["trouble"]
    assert not trouble, trouble


@check(Role.INGRESS)
def test_urls_lead_to_their_tasks(host: Host) -> None:
    """Each host name has its certificate, and leads to a task of its app"""
    assert_running(host, "mesos-ingress")
    # Run a shell program that sends the ingress one test request (a probe) for each routed host name. The parser's
    # argument `host` only labels the results, so the argument is left empty.
    output = host.run("sh -c %s", probe_clients.build_urls_program()).stdout
    probes = probe_clients.parse_url_results(host="", printed=output)
    failures = [probe.failure for probe in probes if probe.failure]
    assert not failures, list_some(failures, "URLs")
