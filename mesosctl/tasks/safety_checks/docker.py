"""Refuses to set up an agent's host if that would harm its Docker engine, or if no engine can be installed there.

The inventory's `docker.source` says where the engine comes from. `docker` means Docker's own repository, and `os` means
the operating system's repositories. With `none`, mesosctl installs no engine.
"""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.tasks.docker import daemon_change, daemon_json, image_store
from mesosctl.tasks.docker import repository as docker_repository
from mesosctl.tasks.docker.daemon_keys import DATA_ROOT, Needs, find_competing_flag, get_key


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield the refusals for all agents.

    Three things are checked: the change of daemon.json, whether installed software prevents a usable engine,
    and whether the package source works on the host's system.
    """
    for host in cluster.with_role(Role.AGENT):
        host_facts = facts.get(host.name)
        if not host_facts:
            continue
        yield from find_settings_refusals(cluster, host, host_facts)

        source = docker_repository.find_engine_origin(cluster, host_facts)
        if source != "none" and (reason := _explain_unusable_engine(host_facts.docker_engine)):
            yield Problem(
                "docker-engine",
                (host.name,),
                reason,
                "uninstall it, so that bootstrap can install a Docker engine; or set docker.source to none and "
                "remove docker from mesos.agent.containerizers",
            )

        # The host may already have an apt source for Docker's repository. mesosctl then uses the existing source, so
        # that source must include the inventory's channel, such as `stable`. apt calls a channel a `component`.
        apt_sources = docker_repository.find_existing_sources(cluster, host_facts)
        if (
            source == "docker"
            and apt_sources
            and cluster.docker.channel not in {item.component for item in apt_sources}
        ):
            yield Problem(
                "docker-channel",
                (host.name,),
                f"{apt_sources[0].file} has Docker's repository without its channel {cluster.docker.channel}",
                "add the channel to that file: apt does not accept the same repository in a second file with another "
                "key",
            )

        if source == "os" and not docker_repository.get_distribution_package(host_facts):
            yield Problem(
                "docker-package",
                (host.name,),
                f"no Docker package exists in the repositories of {host_facts.os_id}",
                "set docker.source to docker (Docker's own repository) or none (you install it)",
            )
        if source == "docker" and host_facts.os_id == "amzn":
            yield Problem(
                "docker-package",
                (host.name,),
                "Docker's repository does not support Amazon Linux",
                "set docker.source to os",
            )
        if source == "docker" and host_facts.family == "debian" and not host_facts.os_codename:
            yield Problem(
                "docker-release",
                (host.name,),
                "this release has no codename, which Docker's repository needs",
                "set docker.source to os",
            )


def find_settings_refusals(cluster: Cluster, host: Host, facts: Facts) -> Iterator[Problem]:
    """Yield a problem for each reason why the host's daemon.json must not be changed."""
    engine, hosts = facts.docker_engine, (host.name,)
    if daemon_json.is_unmanaged(cluster):
        return

    if cluster.docker.mirrors and "--registry-mirror" in engine.flags:
        what = f"Docker has --registry-mirror on its command line, and would not start with mirrors in {engine.config}"
        yield Problem("docker-mirrors", hosts, what, "move that mirror from Docker's options to docker.mirrors")

    if error := daemon_change.find_file_error(cluster, engine):
        what = f"cannot be changed, because {engine.config} is not valid: {error}"
        fix = "repair that file; Docker would not start again with it"
        if cluster.docker.mirrors or engine.own_mirrors:
            yield Problem("docker-mirrors", hosts, f"the registry mirrors {what}", fix)
        elif cluster.merge_docker_settings(host) or engine.own_settings:
            yield Problem("docker-settings", hosts, f"Docker's settings {what}", fix)
    elif engine.path:
        change = daemon_change.plan_change(cluster, host, facts)
        yield from _refuse_competing_flags(host.name, engine, change)
        yield from _refuse_harmful_change(host.name, engine, change)


def _refuse_competing_flags(host: str, engine: DockerFacts, change: daemon_change.DaemonChange) -> Iterator[Problem]:
    for key in change.new.declared:
        if engine.running and (flag := find_competing_flag(key, engine.flags)):
            what = f"Docker runs with {flag} on its command line, and would reject {key} in {engine.config}"
            fix = (
                f"leave {key} out of the inventory. Or remove the flag from Docker's options, which "
                f"`systemctl cat docker` shows, run `mesosctl drain {host}`, and restart Docker there"
            )
            yield Problem("docker-settings", (host,), what, fix)


def _refuse_harmful_change(host: str, engine: DockerFacts, change: daemon_change.DaemonChange) -> Iterator[Problem]:
    drain = f"run `mesosctl drain {host}`, and stop the host's other containers"
    resume = f"Then run `mesosctl bootstrap --limit {host}` and `mesosctl undrain {host}`"
    if engine.dependent_units:
        units = " ".join(engine.dependent_units)
        drain += f" and the units that depend on Docker ({units})"
        resume += ". Start those units only after that, because they would start Docker with its old settings"
    fix = f"{drain}. {resume}"

    if engine.has_data and (keys := change.list_keys(Needs.NO_DATA)):
        what = f"a change of {', '.join(keys)} would hide Docker's containers, images and volumes"
        keep = "keep the present value in the host's `docker_settings`"
        recipe = f"{keep}. Or {drain}. {_advise_on_data(engine, change)}. {resume}"
        yield Problem("docker-data", (host,), what, recipe, may_be_accepted=True)
        fix = f"{drain}. Move any data that you need. {resume}"

    if change.drain_reason and engine.info.get("ContainersRunning"):
        fix = f"if you did not mean this change, put the old value back. Otherwise {fix}"
        yield Problem("docker-containers", (host,), change.drain_reason, fix)
    elif change.list_keys(Needs.RESTART) and engine.running and not (engine.info or engine.pending_change):
        what = "Docker is not responding, so a restart for its new settings might stop containers"
        yield Problem("docker-settings", (host,), what, f"see its log on the host: journalctl -u {engine.service}")


def _advise_on_data(engine: DockerFacts, change: daemon_change.DaemonChange) -> str:
    if change.list_keys(Needs.NO_DATA) != [DATA_ROOT]:
        return "Save the data that you need, and accept that the rest stays behind"
    key = get_key(DATA_ROOT)
    source = engine.info.get(key.reported_as) or change.old.settings.get(DATA_ROOT, key.default)
    target = change.new.settings.get(DATA_ROOT, key.default)
    advice = (
        f"To keep the data, stop docker.socket and docker.service, and move the content of {source} to {target}. "
        "Containers with named volumes remember the old path, so you will have to create them again"
    )
    if images := image_store.describe_images_elsewhere(engine, change.new.settings):
        advice += f". Note that {images}"
    return advice


def _explain_unusable_engine(engine: DockerFacts) -> str:
    """Return why an agent cannot run containers with the Docker that is installed, or "" if nothing is in the way."""
    if engine.podman:
        return "podman-docker replaces the docker command, and conflicts with a Docker engine"
    if engine.package == "snap":
        return "agents cannot use Docker from a snap, because it cannot see the directories of tasks"
    return ""
