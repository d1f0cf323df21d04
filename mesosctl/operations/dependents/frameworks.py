"""Finds the frameworks that the masters' new configuration would lock out."""

import base64
import json
from collections.abc import Iterator, Mapping
from typing import Any

from mesosctl.engine.probe import ask_without_failing
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.vault import AGENT, MARATHON, OPERATOR
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem
from mesosctl.tasks.common import configuration_directory
from mesosctl.tasks.common.local_http import pack_output, unpack_json_object
from mesosctl.tasks.mesos import security, service
from mesosctl.templates.filters import sh

FRAMEWORK_LOCKOUT = "framework-lockout"


def find_refusals(context: ClusterReader) -> list[Problem]:
    """Return a refusal if a run that configures the selected hosts would lock out a framework that is registered."""
    cluster, facts = context.cluster, context.facts
    masters = (host for host in cluster.with_role(Role.MASTER) if host.name in facts)
    running = [host for host in masters if service.MASTER in facts[host.name].running]
    selected = [host for host in running if host in context.limit.hosts]
    if not (cluster.mesos.authentication and any(_may_have_frameworks(cluster, facts[host.name]) for host in selected)):
        return []

    with context.on(*running).open_run() as run:
        answers, _ = ask_without_failing(run, running, lambda host: _build_query(cluster, host))
    # Only the leader answers with frameworks. Without a leader, none is connected.
    responses = (unpack_json_object(answer.first("frameworks")) for answer in answers.values())
    frameworks = [framework for response in responses for framework in response.get("frameworks", ())]
    # A change of Marathon's principal has a safety check of its own.
    marathons = filter(None, (host_facts.mesos.marathon for host_facts in facts.values()))
    marathon_principals = {marathon.flags.get("mesos_authentication_principal") for marathon in marathons}
    frameworks = [framework for framework in frameworks if framework.get("principal", "") not in marathon_principals]

    lockouts: dict[str, None] = {}
    for host in (host for host in selected if host.name in answers):
        present = _parse_credentials(answers[host.name].first("credentials"))
        lockouts |= dict.fromkeys(describe_lockouts(cluster, present, frameworks))
    if not lockouts:
        return []

    what = f"frameworks would be locked out, although their tasks keep running: {'; '.join(lockouts)}"
    fix = (
        "correct the inventory, or the variable or file with the secret. To retire a framework, first stop its "
        "scheduler and run: mesosctl framework remove PRINCIPAL"
    )
    return [Problem(FRAMEWORK_LOCKOUT, (), what, fix, may_be_accepted=True)]


def describe_lockouts(cluster: Cluster, present: Mapping[str, str], frameworks: list[dict[str, Any]]) -> Iterator[str]:
    """Yield why each framework could not register again. `present` has a master's secrets, by principal."""
    authentication = cluster.mesos.authentication
    assert authentication
    desired = security.list_credentials(cluster, authentication)

    for framework in frameworks:
        name, principal = framework.get("name"), framework.get("principal", "")
        # Marathon gets its secret from mesosctl, and replacing the generated passwords is the purpose of a rotation.
        is_generated = cluster.vault and principal in (OPERATOR, AGENT, MARATHON)
        if principal not in present or principal == authentication.marathon or is_generated:
            continue

        declared = cluster.frameworks.get(principal)
        roles = framework.get("roles") or [framework.get("role") or "*"]
        if principal not in desired:
            yield f"{name} uses the principal `{principal}`, which is removed"
        elif desired[principal].reveal() != present[principal]:
            yield f"{name} uses the secret of `{principal}`, which changes"
        elif declared and framework.get("connected", True) and roles != [declared.role]:
            yield f"{name} uses the role {', '.join(roles)}, but may use only {declared.role}"


def _may_have_frameworks(cluster: Cluster, facts: Facts) -> bool:
    """Return whether a master has or gets other principals than the generated ones. If not, it need not be asked."""
    return bool(cluster.frameworks or not facts.mesos.principals <= {OPERATOR, AGENT, MARATHON})


def _build_query(cluster: Cluster, host: Host) -> str:
    credentials = sh(f"{configuration_directory(cluster)}/credentials")
    return (
        f'tell credentials "$(base64 -w 0 {credentials} 2>/dev/null)"\n'
        f'tell frameworks "$({pack_output(service.build_frameworks_query(cluster, host))})"\n'
    )


def _parse_credentials(encoded: str) -> dict[str, str]:
    try:
        return {entry["principal"]: entry["secret"] for entry in json.loads(base64.b64decode(encoded))["credentials"]}
    except ValueError, LookupError, TypeError:
        return {}
