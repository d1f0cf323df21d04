"""Opens the ports that a new version needs before its services start, and closes them again in a rollback."""

import shlex
from dataclasses import replace

from mesosctl import tasks
from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.common.former_version import BACKUP_DIR
from mesosctl.tasks.firewall import edit, rules

STAGE = replace(tasks.get_stage("prepare"), title="Firewall", components=("firewall",))
OPENED = f"{BACKUP_DIR}/opened-rules"
"""The rules that the upgrade has added, as lines `STORE ZONE PORTS,SOURCE`.

Only these are removed by a rollback. Rules for a host that has joined since must stay.
"""

_CLOSE = f"""
cut -d ' ' -f 1,2 {OPENED} | sort -u | while read -r _group; do
	remove_rules $_group $(sed -n "s|^$_group ||p" {OPENED} | sort -u) </dev/null || exit
done && rm {OPENED}"""


def make_opening_step() -> Step:
    """Return the step that adds the missing rules. It must follow the step that keeps the previous version."""
    return Step(STAGE, _list_opening_resources)


def _list_opening_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    missing = rules.list_missing_rules(cluster, host, facts)
    if not (missing and host.roles):
        return []

    resources = tasks.resources_of(STAGE, cluster, host, facts)
    # A rule that was added before and has got lost is needed by the previous version too.
    lines = [
        f"{rule.store} {rule.zone} {rule.ports},{rule.source}" for rule in missing if rule not in facts.firewall.added
    ]
    if not lines:
        return resources

    print_lines = f"printf '%s\\n' {shlex.join(lines)}"
    note = Command(
        name="list of the new firewall rules, for a rollback",
        check=f"[ -f {OPENED} ] && ! {print_lines} | grep -qvxF -f {OPENED}",
        apply=f"{print_lines} >>{OPENED}",
    )
    return [note, *resources]


def list_closing_resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the command that removes the rules which the upgrade has added."""
    if not facts.firewall.added:
        return []
    name = "removal of the new version's firewall rules"
    return [Command(name=name, check=f"[ ! -e {OPENED} ]", apply=edit.read_functions() + _CLOSE)]
