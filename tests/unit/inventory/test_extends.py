"""An inventory that extends a shared file: how it is read, and how mesosctl edits it."""

from pathlib import Path

import pytest

from mesosctl.ansible.inventory import AnsibleInventory
from mesosctl.errors import RefusedError
from mesosctl.inventory import edit, proxy_edit
from mesosctl.inventory.effective import list_effective_settings
from mesosctl.inventory.extends import read_with_shared_files
from mesosctl.inventory.load import Loaded, read, read_bytes
from mesosctl.model import DeclaredCluster, ProxyUrl
from mesosctl.model.record import Member

INVENTORY, SHARED = Path("prod/inventory.yaml"), Path("prod/../common.yaml")
HOSTS = "masters: [192.0.2.1]\nagents: [192.0.2.2, 192.0.2.3]\n"
PROXY = "proxy: {http_proxy: 'p:1', https: 'p:1', username: bob, password: 'env:OLD', no_proxy: git}\n"


@pytest.fixture(autouse=True)
def repository(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    INVENTORY.parent.mkdir()


def write(shared: str, own: str = "", hosts: str = HOSTS) -> Loaded:
    SHARED.write_text(shared)
    INVENTORY.write_text(f"extends: ../common.yaml\nname: prod\n{own}{hosts}")
    return read(INVENTORY, require_secrets=False)


def load(text: bytes, path: Path = INVENTORY) -> DeclaredCluster:
    loaded = read_bytes(text, path, require_secrets=False)
    assert loaded.cluster, loaded.errors
    return loaded.cluster


def list_values(cluster: DeclaredCluster) -> dict[str, object]:
    return {setting.key: setting.value for setting in list_effective_settings(cluster, {})}


def assert_equivalent(text: bytes, single_file: str) -> None:
    # Without `secure`, no values are generated.
    expected = load(f"name: prod\nsecure: false\n{single_file}".encode())
    assert list_values(load(b"secure: false\n" + text)) == list_values(expected)


@pytest.mark.parametrize(
    ("shared", "own", "merged"),
    [
        ("", "", ""),
        ("zookeeper: {heap: 256, tick_time: 900}", "zookeeper: {heap: 300}", "zookeeper: {heap: 300, tick_time: 900}"),
        ("packages: [a1, b1]", "packages: [c1]", "packages: [c1]"),
        ("zookeeper: {heap: 256}", "zookeeper: {}", "zookeeper: {heap: 256}"),
        ("zookeeper: {heap: 256}", "zookeeper: null", ""),
        ("proxy: {http: 'p:1', https: 'p:1'}", "proxy: {https: null}", "proxy: {http: 'p:1'}"),
        ("proxy: {HTTP_PROXY: 'p:1'}", "proxy: {http: 'q:1'}", "proxy: {http: 'q:1'}"),
        ("proxy: p:1", "proxy: {username: bob}", "proxy: {http: 'p:1', https: 'p:1', username: bob}"),
        (PROXY, "proxy: q:1", "proxy: q:1"),
        (
            "mesos: {slave: {port: 5555}}",
            "mesos: {agent: {work_dir: /srv/m}}",
            "mesos: {agent: {port: 5555, work_dir: /srv/m}}",
        ),
        (
            "ingress: {http_port: 8000}",
            "ingress: [192.0.2.1]",
            "ingress: {http_port: 8000}\ningresses: [192.0.2.1]",
        ),
        (
            "distribution: {packages: [mesos]}",
            "distribution: {tarball: 'https://a.example/m.tar.gz', sha256: " + "a" * 64 + "}",
            "distribution: {tarball: 'https://a.example/m.tar.gz', sha256: " + "a" * 64 + "}",
        ),
    ],
)
def test_mappings_merge_and_other_values_replace(shared, own, merged):
    write(shared, f"{own}\n")
    assert_equivalent(INVENTORY.read_bytes(), f"{merged}\n{HOSTS}")


def test_a_cluster_changes_one_limit_of_a_shared_framework():
    shared = "frameworks: {spark: {role: batch, limit: {cpus: 8, mem: 512}}}"
    values = list_values(write(shared, "frameworks: {spark: {limit: {cpus: 2}}}\n").cluster)
    assert [values[f"frameworks.spark.{key}"] for key in ("role", "limit.cpus", "limit.mem")] == ["batch", 2, 512]


def test_each_file_of_a_chain_has_its_own_folder_and_lines():
    Path("site").mkdir()
    Path("site/base.yaml").write_text("ssh: {key: id, password: 'file:password'}\npackages: [a1]\n")
    Path("prod/config").touch()
    Path("site/password").write_text("hidden\n")

    loaded = write("extends: site/base.yaml\n\npackages: [b1]\n", "ssh: {config: config}\n")

    host = loaded.cluster.hosts[0]
    assert [path.resolve() for path in (host.ssh.key, host.ssh.config)] == [
        Path("site/id").resolve(),
        Path("prod/config").resolve(),
    ]
    assert host.ssh.password.reveal() == "hidden"
    assert "/site/password'" in AnsibleInventory(loaded.cluster).build_host_variables(host)["ansible_password"]

    assert read_with_shared_files(INVENTORY) == [path.read_bytes() for path in (INVENTORY, *loaded.shared)]

    settings = list_effective_settings(loaded.cluster, loaded.positions)
    origins = {setting.key: setting.describe_origin(INVENTORY) for setting in settings}
    assert origins["name"] == "prod/inventory.yaml:2"
    assert origins["packages"] == "prod/../common.yaml:3"
    assert origins[f"hosts.{host.name}.ssh.key"] == "prod/../site/base.yaml:1"


@pytest.mark.parametrize(
    ("shared", "line", "message"),
    [
        ("\nzookeeper: {heap: many}", 2, "heap"),
        ("\n\nno_proxy: a, *", 3, "would turn the proxy off"),
        ("\npackages: [a", 2, "not closed"),
        ("\nzookeeper:\u00a0{heap: 256}", 2, "U+00A0"),
        ("\n\nmesos: {quorum: 3}", 3, "quorum"),
        ("- a", 1, "the shared file is a list"),
        ("\nname: prod", 2, "cannot have `name`"),
        ("cluster: prod", 1, "cannot have `cluster`"),
        ("extends: prod/inventory.yaml", 1, "extend each other"),
        ("extends: ./common.yaml", 1, "extend each other"),
        ("extends: missing.yaml", 1, "missing.yaml cannot be read"),
        ("extends: prod", 1, "Is a directory"),
        ("extends: [a.yaml, b.yaml]", 1, "`extends` is a list"),
    ],
)
def test_an_error_has_the_file_and_the_line(shared, line, message):
    [error] = write(shared).errors
    assert (error.file, error.line) == (SHARED, line)
    assert message in error.message


def test_a_password_in_a_shared_file_is_not_quoted():
    [warning] = write("proxy: {http: 'p:1', username: bob, password: hunter2}").problems
    assert warning.file == SHARED
    assert "hunter2" not in str(warning)


SETS = "host_settings:\n  big: {hosts: [192.0.2.2, 192.0.2.3], work_dir: /srv/m}\n"


@pytest.mark.parametrize(("shared", "own"), [(HOSTS + SETS, ""), (SETS, HOSTS), (HOSTS, SETS)])
def test_hosts_leave_and_join_lists_of_the_shared_file(shared, own):
    name = write(shared, hosts=own).cluster.hosts[2].name

    assert_equivalent(edit.without_host(INVENTORY, name), (HOSTS + SETS).replace(", 192.0.2.3", ""))
    replaced = edit.with_successor(INVENTORY, name, "192.0.2.4", "192.0.2.4", keep=False, zookeeper_id=2)
    assert_equivalent(replaced, (HOSTS + SETS).replace("2.3", "2.4"))
    member = Member(name="192.0.2.4", address="192.0.2.4", roles=("agent",))
    returned = edit.with_member(INVENTORY, INVENTORY.read_bytes(), member)
    assert_equivalent(returned, HOSTS.replace("2.3", "2.3, 192.0.2.4") + SETS)


def test_an_emptied_section_still_inherits():
    shared = "host_settings: {192.0.2.2: {work_dir: /srv/a}}\n"
    write(shared, "host_settings:\n  192.0.2.3: {work_dir: /srv/b}\n")
    assert_equivalent(edit.without_host(INVENTORY, "192.0.2.3"), HOSTS.replace(", 192.0.2.3", "") + shared)


@pytest.mark.parametrize(
    ("shared", "name"),
    [
        ("\nhosts: {a3: {address: 192.0.2.9, roles: [agent]}}", "a3"),
        ("\nhost_settings: {192.0.2.3: {work_dir: /srv/m}}", "192.0.2.3"),
    ],
)
def test_a_host_with_a_section_in_the_shared_file_cannot_leave(shared, name):
    assert write(shared, "zookeepers: [192.0.2.1]\n").cluster
    with pytest.raises(RefusedError, match=r"common\.yaml:2"):
        edit.without_host(INVENTORY, name)
    with pytest.raises(RefusedError, match=r"common\.yaml:2"):
        edit.with_successor(INVENTORY, name, "new", "192.0.2.4", keep=True, zookeeper_id=2)


def test_single_keys_are_overridden():
    write("lost_hosts: [192.0.2.8]\nsecure: false\nmesos: {quorum: 1, agent: {port: 5555}}\n")
    text = INVENTORY.read_bytes()

    assert load(edit.with_lost_host(INVENTORY, text, "192.0.2.9")).lost_hosts == ("192.0.2.8", "192.0.2.9")
    assert load(edit.with_secure(INVENTORY, True)).secure
    automatic = edit.with_automatic_quorum(INVENTORY, text)
    assert automatic == text + b"mesos:\n  quorum: auto\n"
    assert load(automatic).mesos.agent.port == 5555


PROXIES = [
    (PROXY, "", PROXY),
    (PROXY, "proxy:\n  https: p:1\n", PROXY),
    (PROXY, "proxy: {username: bob}\n", PROXY),
    ("proxy: p:1\nno_proxy: [git]\n", "", "proxy: p:1\nno_proxy: [git]\n"),
    ("proxy: p:1\n", "proxy: {users: [ops]}\n", "proxy: {http: 'p:1', https: 'p:1', users: [ops]}\n"),
    ("proxy: p:1\n", "proxy: q:1\n", "proxy: q:1\n"),
    (
        "proxy: {no_proxy: {hosts: [git]}}\n",
        "proxy: {http: 'p:1'}\n",
        "proxy: {http: 'p:1', no_proxy: {hosts: [git]}}\n",
    ),
]
PROXY_EDITS = {
    "set": lambda: proxy_edit.with_proxy(INVENTORY, ProxyUrl("http", "new", 2)),
    "credentials": lambda: proxy_edit.with_credentials(INVENTORY, INVENTORY.read_bytes(), "anna", "env:NEW"),
    "exceptions": lambda: proxy_edit.with_exceptions(INVENTORY, ["wiki", "corp.example"]),
    "unset": lambda: proxy_edit.without_proxy(INVENTORY),
}


@pytest.mark.parametrize("make_edit", PROXY_EDITS.values(), ids=PROXY_EDITS)
@pytest.mark.parametrize(("shared", "own", "merged"), PROXIES)
def test_an_edit_of_the_proxy_has_the_same_effect_as_in_a_single_file(shared, own, merged, make_edit):
    INVENTORY.write_text(HOSTS + merged)
    expected = make_edit().decode()

    write(shared, own)

    assert_equivalent(make_edit(), expected)
    assert SHARED.read_text() == shared


def test_the_proxy_can_be_unset_and_set_again():
    write(PROXY)
    for step in ("unset", "set", "credentials", "unset", "unset", "set"):
        INVENTORY.write_bytes(PROXY_EDITS[step]())
    assert_equivalent(INVENTORY.read_bytes(), HOSTS + "proxy: {http: 'new:2', https: 'new:2', no_proxy: git}")


def test_a_password_in_a_shared_address_is_never_copied():
    write("proxy: http://bob:hunter2@p:1\n")
    with pytest.raises(RefusedError, match="has credentials"):
        PROXY_EDITS["set"]()
    text = PROXY_EDITS["credentials"]()
    assert b"hunter2" not in text
    assert load(text).proxy.username == "anna"


def test_credentials_do_not_bring_back_shared_keys_that_the_inventory_has_replaced():
    write(PROXY, "proxy: q:1\n")
    with pytest.raises(RefusedError, match="cannot be edited safely"):
        PROXY_EDITS["credentials"]()
