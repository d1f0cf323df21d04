"""Adds names to `mesosctl doctor`'s report of disconnected frameworks, of which `status` only knows the number."""

from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace

from mesosctl.apps.inspection.frameworks import choose_reference, select_marathons
from mesosctl.clients.apis import ClusterApis
from mesosctl.errors import MesosctlError
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.support.text import plural, printable

CAUSE = "no-owner"


def add_names(cluster: Cluster, causes: Sequence[Problem]) -> list[Problem]:
    """Return the causes with one for each disconnected framework. They are unchanged if the master cannot be asked."""
    unnamed = next((cause for cause in causes if cause.id == CAUSE), None)
    if not unnamed:
        return list(causes)

    try:
        with closing(ClusterApis(cluster, via_ssh=True)) as apis:
            frameworks = apis.master().list_frameworks()
            marathons = select_marathons(apis, frameworks)
    except MesosctlError:
        return list(causes)

    named = []
    for framework in frameworks:
        if framework.connected:
            continue
        evidence = f"the framework {framework.name} is disconnected, and has {plural(len(framework.tasks), 'task')}"
        fix = (
            "start its scheduler with the present credentials. If that registers under a new id, or is gone for good, "
            f"run: mesosctl framework remove {choose_reference(framework, frameworks)}"
        )
        if framework in marathons:
            fix = (
                "start Marathon again. If it has lost its state, stop these tasks with: "
                "mesosctl recover without-backup --end-tasks"
            )
        named.append(replace(unnamed, text=printable(evidence), fix=printable(fix)))

    position = causes.index(unnamed)
    return [*causes[:position], *(named or [unnamed]), *causes[position + 1 :]]
