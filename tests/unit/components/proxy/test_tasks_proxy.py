"""The chapter "Proxy": what is rendered is read back by the tool it is for, with a password that hurts everywhere."""

import configparser
import os
import re
import socket
import subprocess
import xml.etree.ElementTree as ElementTree
from dataclasses import replace
from pathlib import Path
from urllib.parse import unquote, urlsplit
from urllib.request import proxy_bypass_environment  # type: ignore[attr-defined]

import pytest

from mesosctl.engine.scripts import TELL, render_script
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts import proxy as proxy_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.proxy import DOCKER_LOGIN_FILE, LOGIN_FILE, ProxyFiles
from mesosctl.inspection.proxy import proxy_present
from mesosctl.inspection.proxy.proxy_exceptions import find_lost_entries
from mesosctl.inventory.load import read, read_bytes
from mesosctl.model import Cluster, Host, NoProxy, Proxy, ProxyTools, ProxyUrl, Role, Secret
from mesosctl.model.distribution import Clusterd, MesosPackages
from mesosctl.model.proxy import Audience
from mesosctl.model.user_account import UserAccount
from mesosctl.resources.types import Block, File, FileReverted, Resource, Service
from mesosctl.runtime.agent import container_proxy
from mesosctl.runtime.agent.no_proxy import FILE_VARIABLE, reread_no_proxy
from mesosctl.runtime.agent.proxy_login import withdraw_proxy_login
from mesosctl.runtime.names import records
from mesosctl.settings.mask import Mask
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy import advice as proxy_advice
from mesosctl.tasks.proxy import agent_environment, shells
from mesosctl.tasks.proxy import configuration as proxy
from mesosctl.tasks.proxy.agent_environment import AGENT_PROXY_FILE
from mesosctl.tasks.proxy.tools import maven, maven_settings, package_managers

PASSWORD = "p@:/%&<'\"$ \\é#;`!=,|{x}"
URL = ProxyUrl("http", "web-proxy.corp", 8080)


def cluster(**changes: object) -> Cluster:
    settings = Proxy(
        http=URL,
        https=URL,
        ftp=URL,
        username="ann o'hara",
        password=Secret("env:PROXY", PASSWORD),
        no_proxy=NoProxy(
            hosts=("localhost", "127.0.0.1"), domains=("corp.example",), cidrs=("10.0.0.0/8", "172.16.0.0/12")
        ),
    )
    return Cluster(
        name="c",
        path=Path("inventory.yaml"),
        state_dir=Path("state"),
        hosts=(
            Host(name="m1", address="10.0.0.1", roles=frozenset({Role.MASTER})),
            Host(name="a1", address="192.168.7.9", roles=frozenset({Role.AGENT})),
        ),
        proxy=replace(settings, **changes),  # type: ignore[arg-type]
    )


def resources(cluster: Cluster, facts: Facts | None = None, host: str = "a1") -> dict[str, Resource]:
    found = proxy.resources(cluster, cluster.host(host), facts or make_typical_facts("debian"))
    assert len({resource.id for resource in found}) == len(found)
    return {resource.id: resource for resource in found}


def content(found: dict[str, Resource], identity: str) -> str:
    resource = found[identity]
    assert isinstance(resource, File | Block)
    return resource.content


