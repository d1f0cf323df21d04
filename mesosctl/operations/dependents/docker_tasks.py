"""Restarts Docker on an agent, and waits until Marathon has replaced the tasks that the restart has killed.

Some restarts of the Docker daemon kill its containers. mesosctl makes such restarts on one agent at a time, and lets
the apps recover before it moves on to the next agent.
"""

from collections.abc import Callable, Collection, Mapping, Sequence

from mesosctl.clients.state import AppState
from mesosctl.engine.run import Run
from mesosctl.model import Host
from mesosctl.model.report import HostFailure
from mesosctl.operations.dependents import after, listing
from mesosctl.operations.dependents.listing import Listing
from mesosctl.support.polling import wait_until
from mesosctl.support.text import list_some


def restart_and_wait(
    marathon_hosts: Sequence[Host], run: Run, host: Host, restart: Callable[[], None]
) -> HostFailure | None:
    """Call `restart`, and wait until the host's Docker apps have as many ready instances as before.

    `marathon_hosts` are the hosts that may be asked for the list of apps.

    Returns None on success, and a failure if the apps do not recover in time. If Marathon does not answer at the start,
    Docker is not restarted, and a failure is returned too.
    """
    # `after` is the module that checks the apps after an operation. This function uses the same time limits.
    listed = wait_until(
        lambda: listing.fetch_in_run(run, marathon_hosts), timeout=after.SETTLE_SECONDS, interval=after.POLL_SECONDS
    )
    if not listed:
        return _make_failure(
            "Docker was not restarted: Marathon does not answer, so nothing would replace the tasks that the restart "
            "stops"
        )

    # Note the ready tasks on this host, which the restart will kill.
    agent = run.facts[host.name].mesos.agent
    hostnames = {*host.aliases, agent.flags.get("hostname") if agent else None}
    apps_before_restart = _decode_docker_apps(listed)
    killed_tasks: set[str] = set()
    for app in apps_before_restart.values():
        for instance in app.instances:
            if instance.ready and instance.host in hostnames:
                killed_tasks.add(instance.task)

    restart()
    if not (killed_tasks and run.is_alive(host.name)):
        return None

    # Until Marathon answers again, assume that nothing has been replaced. Passing the old list as the current list
    # gives exactly that: every app that needs a replacement for a killed task.
    recovering = _find_recovering_apps(apps_before_restart, apps_before_restart, killed_tasks)

    def have_recovered() -> bool:
        if current := listing.fetch_in_run(run, marathon_hosts):
            recovering[:] = _find_recovering_apps(apps_before_restart, _decode_docker_apps(current), killed_tasks)
        return not recovering

    with run.show_waiting(host, f"new tasks of {list_some(recovering, 'apps')}"):
        if wait_until(have_recovered, timeout=after.SETTLE_SECONDS, interval=after.POLL_SECONDS):
            return None
    return _make_failure(
        f"{list_some(recovering, 'apps')} did not recover within {after.SETTLE_SECONDS:g} s of the restart of Docker"
    )


def _decode_docker_apps(listed: Listing) -> dict[str, AppState]:
    apps = [app for app in listed.apps if (app.get("container") or {}).get("type") == "DOCKER"]
    return after.decode_states(Listing(apps=apps))


def _find_recovering_apps(
    before: Mapping[str, AppState], now: Mapping[str, AppState], killed_tasks: Collection[str]
) -> list[str]:
    """Return the ids of the apps that have not replaced their killed tasks yet.

    Marathon may still list a killed task as running, so such a task never counts as ready.
    """
    recovering = []
    for id, app in before.items():
        if id in now and any(instance.task in killed_tasks for instance in app.instances):
            ready = sum(instance.ready and instance.task not in killed_tasks for instance in now[id].instances)
            if ready < min(app.ready_count, now[id].desired_instances):
                recovering.append(id)
    return sorted(recovering)


def _make_failure(message: str) -> HostFailure:
    fix = "`mesosctl doctor` shows the cause. Fix it first, because the next run continues with the other agents"
    return HostFailure(cause="apps-not-ready", message=message, fix=fix)
