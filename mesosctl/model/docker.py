"""The inventory's section `docker`: the Docker engine of the agents, and the registries that it pulls images from."""

from collections.abc import Mapping
from dataclasses import field
from functools import partial
from typing import Any

from mesosctl.settings import formats as form
from mesosctl.settings.cautions import Caution, is_added, is_changed, is_lowered
from mesosctl.settings.docker_daemon import DAEMON_SETTINGS
from mesosctl.settings.fields import EMPTY_MAPPING, inventory_key, setting
from mesosctl.settings.kinds import BOOLEAN, ListOf, MapOf, one_of
from mesosctl.settings.references import COPIED_SECRET
from mesosctl.settings.section import Section
from mesosctl.settings.values import Secret
from mesosctl.support.frozen import frozen

_LOGS_GO_SOONER = "Containers' older output will be deleted sooner."


@frozen(kw_only=True)
class RegistryLogin:
    """An entry of `docker.logins`: the credentials for one registry of images."""

    username: str = field(metadata=inventory_key(form.REGISTRY_USER, "User name.", example="deploy"))
    password: Secret = field(
        metadata=inventory_key(COPIED_SECRET, "Password or access token.", example="env:REGISTRY_PASSWORD")
    )


@frozen(kw_only=True)
class DockerSettings:
    """The section `docker`."""

    source: str = setting(
        "auto",
        one_of("auto", "os", "docker", "none"),
        "Where the Docker engine is installed from. `auto` is the system's package on Debian, and Docker's "
        "repository on RHEL. With `none`, you install it yourself.",
        common=True,
    )
    """`os` is the package docker.io of Debian and Ubuntu. The RHEL family has no engine in its own repositories."""
    repository: str = setting("https://download.docker.com", form.HTTP_URL, "Docker's repository, or a mirror of it.")
    rpm_folder: str = setting(
        "auto",
        one_of("auto", "rhel", "centos"),
        "The folder of Docker's repository that hosts of the RHEL family use. `auto` chooses rhel on RHEL itself "
        "and on release 8, and centos otherwise.",
    )
    channel: str = setting("stable", form.WORD, "Channel of the repository.")
    gpg_key: str | None = setting(
        None,
        form.HTTP_URL,
        "Address of the repository's signing key. Default: the key under `repository`.",
        example="https://mirror.example.com/docker/gpg",
    )
    logins: Mapping[str, RegistryLogin] = setting(
        EMPTY_MAPPING,
        MapOf(form.REGISTRY, Section(RegistryLogin), "a mapping of registries to logins"),
        "Logins with which agents pull images, by registry; Docker Hub is docker.io. Needs the bundled runtime.",
        example="{registry.example.com: {username: deploy, password: env:REGISTRY_PASSWORD}}",
    )
    """Each key is a registry as it appears in image names, such as `registry.example.com:5000`."""
    mirrors: tuple[str, ...] = setting(
        (),
        ListOf(form.MIRROR, example="https://mirror.example.com"),
        "Registries that are asked for the images of Docker Hub first.",
        example="[https://mirror.example.com:5000]",
    )
    authorities: Mapping[str, str] = setting(
        EMPTY_MAPPING,
        MapOf(form.REGISTRY, form.AUTHORITIES, "a mapping of registries to files with certificates"),
        "The file with the CA certificate of each registry or mirror that has a private CA.",
        example="{registry.example.com: registry-ca.pem}",
    )
    """The values are the certificates as PEM, not the paths of their files. The keys are registries, as in `logins`."""
    live_restore: bool | None = setting(
        None,
        BOOLEAN,
        "Leave Docker's `live-restore` on, so that containers survive its restarts. Needs the bundled runtime.",
        example="true",
    )
    settings: Mapping[str, Any] = setting(
        EMPTY_MAPPING,
        DAEMON_SETTINGS,
        "Settings for the agents' daemon.json, under Docker's own keys.",
        example="{data-root: /srv/docker}",
        cautions=[
            Caution(
                lambda old, new: new is False,
                "After the next reboot, containers on a bridge may not reach other hosts.",
                entry="iptables",
            ),
            Caution(
                lambda old, new: new is False, "Containers on a bridge may not reach other hosts.", entry="ip-masq"
            ),
            Caution(is_added, "Whoever reaches the added socket may be able to run commands as root.", entry="hosts"),
            Caution(
                is_added,
                "Images from the added registry will be accepted without verified TLS.",
                entry="insecure-registries",
            ),
            Caution(is_changed, "Docker will not find the images and volumes in the old directory.", entry="data-root"),
            Caution(is_lowered, _LOGS_GO_SOONER, entry="log-opts.max-size"),
            Caution(partial(is_lowered, unset=1), _LOGS_GO_SOONER, entry="log-opts.max-file"),
        ],
    )