def credentials(url: str) -> tuple[str, str]:
    parts = urlsplit(url)
    assert (parts.hostname, parts.port) == ("web-proxy.corp", 8080)
    return unquote(parts.username or ""), unquote(parts.password or "")


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_profile_is_read_by_shells(tmp_path: Path, shell: str) -> None:
    file = tmp_path / "proxy.sh"
    found = resources(cluster())
    (tmp_path / "mesosctl-proxy.sh").write_text(content(found, f"file {LOGIN_FILE}"))
    file.write_text(content(found, "file /etc/profile.d/proxy.sh").replace(" /etc/", f" {tmp_path}/"))
    names = ["http_proxy", "HTTP_PROXY", "https_proxy", "HTTPS_PROXY", "ftp_proxy", "FTP_PROXY", "no_proxy", "NO_PROXY"]
    script = f". {file} && env -0"
    environment = subprocess.run(
        [shell, "-euc", script], env={"PATH": os.environ["PATH"]}, capture_output=True, check=True
    )
    values = dict(item.split("=", 1) for item in environment.stdout.decode().split("\0") if "=" in item)
    assert all(credentials(values[name]) == ("ann o'hara", PASSWORD) for name in names[:6])
    assert values["no_proxy"] == values["NO_PROXY"]
    assert values["no_proxy"].split(",") == [
        *("localhost", "127.0.0.1", "m1", "10.0.0.1", "a1", "192.168.7.9", "::1", "0.0.0.0"),
        *("169.254.169.254", "fd00:ec2::254", "100.100.100.200", "metadata.google.internal"),
        *("corp.example", ".corp.example", "mesos", ".mesos", "l4lb.thisdcos.directory", ".l4lb.thisdcos.directory"),
        *("10.0.0.0/8", "172.16.0.0/12", "198.19.240.0/20"),
    ]


def test_tasks_reach_every_zone_of_the_names_directly() -> None:
    proxies = {"no": no_proxy.format_for_environment(cluster())}
    assert all(proxy_bypass_environment(f"web.marathon.{zone}:80", proxies) for zone in records.ZONES)


def test_only_agents_restart_when_the_profile_is_removed() -> None:
    without = cluster(http=None, https=None, ftp=None)
    readers = [resources(without, host=host)[f"file {shells.PROFILE}"].notify for host in ("a1", "m1")]
    assert readers == [("mesos-agent",), ()]


@pytest.mark.parametrize(
    ("tools", "has_proxy"),
    [
        (ProxyTools(), True),
        (ProxyTools(profile=False, agent=True), True),
        (ProxyTools(agent=False), False),
    ],
)
def test_the_agent_has_its_own_file(tools: ProxyTools, has_proxy: bool) -> None:
    file = resources(cluster(tools=tools), host="a1")[f"file {AGENT_PROXY_FILE}"]
    assert ("export http_proxy=" in file.content, file.mode, file.notify) == (has_proxy, "0600", ("mesos-agent",))
    assert file.id not in resources(cluster(tools=tools), host="m1")


def test_the_agent_follows_no_proxy_without_a_restart(tmp_path) -> None:
    before, wiki = cluster(), cluster(no_proxy=NoProxy(hosts=("wiki",)))
    path = tmp_path / "proxy.sh"
    path.write_text(resources(before, host="a1")[f"file {AGENT_PROXY_FILE}"].content)
    digest = subprocess.getoutput(f"grep -v '^export no_proxy=' {path} | sha256sum")[:64]
    facts = replace(make_typical_facts("debian"), proxy_files=ProxyFiles(agent_digest=digest))

    [file] = agent_environment.resources(wiki, wiki.host("a1"), facts)
    assert file.notify == ()
    [with_new_user] = agent_environment.resources(cluster(username="other"), wiki.host("a1"), facts)
    assert with_new_user.notify == ("mesos-agent",)

    environment = {FILE_VARIABLE: str(path), "no_proxy": "old"}
    path.write_text(file.content)
    assert [reread_no_proxy(environment), reread_no_proxy(environment)] == [True, False]
    path.write_text("export no_proxy='damaged")
    assert not reread_no_proxy(environment)
    assert environment["NO_PROXY"].startswith("wiki,")


def test_turning_the_profile_off_still_takes_the_proxy_from_the_agent() -> None:
    file = resources(cluster(tools=ProxyTools(profile=False)), host="a1")[f"file {AGENT_PROXY_FILE}"]
    assert (type(file), file.notify) == (FileReverted, ("mesos-agent",))


def test_the_authority_restarts_docker_only_on_agents() -> None:
    facts = replace(make_typical_facts("redhat"), docker_engine=DockerFacts(running=True))
    declared = (resources(cluster(ca="-----BEGIN"), facts, host) for host in ("a1", "m1"))
    assert [found["the proxy's certificate authority"].notify for found in declared] == [("docker",), ()]


