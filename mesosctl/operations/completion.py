"""Completes a cluster with what its inventory does not say. The runner and the Ansible roles share this."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.inventory import edition_choice
from mesosctl.model import Cluster, Role
from mesosctl.operations.parts import key_files, secret_key_file
from mesosctl.security import users, vault
from mesosctl.tasks.earlier_releases import shared_login
from mesosctl.tasks.marathon import secret_keys
from mesosctl.tasks.record.recall import recalled
from mesosctl.tasks.safety_checks.check import SurveyedRun
from mesosctl.tasks.settle import settled
from mesosctl.tasks.zookeeper import tls

_CONFIGURED = frozenset({"zookeeper", "mesos", "marathon"})
"""The components that write certificates, passwords and the way to ZooKeeper."""


def completed(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster with what its hosts know about it. Plans and checks see only this one. Changes nothing."""
    return edition_choice.chosen(settled(recalled(cluster, facts), facts), facts)


def for_run(survey: SurveyedRun, components: Collection[str], *, store: bool, makes_ssh_keys: bool = True) -> Cluster:
    """Return the cluster with the keys and the software that installing these components takes.

    The checks must have passed. With `store`, this machine keeps whatever is generated, before any host gets it.
    """
    cluster, facts = survey.cluster, survey.all_facts
    configures = not _CONFIGURED.isdisjoint(components)
    if store and "zookeeper_package" in components:
        from mesosctl.distribution import tarball  # also imports everything that downloads

        tarball.ensure_pinned(cluster, survey.facts)
    if store and configures and cluster.vault and survey.facts:
        vault.keep(cluster)
    if store and components:
        users.keep(cluster)
    if "ssh_keys" in components:
        choose_keys = key_files.completed if makes_ssh_keys else key_files.shared
        cluster = replace(cluster, keys=choose_keys(cluster, facts, store=store))
    if "mesos_package" in components:
        from mesosctl.distribution import bundled  # importing it takes a sixth of most commands' start

        cluster = bundled.ensure(cluster, survey.facts)
    # TLS and logins change in phases. Whatever is configured must work with the phase that the servers are in.
    if configures and survey.servers is not None:
        cluster = tls.as_found(cluster, facts)
        if cluster.vault and "mesos" in components:
            cluster = shared_login.as_found(cluster, facts, list(survey.facts))
    has_marathon = "marathon" in components and any(cluster.host(name).has(Role.MARATHON) for name in survey.facts)
    return secret_key_file.completed(cluster, facts, store=store, create=has_marathon and secret_keys.are_used(cluster))
