"""Ends a cluster's first start with the test container of `doctor`.

Afterwards, a mark on the tested agent spares later starts the test. A failed or interrupted test leaves no mark.
"""

from dataclasses import replace

from mesosctl.engine.probe import ask_without_failing
from mesosctl.facts.mesos import CONTAINER_TESTED
from mesosctl.inspection.doctor import container_starts
from mesosctl.model import Host, Role
from mesosctl.model.purpose import UNMENTIONED, Purpose, Topic
from mesosctl.model.report import HostFailure, HostReport
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.resources.types import Command
from mesosctl.tasks.docker.container_probe import ProbeResult

MARK_REMOVAL = Command(
    name=f"file {CONTAINER_TESTED}",
    check=f"[ -e {CONTAINER_TESTED} ]",
    apply="false",
    revert=f"rm {CONTAINER_TESTED}",
    purpose=Purpose(Topic.DATA, undo="forget that a test container has run", brief=UNMENTIONED),
)
"""The resource with which `reset` makes the next start a first one."""


def choose_untested_agent(context: ClusterReader) -> Host | None:
    """Return the agent to test, or None if the test has been made, or only a part of the cluster is started."""
    agents = container_starts.list_docker_agents(context.cluster, context.cluster.hosts)
    is_tested = any(facts.mesos.has_tested_container for facts in context.facts.values())
    is_whole_cluster = context.selects_all_hosts and context.limit.stages is None
    return agents[0] if agents and is_whole_cluster and not is_tested else None


def run_test(context: ClusterWriter, agent: Host, report: HostReport) -> None:
    """Start the test container on an agent, and add the result to its report. Only a certain failure counts as one."""
    # A Marathon host connects to the container's port.
    others = [host for host in context.cluster.with_role(Role.MARATHON) if host != agent][:1]
    with replace(context.on(agent, *others), skipped_facts=frozenset()).open_run() as run:
        run.gather()
        unanswered = ProbeResult(unchecked="the host or its Docker does not answer")
        result = dict(container_starts.probe_containers(run, [agent])).get(agent.name, unanswered)
        problem = container_starts.describe_result(run, agent.name, result)

        if problem and result.failure and not result.is_timeout:
            message = f"{problem.title}: {problem.text}"
            report.failure = HostFailure(cause=problem.id, message=message, fix=f"{problem.fix}. Then run this again")
            return
        ask_without_failing(run, [agent], lambda host: f": >{CONTAINER_TESTED}\n")

    warning = problem and f"warning: {problem.title}: {problem.text}. `mesosctl doctor` repeats this test"
    report.notes.append(warning or "Docker has run a test container")