def test_containers_get_the_variables_in_both_spellings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = f"file {container_proxy.FILE}"
    assert file not in resources(cluster())
    monkeypatch.setattr(container_proxy, "FILE", tmp_path / "file")
    assert container_proxy.read_container_proxy() == {}
    (tmp_path / "file").write_text(content(resources(cluster(tools=ProxyTools(containers=True))), file))
    variables = container_proxy.read_container_proxy()
    assert variables["no_proxy"] == variables["NO_PROXY"]
    assert credentials(variables["HTTPS_PROXY"]) == ("ann o'hara", PASSWORD)


def test_urllib_goes_direct_where_it_should() -> None:
    proxies = {"no": no_proxy.format_for_environment(cluster())}
    direct = ["10.0.0.1", "m1", "corp.example", "x.corp.example", "localhost"]
    assert [bool(proxy_bypass_environment(name, proxies)) for name in direct] == [True] * 5
    assert not proxy_bypass_environment("notcorp.example", proxies)


@pytest.mark.needs("wget")
def test_wget_accepts_its_file(tmp_path: Path) -> None:
    file = tmp_path / "wgetrc"
    file.write_text(content(resources(cluster()), "block proxy in /root/.wgetrc"))
    wget = subprocess.run(["wget", "--version"], env={"WGETRC": str(file)}, capture_output=True, text=True, check=False)
    assert (wget.returncode, wget.stderr) == (0, "")
    settings = dict(line.split(" = ") for line in file.read_text().splitlines())
    assert credentials(settings["https_proxy"]) == ("ann o'hara", PASSWORD)
    assert " " not in settings["no_proxy"]


def test_wget2_gets_settings_that_it_ignores_in_the_login_shell() -> None:
    def settings(cluster: Cluster, path: str = "/root/.wget2rc") -> dict[str, str]:
        lines = content(resources(cluster), f"block proxy in {path}").splitlines()
        # wget2's own rule: within quotes a backslash stands before what is meant as it is
        return {name: re.sub(r"\\(.)", r"\1", value[1:-1]) for name, value in (line.split(" = ", 1) for line in lines)}

    login = {"http-proxy-user": "ann o'hara", "http-proxy-password": PASSWORD}
    assert settings(cluster()) == login
    assert settings(cluster(credentials_for=Audience.EVERYONE), "/etc/wget2rc") == login
    assert settings(cluster(), "/etc/wget2rc") == settings(cluster(username=None, password=None), "/etc/wget2rc") == {}
    without = cluster(tools=ProxyTools(profile=False))
    addresses = dict.fromkeys(("http-proxy", "https-proxy"), "http://web-proxy.corp:8080/")
    assert settings(without) == {**addresses, **login, "no-proxy": no_proxy.format_for_environment(without)}


@pytest.mark.needs("systemd-analyze")
def test_docker_drop_in_is_read_by_systemd(tmp_path: Path) -> None:
    drop_in = resources(cluster(credentials_for=Audience.EVERYONE))[
        "file /etc/systemd/system/docker.service.d/http-proxy.conf"
    ]
    assert isinstance(drop_in, File)
    assert (drop_in.mode, drop_in.notify) == ("0600", ("docker",))
    lines = [line for line in drop_in.content.splitlines() if line.startswith("Environment=")]
    # systemd's own rules: a double-quoted word, backslash escapes, %% for %.
    words = [line.removeprefix("Environment=") for line in lines]
    values = dict(word[1:-1].replace("%%", "%").split("=", 1) for word in words)
    assert all("%" not in word.replace("%%", "") for word in words)
    assert credentials(values["HTTPS_PROXY"]) == ("ann o'hara", PASSWORD)
    assert values["NO_PROXY"] == (
        "localhost,127.0.0.1,corp.example,10.0.0.0/8,172.16.0.0/12,m1,a1,192.168.7.9,"
        "0.0.0.0,mesos,l4lb.thisdcos.directory,198.19.240.0/20"
    )
    unit = tmp_path / "docker.service"
    unit.write_text("[Service]\nExecStart=/bin/true\n" + drop_in.content)
    verify = subprocess.run(
        ["systemd-analyze", "verify", "--recursive-errors=no", str(unit)], capture_output=True, text=True, check=False
    )
    assert "docker.service" not in verify.stderr


