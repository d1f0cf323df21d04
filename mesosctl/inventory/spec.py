"""Defines `INVENTORY`, the root of the tree that describes all keys of an inventory.

mesosctl uses `INVENTORY` to read an inventory. It also generates the inventory's JSON Schema, its reference page and
the file that `mesosctl init` writes from `INVENTORY`.

Most keys correspond to a field of a class in `mesosctl.model`, and are declared on that field with `setting(...)`. Add
a new key there. This module only declares the top-level keys that have no field in the class `DeclaredCluster`.
"""

import re
from collections.abc import Iterator

from mesosctl.inventory import host_settings, spec_lists
from mesosctl.model import DeclaredCluster, Role, Ssh
from mesosctl.model.proxy import NO_PROXY
from mesosctl.model.ssh import SSH
from mesosctl.settings.fields import EMPTY_MAPPING, Key, collect_keys
from mesosctl.settings.kinds import Text
from mesosctl.settings.section import Section
from mesosctl.tasks.sections.ingress import Ingress
from mesosctl.tasks.sections.monitoring import Monitoring

EXTENDS = "extends"
NAME_KEYS = ("name", "cluster")
"""The two keys under which an inventory may give the cluster's name."""

COMPONENT_SECTIONS = {Role.MONITORING: Section(Monitoring), Role.INGRESS: Section(Ingress)}
"""The sections for optional services. Each section has the same name as the service's role.

`DeclaredCluster` has no fields for these sections. Their values are stored in its mapping `own`, keyed by their class.
"""

_COMPONENT_KEYS = (
    Key(
        Role.MONITORING,
        COMPONENT_SECTIONS[Role.MONITORING],
        "Prometheus on the hosts with the role monitoring, and what it reads on all hosts.",
        default=Monitoring(),
    ),
    Key(
        Role.INGRESS,
        COMPONENT_SECTIONS[Role.INGRESS],
        "HAProxy on the hosts with the role ingress, which serves apps at their service ports and host names.",
        default=Ingress(),
    ),
)

_EXTENDS_KEY = Key(
    EXTENDS,
    Text("the path of one file"),
    "A file with settings that several inventories share. Mappings are merged, and any other value in this file "
    "replaces the shared one.",
    default=None,
    example="common.yaml",
)

# The next three keys need no field of their own. When the inventory is loaded, `ssh` and `host_settings` are merged
# into the hosts, and `no_proxy` into `proxy`.
_SSH_KEY = Key(
    "ssh",
    SSH,
    "How to reach the hosts and become root on them. A host's own `ssh` wins, key by key.",
    default=Ssh(),
    common=True,
)
_HOST_SETTINGS_KEY = Key(
    host_settings.KEY,
    host_settings.HOST_SETTINGS,
    "Settings of single hosts, and of named sets of hosts, that differ from `mesos.agent`.",
    default=EMPTY_MAPPING,
    example="{databases: {hosts: [a1, a2], zone: fra-1}, a3: {work_dir: /srv/mesos}}",
)
_NO_PROXY_KEY = Key(
    "no_proxy", NO_PROXY, "The same as `proxy.no_proxy`, for a proxy that is one address.", default=None
)


def _list_top_level_keys() -> Iterator[Key]:
    """Yield all top-level keys, in the order of the reference page.

    The keys without a field are inserted among the keys of `DeclaredCluster`'s fields.
    """
    inserted_after = {
        "name": (_EXTENDS_KEY,),
        "defaults": spec_lists.KEYS,
        "hardening": (_SSH_KEY,),
        "hosts": (_HOST_SETTINGS_KEY,),
        "proxy": (_NO_PROXY_KEY,),
    }
    for key in collect_keys(DeclaredCluster):
        yield key
        yield from inserted_after.get(key.name, ())
    yield from _COMPONENT_KEYS


INVENTORY = Section(DeclaredCluster, keys=_list_top_level_keys())
"""The description of the whole inventory. It parses the YAML into values, from which the cluster is then assembled."""


_SSH_KEYS_BY_FOREIGN_WORD = {
    **dict.fromkeys(("username", "login"), "user"),
    **dict.fromkeys(("key_file", "key_path", "private_key", "private_key_file", "identity_file"), "key"),
    **dict.fromkeys(("bastion", "jump_host", "proxy_jump"), "jump"),
    **dict.fromkeys(("become_pass", "become_password", "sudo_pass"), "sudo_password"),
    "become": "sudo",
    "pass": "password",
}
"""What other tools call the keys of `ssh`."""


def find_ssh_key(word: str) -> str:
    """Return the path of the SSH setting that a word means, such as `ssh.user` for `user` or `ansible_user`, or ""."""
    bare = re.sub(r"^(ansible_|remote_)?(ssh_)?", "", word.lower().replace("-", "_"))
    key = _SSH_KEYS_BY_FOREIGN_WORD.get(bare, bare)
    # An address is more likely that of a host.
    return f"ssh.{key}" if key in SSH.keys and key != "address" else ""


def find_key_path(word: str) -> str:
    """Return the full path of the key named `word`, such as `mesos.quorum` for `quorum`.

    Returns "" unless exactly one section has such a key.
    """
    paths = list(_find_paths(INVENTORY, "", word))
    return paths[0] if len(paths) == 1 else ""


def _find_paths(section: Section, prefix: str, word: str) -> Iterator[str]:
    for key in section.keys.values():
        if word in (key.name, *key.synonyms):
            yield prefix + key.name
        if isinstance(key.kind, Section):
            yield from _find_paths(key.kind, f"{prefix}{key.name}.", word)
