"""The programs that mesosctl runs on hosts are declared, and installed where they are missing."""

import io
import re
import shutil
import subprocess
import tarfile
from dataclasses import replace
from pathlib import Path

import pytest

import mesosctl
from mesosctl.distribution.offline import requirements
from mesosctl.distribution.offline.create import BundleMaker
from mesosctl.engine.scripts import render_script
from mesosctl.facts import make_typical_facts
from mesosctl.model import Cluster, Host, Role, Zookeeper
from mesosctl.model.distribution import Tarball
from mesosctl.resources.program import assemble_program
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.mesos.python import choose_python, find_python_warning
from mesosctl.tasks.network import lost_hosts
from mesosctl.tasks.packages import tools
from mesosctl.tasks.system import needrestart

HOST = Host(name="h", address="10.0.0.1", roles=frozenset({Role.MASTER}))
CLUSTER = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=(HOST,))
OFTEN_MISSING = (
    "tar|gzip|gunzip|zcat|bzip2|xz|zstd|zip|unzip|cpio|find|xargs|cmp|diff|patch|which|hostname|ps|pgrep|pkill|"
    "killall|pidof|sysctl|fuser|lsof|ip|ss|netstat|ifconfig|ping|dig|nslookup|nc|ncat|socat|curl|wget|rsync|jq|bc|"
    "perl|git|openssl|gpg|su|runuser|setpriv|setsid|flock|findmnt|mountpoint|nsenter|unshare|useradd|groupadd|usermod|"
    "setfacl|semanage|lsb_release|strings|xxd"
)
PROVIDED_OTHERWISE = {
    "openssl": "installed with Mesos where there is TLS",
    "socat": "installed for the proxy of git",
    "curl": "rpm depends on it; elsewhere only asked about its proxy, if it is there",
    "wget": "only asked about its proxy, if it is there",
    "flock": "without it, an unpacked release is merely not warmed up",
    "hostname": "only a fallback until `ip` is installed",
    "perl": "probes fall back on Python",
    "gpg": "without it, an expired key of an rpm repository is not renewed, as the manual says",
    "git": "only asked about its proxy, if it is there",
}
CALL = re.compile(rf"""(?:^|[|;&("'!]|\b(?:then|do|if|exec|env|timeout \S+) )\s*({OFTEN_MISSING}) +[-"'$/{{]""", re.M)


def test_every_program_that_hosts_may_lack_is_declared() -> None:
    root = Path(mesosctl.__file__).parent
    sources = [path for suffix in ("sh", "j2", "py") for path in root.rglob(f"*.{suffix}")]
    on_hosts = [path for path in sources if path.relative_to(root).parts[0] not in ("lab", "runtime", "cli")]
    callers = {program: path.name for path in on_hosts for program in CALL.findall(path.read_text())}
    assert {"tar", "gzip", "find", "cmp", "ss", "useradd"} <= callers.keys()
    assert {name: file for name, file in callers.items() if name not in (*tools.PROGRAMS, *PROVIDED_OTHERWISE)} == {}


@pytest.mark.parametrize(
    ("family", "missing", "changes", "packages"),
    [
        ("redhat", "", {}, ()),
        ("redhat", "tar xargs pgrep bzip2 xz", {}, ("tar", "findutils", "procps-ng")),
        ("debian", "xz bzip2", {"zookeeper": Zookeeper(tarball=Tarball("zk.tar.xz", "0" * 64))}, ("xz-utils",)),
        ("debian", "update-ca-certificates", {}, ("ca-certificates",)),
        ("redhat", "update-ca-certificates", {}, ()),
        ("debian", "ss gzip update-ca-certificates", {"bundle": Path("fleet.tar")}, ("gzip",)),
    ],
)
def test_only_missing_and_needed_tools_are_installed(family, missing, changes, packages) -> None:
    facts = replace(make_typical_facts(family), missing_programs=frozenset(missing.split()))
    assert tools.missing_packages(replace(CLUSTER, **changes), facts) == packages