@pytest.mark.parametrize("block", ["", "# BEGIN mesosctl proxy\nexport http_proxy=http://p:1\n# END mesosctl proxy\n"])
def test_only_mesosctls_lines_are_read_from_dockers_environment_file(block: str, tmp_path: Path) -> None:
    (file := tmp_path / "etc/sysconfig/docker").parent.mkdir(parents=True)
    file.write_text(f"# the site's\n{block}OPTIONS=--debug\n")

    program = render_script("facts/proxy.sh", {"n": "-", "proxy_files": "", "has_proxy": ""})
    printed = subprocess.check_output(["sh", "-c", TELL + program.replace(" /etc/", f" {tmp_path}/etc/")], text=True)
    answer = PrintedValues("-")
    for line in printed.splitlines():
        answer.add_line(line)
    assert proxy_facts.read(answer).docker == {str(file): block}


def test_apt_goes_directly_to_the_sources_in_a_domain_or_network(tmp_path: Path) -> None:
    folder = tmp_path / "etc/apt"
    (folder / "sources.list.d").mkdir(parents=True)
    (folder / "sources.list").write_text(
        "deb [arch=amd64] http://ann:hush@One.corp.example:81/debian stable main # http://remark.corp.example\n"
        "# deb http://disabled.corp.example/debian stable main\n"
        "deb http://deb.debian.org/debian stable main\ndeb http://notcorp.example/debian stable main\n"
        "deb http://10.9.9.9:81/debian ./\ndeb http://11.9.9.9/debian ./\n"
    )
    (folder / "sources.list.d/a.sources").write_text(
        f"Types: deb\nURIs: https://two.corp.example/a\n http://corp.example/b mirror+file:{folder}/mirrors\n"
    )
    (folder / "sources.list.d/a.list.save").write_text("deb http://ignored.corp.example/debian stable main\n")
    (folder / "mirrors").write_text("https://three.corp.example/debian\tpriority:1\n")

    program = render_script("facts/proxy.sh", {"n": "-", "proxy_files": "", "has_proxy": "1"})
    printed = subprocess.check_output(["sh", "-c", TELL + program.replace(" /etc/", f" {tmp_path}/etc/")], text=True)
    answer = PrintedValues("-")
    for line in printed.splitlines():
        answer.add_line(line)
    facts = replace(make_typical_facts("debian"), proxy_files=proxy_facts.read(answer))

    direct = re.findall(
        r"Acquire::https::Proxy::(\S+)", content(resources(cluster(), facts), f"file {package_managers.APT_CONF}")
    )
    in_domain = {"One.corp.example", "two.corp.example", "three.corp.example", "corp.example"}
    assert set(direct) == {*no_proxy.list_for_apt(cluster(), (), facts.proxy_files.own_names), *in_domain, "10.9.9.9"}
    assert socket.gethostname() in direct
    assert "hush" not in printed


@pytest.mark.parametrize(
    "mesos", [MesosPackages(("mesos",), "http://a.corp.example stable main"), Clusterd(mirror="http://a.corp.example")]
)
def test_apt_goes_directly_to_the_repositories_that_the_run_adds(mesos: MesosPackages) -> None:
    docker = replace(cluster().docker, repository="https://b.corp.example/docker")
    mirrored = replace(cluster(), distribution=mesos, docker=docker)
    assert no_proxy.list_for_apt(mirrored, ()) == (
        *no_proxy.list_for_apt(cluster(), ()),
        "a.corp.example",
        "b.corp.example",
    )


def test_docker_variables_where_the_unit_or_script_reads_them() -> None:
    facts = replace(make_typical_facts("redhat"), docker_unit_files=("/etc/sysconfig/docker",))
    block = content(resources(cluster(), facts), "block proxy in /etc/sysconfig/docker")
    assert block.startswith('HTTP_PROXY="http://')
    assert "block proxy in /etc/sysconfig/docker" not in resources(cluster(), replace(facts, docker_unit_files=()))
    without_systemd = resources(cluster(), replace(make_typical_facts("debian"), init="script"))
    assert content(without_systemd, "block proxy in /etc/default/docker").startswith("export HTTP_PROXY=")


