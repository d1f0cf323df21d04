"""Lets an interactive `bootstrap` rename the cluster, by asking where a script needs `--accept cluster-name`."""

from __future__ import annotations

from dataclasses import replace

from mesosctl.model import Cluster
from mesosctl.model.state import ClusterState, is_inventory_listed
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.setup.bootstrap import Bootstrap, BootstrapPlan
from mesosctl.tasks.record import renaming
from mesosctl.tasks.safety_checks.identity import CLUSTER_NAME


def is_renaming_intended(cluster: Cluster) -> bool:
    """Whether the name was changed in the cluster's own inventory.

    A new name in another file is more likely a copy for a second cluster, whose addresses were not changed.
    """
    inventories = ClusterState(cluster.state_dir).inventories
    return renaming.uses_former_folder(cluster) and is_inventory_listed(cluster.path, inventories)


class RenamingBootstrap(Bootstrap):
    """A `Bootstrap` whose question asks for consent to the new name too."""

    waived_checks = (CLUSTER_NAME,)

    def plan(self, context: ClusterReader) -> BootstrapPlan:
        cluster = context.cluster
        assert cluster.record
        question = f"Rename the cluster {cluster.record.name} to {cluster.name}, and make these changes?"
        return replace(super().plan(context), question=question)
