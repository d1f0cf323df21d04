"""Completes the description of a cluster with SSH keys, secrets and software, just before hosts are set up from it.

Some changes must be made in phases, such as switching ZooKeeper to TLS. For those, this module sets the `Cluster` to
the phase that the hosts are in now, instead of the final phase.

This module may generate keys and download software, so it is called only after the safety checks have passed. Both
mesosctl's commands and its Ansible roles call it.
"""

from collections.abc import Collection
from dataclasses import replace

from mesosctl.model import Cluster, Role
from mesosctl.operations.parts import key_files, secret_key_file
from mesosctl.security import users, vault
from mesosctl.tasks.marathon import secret_keys
from mesosctl.tasks.mesos import shared_login
from mesosctl.tasks.safety_checks.check import SurveyedRun
from mesosctl.tasks.zookeeper import tls
lazy from mesosctl.distribution import bundled, tarball
lazy from mesosctl.distribution.packing import BackgroundPacking

_CONFIGURING_COMPONENTS = frozenset({"zookeeper", "mesos", "marathon"})
"""The components that write certificates, passwords and ZooKeeper's address into their configuration."""


def prepare_cluster_for_run(
    survey: SurveyedRun,
    components: Collection[str],
    *,
    store: bool,
    makes_ssh_keys: bool = True,
    packing: BackgroundPacking | None = None,
) -> Cluster:
    """Return the cluster with the keys and the software that are needed to install these components.

    `survey` has the cluster and the facts that have passed the safety checks. `survey.facts` covers the hosts of the
    run. `survey.all_facts` also covers the other servers.

    If `store` is true, new keys and passwords are saved on this machine before any host gets them, so that an
    interrupted run loses no secret. `store` is false in a dry run.

    If `makes_ssh_keys` is false, no SSH keys are generated, and only the cluster's existing keys are installed.

    `packing` is given if the runtime is already being packed in the background.
    """
    cluster, facts = survey.cluster, survey.all_facts
    writes_configuration = not _CONFIGURING_COMPONENTS.isdisjoint(components)

    if store and "zookeeper_package" in components:
        tarball.ensure_pinned(cluster, survey.facts)  # Downloads ZooKeeper, if a host needs the tarball.

    hosts_get_secrets = writes_configuration and cluster.vault and survey.facts
    if store and hosts_get_secrets:
        vault.store_vault(cluster)
    if store and components:
        users.store_users(cluster)

    if "mesos_package" in components:
        cluster = _attach_runtime(survey, packing, is_dry_run=not store)

    if "ssh_keys" in components:
        choose_keys = key_files.choose_keys_for_run if makes_ssh_keys else key_files.merge_keys_from_hosts
        cluster = replace(cluster, keys=choose_keys(cluster, facts, store=store))

    # `survey.servers` is None if the ZooKeeper, master and Marathon hosts outside the run were not contacted. In that
    # case it is unknown which phase those hosts are in, so the current phases cannot be kept.
    if writes_configuration and survey.servers is not None:
        cluster = _keep_current_phases(cluster, survey, components)

    # Marathon uses its "secret keys" to encrypt the secrets of apps.
    has_marathon = "marathon" in components and any(cluster.host(name).has(Role.MARATHON) for name in survey.facts)
    needs_secret_key = has_marathon and secret_keys.are_used(cluster)
    return secret_key_file.add_secret_keys(cluster, facts, store=store, create=needs_secret_key)


def _attach_runtime(survey: SurveyedRun, packing: BackgroundPacking | None, *, is_dry_run: bool) -> Cluster:
    """Return the cluster with mesosctl's own Mesos runtime, packed for each platform among the hosts."""
    if packing:
        # A host without a runtime gets one, whichever build that is. So its checks and its plan need not wait.
        are_all_new = not any(facts.runtimes for facts in survey.facts.values())
        if is_dry_run and are_all_new and packing.is_downloading():
            return bundled.attach_placeholders(survey.cluster, survey.facts)
        packing.finish()
    return bundled.attach_bundles(survey.cluster, survey.facts)


def _keep_current_phases(cluster: Cluster, survey: SurveyedRun, components: Collection[str]) -> Cluster:
    """Return the cluster in an intermediate state that is compatible with the servers as they run now.

    ZooKeeper's TLS settings and the agents' credentials change in phases, because a host that jumped to the final state
    could no longer talk to the other hosts. `mesosctl.operations.hooks` advances to the next phases during the run.
    """
    cluster = tls.keep_current_phase(cluster, survey.all_facts)
    # If the agents have shared a credential so far, keep it valid until every agent has its own.
    if cluster.vault and "mesos" in components:
        cluster = shared_login.keep_shared_login_while_needed(cluster, survey.all_facts, list(survey.facts))
    return cluster