def test_settings_xml_of_maven() -> None:
    file = resources(cluster())["file /root/.m2/settings.xml"]
    assert isinstance(file, File)
    assert file.mode == "0600"
    proxies = ElementTree.fromstring(file.content).findall("proxies/proxy")
    assert [element.findtext("protocol") for element in proxies] == ["http", "https"]
    for element in proxies:
        assert (element.findtext("username"), element.findtext("password")) == ("ann o'hara", PASSWORD)
        hosts = (element.findtext("nonProxyHosts") or "").split("|")
        assert {"10.*", "172.16.*", "172.31.*", "*.corp.example", "corp.example", "192.168.7.9"} <= set(hosts)


FOREIGN = """<?xml version="1.0"?>
<!-- ours -->
<settings xmlns="http://maven.apache.org/SETTINGS/1.0.0"
          attribute="a > b">
  <mirrors><mirror><id>x</id></mirror></mirrors><!-- <proxies> -->
  <proxies>
    <!-- of the team -->
    <proxy><id>team</id><host>h</host></proxy>
  </proxies >
</settings>
"""


@pytest.mark.parametrize(
    "existing",
    [
        "",
        FOREIGN,
        "<settings/>",
        "<settings><proxies/></settings>",
        "<settings>\r\n<proxies a='>'>\r\n</proxies>\r\n</settings>",
        '\ufeff<?xml version="1.0" encoding="ISO-8859-1"?><settings><a>é</a></settings>',
    ],
)
def test_maven_merge_keeps_what_is_foreign(existing: str) -> None:
    facts = replace(make_typical_facts("debian"), files={"/root/.m2/settings.xml": existing})
    once = content(resources(cluster(), facts), "file /root/.m2/settings.xml")
    again = replace(facts, files={"/root/.m2/settings.xml": once})
    assert content(resources(cluster(), again), "file /root/.m2/settings.xml") == once
    assert once.count("<id>mesosctl-http</id>") == once.count("<id>mesosctl-https</id>") == 1
    changed = content(resources(cluster(password=Secret("x", "other")), again), "file /root/.m2/settings.xml")
    assert "<password>other</password>" in changed
    assert "p@" not in changed
    if existing == FOREIGN:
        assert maven_settings.unmerge(once) == FOREIGN
    assert maven_settings.is_unedited(maven_settings.unmerge(once), existing)


@pytest.mark.parametrize("active", ["", "<active>true</active>", "<active>\n true </active>"])
def test_an_older_proxy_of_maven_is_deactivated_and_its_exceptions_are_listed(active: str) -> None:
    path, exceptions = "/root/.m2/settings.xml", "<nonProxyHosts>*.corp|198.51.*|repo</nonProxyHosts>"
    existing = f"<settings><proxies><proxy><id>old</id>{active}{exceptions}</proxy></proxies></settings>"
    facts = replace(make_typical_facts("debian"), files={path: existing})
    merged = content(resources(cluster(), facts), f"file {path}")

    assert [proxy["id"] for proxy in maven_settings.active_proxies(merged)["http"]] == ["mesosctl-http"]
    assert maven_settings.unmerge(merged) == existing
    assert find_lost_entries(cluster(), cluster().hosts[0], facts) == {path: [".corp", "198.51.0.0/16", "repo"]}


@pytest.mark.parametrize("existing", ["<settings>", "not xml", "<project></project>", "<settings>\udce9</settings>"])
def test_maven_settings_that_cannot_be_read_are_left_alone(existing: str) -> None:
    facts = replace(make_typical_facts("debian"), files={"/root/.m2/settings.xml": existing})
    assert "file /root/.m2/settings.xml" not in resources(cluster(), facts)
    assert list(maven.find_unmergeable_files(cluster(), facts)) == ["/root/.m2/settings.xml"]


