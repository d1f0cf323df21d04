"""Quick detection in whole clusters: a lost host is replaced within seconds, and nothing else is taken for one."""

from __future__ import annotations

import pytest

from tests.unit.simulation.lost_site import MakeSite, Site, make_site
from tests.unit.simulation.world import Firewall

__all__ = ["make_site"]  # a fixture

QUICK_SECONDS, QUICK_FAILOVER_SECONDS = 16, 45
PATIENT_SECONDS = 60
"""Less than the usual timers allow an agent, however its pings fall."""
FIREWALLS = pytest.mark.parametrize("firewall", [None, *Firewall])
VOLUME = {"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}


@FIREWALLS
def test_a_lost_host_is_replaced_quickly(make_site: MakeSite, firewall: Firewall | None) -> None:
    site = make_site(2, firewall)
    site.power_off(site.hosts[0])
    site.wait(QUICK_SECONDS)
    assert site.replaced() == 1


def test_a_host_that_is_lost_with_the_leaders_is_replaced_quickly(make_site: MakeSite) -> None:
    site = make_site()
    site.power_off(site.hosts[0])
    site.lose_leaders()
    site.wait(QUICK_FAILOVER_SECONDS)
    assert site.replaced() == 1


def test_a_host_that_falls_silent_after_its_agent_has_stopped_is_replaced_quickly(make_site: MakeSite) -> None:
    site = make_site()
    site.hosts[0].agent.kill()
    site.wait(5)
    site.power_off(site.hosts[0])
    site.wait(QUICK_SECONDS)
    assert site.replaced() == 1


@pytest.mark.parametrize("seconds", [3, 9, 11, 200])
def test_a_host_that_reboots_has_its_task_replaced_once(make_site: MakeSite, seconds: int) -> None:
    site = make_site()
    site.power_off(site.hosts[0])
    site.wait(seconds)
    site.power_on(site.hosts[0])
    site.wait(30)
    assert (site.replaced(), site.containers(), len(site.leader.master.state.agents)) == (1, 3, 3)


@FIREWALLS
@pytest.mark.parametrize("with_failover", [False, True])
@pytest.mark.parametrize("is_frozen", [False, True])
def test_an_agent_that_restarts_or_is_busy_keeps_its_task(
    make_site: MakeSite, firewall: Firewall | None, with_failover: bool, is_frozen: bool
) -> None:
    site = make_site(3, firewall)
    host = site.hosts[0]
    if is_frozen:
        host.agent.stop()
        site.world.clock.after(PATIENT_SECONDS, host.agent.resume)
    else:
        host.agent.kill()
        host.start_soon(PATIENT_SECONDS)
    if firewall is Firewall.WHILE_CLOSED:
        site.wait(6)  # if the leader is lost before it has noticed this firewall, nothing tells it from a lost host
    if with_failover:
        site.lose_leaders()
    site.wait(PATIENT_SECONDS + 30)
    assert site.is_untouched()


def test_an_agent_that_stays_down_still_becomes_unreachable(make_site: MakeSite) -> None:
    site = make_site()
    site.hosts[0].agent.kill()
    site.wait(100)
    assert site.replaced() == 1


def test_a_short_outage_and_a_pause_of_the_master_do_not_add_up(make_site: MakeSite) -> None:
    site = make_site()
    leader = site.leader
    site.cut("h0")
    site.wait(4)
    leader.stop()
    site.wait(5)
    leader.resume()
    site.wait(1)
    site.heal("h0")
    site.wait(30)
    assert site.is_untouched()


@pytest.mark.parametrize(("hosts", "lost", "replaced"), [(2, 2, 0), (3, 2, 0), (5, 2, 0), (6, 2, 2), (6, 3, 0)])
def test_many_silent_hosts_are_left_to_the_usual_timers(
    make_site: MakeSite, hosts: int, lost: int, replaced: int
) -> None:
    site = make_site(hosts)
    site.cut(*(host.name for host in site.hosts[:lost]))
    site.wait(PATIENT_SECONDS)
    assert (site.replaced(), len(site.leader.master.state.unreachable)) == (replaced, replaced)
    site.wait(40)
    assert len(site.leader.master.state.unreachable) == lost


@pytest.mark.parametrize("hosts", [1, 3])
@pytest.mark.parametrize("with_failover", [False, True])
def test_a_master_that_is_cut_off_waits_also_for_the_last_agent(
    make_site: MakeSite, hosts: int, with_failover: bool
) -> None:
    site = make_site(hosts)
    site.cut(*(host.name for host in site.hosts))
    if with_failover:
        site.lose_leaders()
    site.wait(40 if with_failover else 7)
    for host in site.hosts[1:]:
        site.heal(host.name)
    site.wait(PATIENT_SECONDS - 10)
    assert site.is_untouched()


def cut_power(site: Site, *, returning: int, after: float = 10) -> None:
    """Switch off all hosts and the leaders, and switch the last `returning` hosts on again."""
    for host in site.hosts:
        site.power_off(host)
    site.lose_leaders()
    site.wait(after)
    for host in site.hosts[-returning:]:
        site.power_on(host)


@pytest.mark.parametrize(("hosts", "off", "after"), [(2, 1, 10), (4, 1, 10), (5, 2, 10), (2, 1, 200)])
def test_a_starting_cluster_waits_a_while_for_its_slowest_hosts(
    make_site: MakeSite, hosts: int, off: int, after: float
) -> None:
    site = make_site(hosts)
    cut_power(site, returning=hosts - off, after=after)
    site.wait(85)
    state = site.leader.master.state
    assert (len(state.agents), len(state.recovered), len(state.unreachable)) == (hosts - off, off, 0)

    site.wait(60)
    assert (len(state.unreachable), site.replaced(), site.containers()) == (off, hosts, hosts)


def test_an_overdue_agent_is_not_lost_if_its_host_responds(make_site: MakeSite) -> None:
    site = make_site(2)
    cut_power(site, returning=1)
    site.heal("h0")
    site.wait(200)
    assert not site.leader.master.state.unreachable


def test_an_overdue_agent_is_not_lost_if_a_firewall_may_hide_its_host(make_site: MakeSite) -> None:
    site = make_site(2, Firewall.ALWAYS)
    cut_power(site, returning=1)
    site.wait(200)
    assert not site.leader.master.state.unreachable


def test_an_instance_with_a_volume_waits_for_its_host(make_site: MakeSite) -> None:
    site = make_site(container={"type": "MESOS", "volumes": [VOLUME]})
    site.cut("h0")
    site.wait(QUICK_SECONDS)
    assert len(site.running()) == 2
    site.wait(200)
    assert (site.replaced(), site.containers()) == (0, 3)
    site.heal("h0")
    site.wait(60)
    assert site.is_untouched()


def test_the_unreachable_strategy_counts_from_the_detection(make_site: MakeSite) -> None:
    site = make_site(unreachableStrategy={"inactiveAfterSeconds": 60, "expungeAfterSeconds": 600})
    site.cut("h0")
    site.wait(65)
    assert (len(site.running()), site.replaced()) == (2, 0)
    site.wait(QUICK_SECONDS)
    assert site.replaced() == 1


@pytest.mark.parametrize("with_failover", [False, True])
@pytest.mark.parametrize("expunge", [0, 3600])
def test_the_surplus_goes_when_the_host_returns(make_site: MakeSite, with_failover: bool, expunge: int) -> None:
    site = make_site(unreachableStrategy={"inactiveAfterSeconds": 0, "expungeAfterSeconds": expunge})
    site.cut("h0")
    if with_failover:
        site.lose_leaders()
    site.wait(QUICK_FAILOVER_SECONDS)
    assert site.containers() == 4
    site.heal("h0")
    for _ in range(30):
        site.wait(1)
        assert len(site.running()) >= 3
    assert (len(site.running()), site.containers()) == (3, 3)