@pytest.mark.parametrize(("missing", "first"), [("ip", "packages iproute2"), ("ps", f"file {lost_hosts.UNIT}")])
def test_ip_is_installed_before_the_routes_to_lost_hosts(missing, first) -> None:
    facts = replace(make_typical_facts("debian"), missing_programs=frozenset({missing}))
    assert lost_hosts.resources(replace(CLUSTER, lost_hosts=("10.0.0.9",)), HOST, facts)[0].id == first


@pytest.mark.parametrize("programs", [("tar", "gzip"), ("python3",)])
@pytest.mark.parametrize(("mode", "flat", "path"), [("w:gz", "", "folder/file"), ("w", "flat", "file")])
def test_a_bundle_is_unpacked_with_or_without_tar(tmp_path: Path, programs, mode, flat, path) -> None:
    for name in programs:
        (tmp_path / name).symlink_to(shutil.which(name, path="/usr/bin:/bin"))
    with tarfile.open(tmp_path / "archive", mode) as archive:
        member = tarfile.TarInfo("folder/file")
        member.size = 7
        archive.addfile(member, io.BytesIO(b"content"))
    body = [
        render_script("operations/bundles/offline.sh", {}),
        f"PATH={tmp_path}; untar {tmp_path} {flat} <{tmp_path}/archive\n",
    ]
    subprocess.run(["sh", "-s"], input=assemble_program(body, nonce="n", write=False), text=True, check=True)
    assert (tmp_path / path).read_text() == "content"


@pytest.mark.parametrize(
    ("release", "present", "offered", "package", "is_poor"),
    [
        ("9.7", "", "", "python3.12", False),
        ("8.10", "", "", "python3.12", False),
        ("9.2", "", "", "python3.11", False),
        ("9.2", "", "python3.12", "python3.12", False),
        ("9.7", "", "python3.11", "python3.11", False),
        ("9.7", "3.11", "python3.12", "python3.11", True),
        ("9.2", "3.12 3.11", "", "python3.12", False),
        ("10.1", "3.12", "", "python3", False),
    ],
)
def test_rhel_gets_a_maintained_python_and_keeps_an_installed_one(release, present, offered, package, is_poor) -> None:
    pythons = tuple((f"/usr/bin/python{version}", f"{version}.9") for version in present.split())
    facts = replace(make_typical_facts("redhat"), os_version=release, pythons=pythons, offered_python=offered)
    assert (choose_python(facts).package, bool(find_python_warning(facts))) == (package, is_poor)


def test_a_pre_release_of_python_is_pointed_out() -> None:
    facts = replace(make_typical_facts("debian"), os_id="ubuntu", os_version="22.04")
    assert find_python_warning(facts) is None
    assert (
        find_python_warning(replace(facts, pythons=(("/usr/bin/python3.11", "3.11.0rc1"),)))[0]
        == "3.11.0rc1 is a pre-release"
    )


@pytest.mark.needs("perl")  # needrestart reads its configuration with it
def test_needrestart_leaves_the_clusters_services_alone() -> None:
    assert needrestart.resources(CLUSTER, HOST, make_typical_facts("debian")) == []
    [file] = needrestart.resources(
        CLUSTER,
        replace(HOST, roles=frozenset(Role), with_names=True),
        replace(make_typical_facts("debian"), needrestart=True),
    )
    units = [f"{component.service}.service" for component in COMPONENTS if component.role is not Role.MONITORING]
    program = file.content + 'for $u (@ARGV) { $u =~ $_ and print "$u " for keys %{$nrconf{override_rc}} }'
    assert subprocess.check_output(["perl", "-e", program, "ssh.service", *units], text=True).split() == units


@pytest.mark.parametrize(("extra", "pythons"), [((), [(3, 12), (3, 11)]), (("python3.11",), [(3, 11)])])
def test_a_bundle_serves_new_and_installed_rhel_hosts(tmp_path: Path, extra, pythons) -> None:
    system = requirements.add_required_packages(CLUSTER, requirements.parse_system("rocky:9", "x86_64"), extra)
    assert {"tar", "gzip", "openssh-server"} <= {name for names in system.components.values() for name in names}
    assert [platform.python for platform in BundleMaker(CLUSTER, [system], (), tmp_path)._list_platforms()] == pythons