@pytest.mark.needs("git")
def test_git_reads_its_configuration(tmp_path: Path) -> None:
    file = tmp_path / "gitconfig"
    with_port = cluster(
        credentials_for=Audience.EVERYONE, no_proxy=replace(cluster().proxy.no_proxy, domains=("corp.example:8443",))
    )
    facts = replace(make_typical_facts("debian"), proxy_files=proxy_facts.ProxyFiles(own_names=("own",)))
    file.write_text(content(resources(with_port, facts), "block proxy in /etc/gitconfig"))

    def git(*arguments: str) -> str:
        run = subprocess.run(
            ["git", "config", "--file", str(file), *arguments], capture_output=True, text=True, check=True
        )
        return run.stdout.rstrip("\n")

    assert credentials(git("--get", "http.proxy")) == ("ann o'hara", PASSWORD)
    for server in ("m1", "own", "[::1]", "a.b.c.d.corp.example", "git.corp.example:8443", "10.1.2.3", "172.31.0.1"):
        assert git("--get-urlmatch", "http.proxy", f"https://{server}/repository.git") == ""
    for server in ("elsewhere.example", "elsewhere.example:8443", "notcorp.example", "172.32.0.1"):
        assert git("--get-urlmatch", "http.proxy", f"https://{server}/") != ""
    assert git("--get", "http.proxyAuthMethod") == "basic"
    proxies = git("--get-all", "core.gitProxy").splitlines()
    assert proxies[-1] == "/usr/bin/gitproxy"
    assert {"none for corp.example", "none for m1", "none for 10.0.0.1"} <= set(proxies[:-1])


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_git_gets_the_credentials_from_its_variables_or_else_from_the_login_file(tmp_path: Path, shell: str) -> None:
    found = resources(cluster())
    script = content(found, "file /usr/bin/gitproxy-login").replace("=/etc/", f"={tmp_path}/")

    def ask(server: str = "web-proxy.corp:8080", **variables: str) -> list[str]:
        environment = {"PATH": os.environ["PATH"], **variables}
        command = [shell, "-c", script, "helper", "get"]
        return subprocess.check_output(command, input=f"host={server}\n", env=environment, text=True).splitlines()

    nothing = ["username=", "password="]
    assert ask() == ask(http_proxy="http://bob:a@elsewhere:8080/") == nothing

    (tmp_path / "mesosctl-proxy.sh").write_text(content(found, f"file {LOGIN_FILE}"))
    assert ask() == ask(http_proxy=str(URL)) == ["username=ann o'hara", f"password={PASSWORD}"]
    assert ask(HTTPS_PROXY="http://bob:a@%b%2541@web-proxy.corp:8080") == ["username=bob", "password=a@%b%41"]
    assert ask("elsewhere:8080") == nothing


def test_root_the_ssh_user_and_the_listed_users_get_the_credentials_until_they_are_no_longer_listed() -> None:
    facts = make_typical_facts("debian")
    accounts = {
        name: UserAccount(name=name, uid=1000, gid=1000, home=f"/home/{name}") for name in ("ops", "build", "former")
    }
    facts = replace(
        facts,
        accounts={**facts.accounts, **accounts},
        ssh=replace(facts.ssh, login="ops"),
        ownership=replace(facts.ownership, paths=frozenset({"/home/former/.mesosctl-proxy.sh"})),
    )
    found = resources(cluster(users=("build",)), facts)

    for name in (".mesosctl-proxy.sh", ".wgetrc", ".wget2rc"):
        has_login = {user: "ann" in content(found, f"block proxy in /home/{user}/{name}") for user in accounts}
        assert has_login == {"ops": True, "build": True, "former": False}
    assert "ann" in content(found, "block proxy in /root/.wgetrc")


@pytest.mark.parametrize("audience", Audience)
def test_the_fetcher_keeps_the_credentials_and_tasks_get_them_only_on_request(audience: Audience) -> None:
    script = content(resources(cluster(credentials_for=audience)), f"file {AGENT_PROXY_FILE}") + "env"
    printed = subprocess.check_output(["sh", "-c", script], env={"PATH": os.environ["PATH"]}, text=True)
    environment = dict(line.split("=", 1) for line in printed.splitlines())

    of_fetcher = withdraw_proxy_login(environment)
    assert credentials((environment | of_fetcher)["https_proxy"]) == ("ann o'hara", PASSWORD)
    assert credentials(environment["HTTPS_PROXY"])[1] == ("" if audience is Audience.USERS else PASSWORD)
    assert ("hara" in str(environment)) is (audience is not Audience.USERS)


