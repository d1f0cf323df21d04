"""One fault, from a green cluster to a green cluster, and what is counted meanwhile."""

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from mesosctl.clients.marathon import MarathonClient
from mesosctl.support.polling import wait_until
from mesosctl.transport.http.client import HttpClient
from tests.chaos import tasks
from tests.chaos.faults import DISK_AGENT, OTHER_AGENT, Fault, Site, place_wanderer
from tests.chaos.report import Round, requests
from tests.chaos.traffic import Traffic
from tests.cluster.campaign import MASTERS
from tests.cluster.conftest import Cluster

HELD = 30.0
"""Seconds that a fault lasts which does not pass at once: three times the session timeout of masters and Marathons."""
LIMIT = 300.0
"""Seconds until all must be well again."""
REPLACEMENT_LIMIT = 60.0
"""Seconds until the task of a lost host must run elsewhere: less than Apache Mesos' timers need."""
STEADY = 15.0
"""Seconds that the cluster must stay green: what was killed is missed only after its session with ZooKeeper."""


def marathons(cluster: Cluster) -> dict[str, str]:
    """Their addresses, by host."""
    return {host: f"http://{cluster.lab.host(host).address}:8080" for host in MASTERS}


def marathon(cluster: Cluster, without: str = "") -> MarathonClient:
    """`without`: the host that is not asked."""
    return MarathonClient([HttpClient(url) for host, url in marathons(cluster).items() if host != without])


def one_round(site: Site, fault: Fault) -> Round:
    """Raises what `steps.TROUBLE` names; the fault has ended then, too."""
    cluster = site.cluster
    site.green()
    hit = fault.choose(site)
    try:
        return _measured(site, fault, hit, tasks.App(cluster, site.marathon))
    finally:
        if fault.afterwards:
            fault.afterwards(site, hit)


def _measured(site: Site, fault: Fault, hit: str, app: tasks.App) -> Round:
    cluster = site.cluster
    before = app.start()
    if fault.stays_off:
        place_wanderer(site)
    replaced = None
    orders = fault.late_orders(cluster, site.marathon, hit) if fault.late_orders else None
    addresses = {host.name: host.address for host in cluster.lab.hosts}
    traffic = Traffic(marathons(cluster), addresses, tasks.APP["id"])
    enough = threading.Event()
    end = fault.end
    with ThreadPoolExecutor(1) as pool:
        try:
            time.sleep(3)  # until it knows all tasks
            fault.begin(site, hit)
            traffic.restart_count()
            since = time.monotonic()
            place = hit if fault.pinned else None
            runs = pool.submit(tasks.seconds_to_run, marathon(cluster, without=hit), place, LIMIT, enough)
            if fault.stays_off and wait_until(
                lambda: tasks.runs_wanderer(cluster, DISK_AGENT), timeout=REPLACEMENT_LIMIT, interval=0.5
            ):
                replaced = time.monotonic() - since
            if end:
                time.sleep(HELD)
                if orders:
                    orders.send()
                since = time.monotonic()
                end(site, hit)
                end = None
            green = seconds_to_green(lambda: bool(cluster.status()["green"]), since)
            now = app.settle()
            new_task = runs.result()
        finally:
            enough.set()
            counts = traffic.close()
            if end:
                end(site, hit)
    deposed = orders.effects() if orders else None
    app.remove()
    not_replaced = [tasks.WANDERER["id"]] if fault.stays_off and replaced is None else []
    return Round(
        fault=fault.name,
        hit=hit,
        app_hit=requests(counts, hit, api=False, others=False),
        app_others=requests(counts, hit, api=False, others=True),
        api_hit=requests(counts, hit, api=True, others=False),
        api_others=requests(counts, hit, api=True, others=True),
        new_task=new_task,
        green=green,
        twice=tasks.twice(now),
        lost=tasks.lost(before, now, OTHER_AGENT if fault.powerless else None) + not_replaced,
        deposed=deposed,
        replaced=replaced,
    )


def seconds_to_green(
    is_green: Callable[[], bool], since: float, clock: Callable[[], float] = time.monotonic
) -> float | None:
    """After how many seconds the cluster was green and stayed so; None where it was not within the limit."""
    first: float | None = None
    while first is not None or clock() - since < LIMIT:
        asked = clock()
        if not is_green():
            first = None
        elif first is None:
            first = clock()
        elif asked - first >= STEADY:
            return first - since
    return None