def test_gitproxy_chooses_the_route_and_takes_no_options_from_git(tmp_path: Path) -> None:
    script = content(resources(cluster(username=None, password=None)), "file /usr/bin/gitproxy")
    # The fake socat prints its address. As the proxy, it first accepts the request, and then prints that too.
    (tmp_path / "socat").write_text(
        '#!/bin/sh\ncase $4 in *:8080) read -r request; printf "HTTP/1.0 200 OK\\r\\n\\r\\n" ;; esac\n'
        "echo $4 $request\n"
    )
    (tmp_path / "socat").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}

    def gitproxy(*arguments: str) -> subprocess.CompletedProcess[str]:
        command = ["dash", "-c", script, "gitproxy", *arguments]
        return subprocess.run(command, env=environment, input="", capture_output=True, text=True, check=False)

    assert gitproxy("github.com", "9418").stdout == "TCP:web-proxy.corp:8080 CONNECT github.com:9418 HTTP/1.0\n"
    for server in ("m1", "Git.Corp.Example", "10.1.2.3", "172.31.0.1"):
        assert gitproxy(server, "9418").stdout == f"TCP:{server}:9418\n"
    for server in ("m", "notcorp.example", "10.example.com", "172.160.0.1"):
        assert "CONNECT" in gitproxy(server, "9418").stdout
    assert gitproxy("h,exec=x", "9418").returncode == 2

    # When git closes its output, the connection must stay open, and the server must get a flush packet.
    (tmp_path / "socat").write_text("#!/bin/sh\nhead -c 4; timeout 0.2 cat || echo open\n")
    assert gitproxy("m1", "9418").stdout == "0000open\n"


@pytest.mark.needs("apt-config")
def test_apt_reads_its_configuration(tmp_path: Path) -> None:
    file = resources(cluster())["file /etc/apt/apt.conf.d/90mesosctl-proxy"]
    assert isinstance(file, File)
    assert file.mode == "0600"
    (tmp_path / "conf").write_text(file.content)
    dump = subprocess.run(
        ["apt-config", "dump"],
        env={**os.environ, "APT_CONFIG": str(tmp_path / "conf")},
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    values = dict(line.rstrip(";").split(" ", 1) for line in dump.splitlines() if "::Proxy" in line)
    assert credentials(values["Acquire::https::Proxy"].strip('"')) == ("ann o'hara", PASSWORD)
    assert values["Acquire::http::Proxy::m1"] == '"DIRECT"'


def test_dnf_gets_the_password_as_it_is() -> None:
    parser = configparser.RawConfigParser(strict=False)
    parser.read_string(
        "[main]\ngpgcheck=1\n[other]\nx=1\n"
        + content(resources(cluster(), make_typical_facts("redhat")), "block proxy in /etc/dnf/dnf.conf")
    )
    assert parser["main"]["proxy_password"] == PASSWORD
    assert parser["main"]["proxy"] == "http://web-proxy.corp:8080/"
    assert parser["main"]["proxy_auth_method"] == "basic"
    assert parser["main"]["gpgcheck"] == "1"


@pytest.mark.needs("/usr/sbin/visudo")
def test_sudoers_are_valid(tmp_path: Path) -> None:
    file = resources(cluster())["file /etc/sudoers.d/mesosctl-proxy"]
    assert isinstance(file, File)
    assert file.mode == "0440"
    (tmp_path / "sudoers").write_text(file.content)
    subprocess.run(["/usr/sbin/visudo", "-cf", str(tmp_path / "sudoers")], check=True, capture_output=True)


OFF = ProxyTools(**dict.fromkeys(ProxyTools.__annotations__, False))


@pytest.mark.parametrize("family", ["debian", "redhat"])
@pytest.mark.parametrize("change", [{"tools": OFF}, {"http": None, "https": None, "ftp": None}])
def test_settings_of_disabled_tools_are_restored(family: str, change: dict[str, object]) -> None:
    facts = make_typical_facts(family)
    on, off = resources(cluster(), facts), resources(cluster(**change), facts)
    managed = {identity for identity, resource in on.items() if isinstance(resource, File | Block)}
    recorded = replace(facts.ownership, paths=frozenset(identity.split()[-1] for identity in managed))
    assert managed <= set(resources(cluster(**change), replace(facts, ownership=recorded)))
    for resource in off.values():
        if isinstance(resource, Service):
            assert resource.only_if_installed  # a running Docker is restarted without the proxy
            continue
        assert isinstance(resource, FileReverted) or (isinstance(resource, Block) and not resource.content)


def test_every_spelling_of_the_password_is_masked() -> None:
    found = resources(cluster(), replace(make_typical_facts("redhat"), docker_unit_files=("/etc/sysconfig/docker",)))
    found |= resources(cluster())
    mask = Mask(cluster())
    for resource in found.values():
        if isinstance(resource, File | Block):
            assert "p@" not in mask(resource.content)
            assert "p%40" not in mask(resource.content)
            assert "p%%40" not in mask(resource.content)


def test_correct_settings_get_no_warning() -> None:
    assert proxy_advice.list_warnings(cluster(password=Secret("env:PROXY", "ascii"))) == []


def test_only_mirrors_behind_the_proxy_get_a_note() -> None:
    docker = replace(cluster().docker, mirrors=("https://hub.corp.example", "https://hub.example:5000"))
    assert list(proxy_advice.mirror_notes(replace(cluster(), docker=docker))) == ["https://hub.example:5000"]


def test_advice_names_what_tools_cannot_express() -> None:
    assert "urllib" in "\n".join(no_proxy.list_limitations(cluster()))
    tls = cluster(https=replace(URL, scheme="https"))
    assert "wget and Maven cannot speak TLS" in "\n".join(proxy_advice.list_warnings(tls))
    assert proxy_advice.list_warnings(cluster(http=None, https=None, ftp=None)) == []


def test_a_proxy_for_http_alone_gets_a_warning():
    assert "proxy.https is not set" in "\n".join(proxy_advice.list_warnings(cluster(https=None)))
    assert "proxy.https is not set" not in "\n".join(proxy_advice.list_warnings(cluster()))


@pytest.mark.parametrize("path", [LOGIN_FILE, package_managers.APT_CONF, DOCKER_LOGIN_FILE, str(container_proxy.FILE)])
def test_the_present_proxy_is_read_back_from_each_file(path: str) -> None:
    present = proxy_present.parse_proxy_settings(
        content(resources(cluster(tools=ProxyTools(containers=True))), f"file {path}")
    )
    assert (present.http, present.https, present.username) == (URL, URL, "ann o'hara")
    assert present.password
    assert present.password.reveal() == PASSWORD


def test_a_binary_authority_gets_the_command_that_converts_it(tmp_path: Path) -> None:
    (tmp_path / "ca.cer").write_bytes(b"\x30\x82\x03\x0d\x30\x82")
    (tmp_path / "inventory.yaml").write_text("masters: [127.0.0.2]\nproxy: {ca: ca.cer}\n")
    problems = read(tmp_path / "inventory.yaml").problems
    assert any("openssl x509 -inform der" in problem.message for problem in problems)


@pytest.mark.parametrize(("password", "is_misread"), [("p%40ss", True), ("%aB", True), ("100%", False), ("%4g", False)])
def test_a_password_that_git_decodes_twice_gets_a_warning(password: str, is_misread: bool) -> None:
    warnings = proxy_advice.list_warnings(cluster(password=Secret("env:PROXY", password)))
    assert any("git with libcurl before 8.8 misreads" in warning for warning in warnings) is is_misread


@pytest.mark.parametrize(("password", "is_misread"), [("Grüße", True), ("a$b{}", False)])
def test_a_password_that_maven_garbles_gets_a_warning(password: str, is_misread: bool) -> None:
    warnings = proxy_advice.list_warnings(cluster(password=Secret("env:PROXY", password)))
    assert [warning.split()[0] for warning in warnings] == (["Maven"] if is_misread else [])


def test_root_is_always_among_the_users(tmp_path: Path) -> None:
    text = b"masters: [192.0.2.1]\nproxy: {http: 'http://192.0.2.9:3128', users: [bob]}\n"
    assert read_bytes(text, tmp_path / "inventory.yaml").cluster.proxy.users == ("root", "bob")
