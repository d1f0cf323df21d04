"""Older proxy settings are found, disabled and restored by the hosts' real shell programs, below a temporary folder."""

import os
from base64 import b64encode
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.engine.scripts import TELL
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.proxy import proxy_exceptions, proxy_overrides, proxy_settings
from mesosctl.inspection.proxy.proxy_overrides import Fixer
from mesosctl.model.proxy import Audience
from mesosctl.model.report import HostReport, Report, Status
from mesosctl.operations.setup.remaining_overrides import fail_overridden_hosts
from mesosctl.resources.program import STATE_DIR
from mesosctl.tasks.common import no_proxy
from mesosctl.tasks.proxy import shells
from mesosctl.tasks.proxy.overrides import commands
from mesosctl.tasks.proxy.tools import maven_settings
from tests.unit.components.proxy.proxy_tree import (
    CLUSTER,
    DAEMON_JSON,
    END,
    HOST,
    NEW,
    NO_PROXY,
    OLD,
    UNIT,
    Tree,
    behind,
    run_shell,
)


@pytest.fixture
def tree(tmp_path):
    return Tree(tmp_path)


PLACEHOLDERS = {
    "OLD": (OLD, OLD),
    "<->": ("", "-disabled-by-mesosctl"),
    "<_>": ("", "_disabled_by_mesosctl"),
    "<#>": ("", "# disabled by mesosctl: "),
    "<new>": (OLD, NEW),
    "<new%>": (OLD, NEW.replace("%", "%%")),
    "<+>": ("", f",{no_proxy.format_for_environment(CLUSTER)}"),
    "<+docker>": ("", f",{no_proxy.format_for_docker(CLUSTER)}"),
    "<empty>": (OLD, ""),
}
"""What each placeholder stands for before and after the edit."""


@pytest.mark.parametrize(
    ("path", "template"),
    [
        ("/etc/apt/apt.conf", 'A "1"; Acquire::http::Proxy<-> "OLD"; Acquire::http::Proxy::a "OLD"; // \udce9\r\n'),
        ("/etc/apt/apt.conf.d/proxy.conf", 'Acquire {\n https { Proxy<-> "DIRECT"; Proxy { a "OLD"; }; };\n};'),
        ("/etc/apt/apt.conf.d/30auto", 'Acquire::http::Proxy "OLD"; Acquire::http::Proxy-Auto-Detect<-> "/bin/x";'),
        ("/etc/dnf/dnf.conf", f"[main]\nproxy=OLD\n{END}<#>proxy=OLD\n[vendor]\nproxy=OLD\n"),
        ("/root/.gitconfig", '[http] proxy<-> = "OLD" ; why\n[http "https://a/"]\n\tproxy = OLD\n'),
        ("/etc/gitconfig", f"[core]\ngitProxy<-> = old\ngitProxy = x for a\n{END}[http]\nproxy<-> =\n"),
        ("/root/.wgetrc", f"<#>proxy_password = s3\nhttp_proxy = OLD\n{END}<#>http_proxy = OLD\n<#>use_proxy=off"),
        ("/root/.curlrc", 'silent\nproxy = "<new>"\nnoproxy = a<+>\n'),
        ("/etc/environment", 'PATH="/bin"\nhttp_proxy="<new>"\nexport HTTPS_PROXY=<new> # why\nno_proxy="a, b<+>"\n\n'),
        ("/etc/systemd/system.conf", '[Manager]\nDefaultEnvironment=A=1 "http_proxy=<new%>"\n'),
        ("/etc/profile", "http_proxy=OLD\nfor i in /etc/profile.d/*; do :; done\nexport A=1 http_proxy<_>='OLD' B=2"),
        (
            "/etc/profile.d/zz.sh",
            "P=OLD\nif true; then export {http,https}_proxy<_>=$P; fi # it's old\nno_proxy='a<+>'",
        ),
        ("/root/.bashrc", 'f() { :; }\ncase $- in *i*) HTTPS_PROXY="<new>"; export HTTPS_PROXY ;; esac\n'),
        (f"{UNIT}.d/proxy.conf", '[Service]\nEnvironment="A=1" \\\n "HTTPS_PROXY<_>=OLD" NO_PROXY=a<+docker>\n'),
        (UNIT, "[Service]\nEnvironment=HTTP_PROXY=OLD\nExecStart=/bin/dockerd --http-proxy=<empty> -D\n"),
        ("/etc/default/docker", 'HTTP_PROXY<_>=OLD\nexport HTTP_PROXY=OLD\nOPTS="-D --https-proxy=<empty>"\n'),
        (DAEMON_JSON, '{"debug": true, "proxies": {"https-proxy": "<empty>", "no-proxy": "a<+docker>"}}'),
    ],
)
def test_only_the_assignment_changes_and_is_restored(tree, path, template):
    before = after = template
    for placeholder, (old, new) in PLACEHOLDERS.items():
        before, after = before.replace(placeholder, old), after.replace(placeholder, new)
    file = tree.write(path, before)

    [finding] = tree.find()
    assert (finding.override.path, finding.fixer) == (path, Fixer.PROXY_SET)
    assert "s3" not in str(finding)

    tree.apply()
    assert file.read_bytes() == os.fsencode(after)
    assert (tree.plan(), tree.find()) == ([], [])

    tree.apply(NO_PROXY)
    assert file.read_bytes() == os.fsencode(before)
    assert not (tree.root / commands.NOTES[1:]).exists()
    assert (tree.root / STATE_DIR[1:] / "manifest").read_text() == ""


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/etc/apt/apt.conf", f'Acquire::http::Proxy "{NEW}";\n// Acquire::https::Proxy "{OLD}";'),
        ("/etc/apt/apt.conf", f'/* Acquire::http::Proxy "{OLD}"; */\nAcquire::ftp::Proxy "{OLD}";'),
        ("/etc/apt/apt.conf.d/99proxy.bak", f'Acquire::http::Proxy "{OLD}";'),
        ("/etc/gitconfig", f"[http]\nproxy = {OLD}\n"),
        (DAEMON_JSON, '{"userland-proxy": false}'),
        (DAEMON_JSON, '{"proxies": '),
        (f"{UNIT}.d/10-proxy.conf", f"Environment=HTTP_PROXY={OLD}"),
        ("/etc/profile.d/00.sh", f"export http_proxy={OLD}"),
        ("/root/.bashrc", f"# http_proxy={OLD}\nexport HTTP_PROXY=$http_proxy\nalias old='http_proxy={OLD} curl'"),
        ("/root/.bashrc", f"on()\n{{\nexport http_proxy={OLD}\n}}\nfunction b {{ http_proxy={OLD}; }}"),
        ("/root/.bashrc", f"http_proxy={OLD} curl a\n(http_proxy={OLD}; a)\ncat <<END\nhttp_proxy={OLD}\nEND\n"),
    ],
)
def test_a_setting_that_loses_or_agrees_is_left_alone(tree, path, text):
    tree.write(path, text)
    assert (tree.plan(), tree.find()) == ([], [])


def test_included_files_are_edited_once_and_named_with_their_lines(tree):
    tree.write("/root/.gitconfig", "[include]\n\tpath = ~/company\n\tpath = .gitconfig\n")
    tree.write("/root/company", f"[http]\nproxy = {OLD}\n")
    tree.write("/etc/profile.d/zz.sh", '[ -f /opt/proxy ] && . "/opt/proxy"\n')
    tree.write("/opt/proxy", f"http_proxy={OLD}\n\nhttps_proxy={OLD}\n")
    tree.write(UNIT, "EnvironmentFile=-/etc/environment\n")
    tree.write("/etc/environment", f"HTTP_PROXY={OLD}\n")

    planned = {command.purpose.subject: command.notify for command in tree.plan()}
    assert planned == {"/etc/environment:1": ("docker",), "/opt/proxy:1,3": (), "/root/company:2": ()}
    assert tree.plan(behind("new", profile=False, git=False)) == []


def test_a_replaced_value_follows_the_proxy_and_the_owners_edits_survive(tree):
    file = tree.write("/srv/environment", f"http_proxy={OLD}\nhttps_proxy={OLD}\n")
    file.chmod(0o640)
    tree.write("/etc/hosts", "").with_name("environment").symlink_to(file)
    assert tree.plan(may_disable=False) == []
    tree.apply()

    file.write_text(f"A=1\nhttp_proxy={NEW}\nhttps_proxy=http://own:1\n")
    tree.apply(behind("next"), may_disable=False)
    assert file.read_text() == f"A=1\nhttp_proxy={NEW.replace('new', 'next')}\nhttps_proxy=http://own:1\n"

    tree.apply(behind("next", profile=False))
    assert file.read_text() == f"A=1\nhttp_proxy={OLD}\nhttps_proxy=http://own:1\n"
    assert file.stat().st_mode & 0o777 == 0o640


@pytest.mark.parametrize("step", ['replace_content "$file"', 'write_note "$final_note"'])
def test_an_interrupted_edit_keeps_the_original(tree, step):
    file = tree.write("/etc/environment", f"http_proxy={OLD}\n")
    tree.apply()
    [command] = tree.plan(behind("next"))
    assert tree.run([replace(command, apply=command.apply.replace(step, "exit 1"))]) == [Status.FAILED]
    tree.apply(NO_PROXY)
    assert file.read_text() == f"http_proxy={OLD}\n"


def test_a_file_that_changed_or_vanished_is_not_overwritten(tree):
    tree.write("/etc/environment", f"http_proxy={OLD}\n")
    planned = tree.plan()
    file = tree.write("/etc/environment", "http_proxy=http://own:1\n")
    assert tree.run(planned) == [Status.FAILED]
    assert file.read_text() == "http_proxy=http://own:1\n"

    tree.apply()
    file.unlink()
    tree.apply(NO_PROXY)
    assert (file.exists(), tree.plan(NO_PROXY)) == (False, [])


def test_an_unmanaged_file_fails_the_host_but_another_users_file_does_not(tree):
    cluster = replace(CLUSTER, unmanaged_files=(DAEMON_JSON,), proxy=replace(CLUSTER.proxy, users=("root", "daemon")))
    report = Report(run_id="1", cluster="c", action="proxy set", hosts={"h1": HostReport(host="h1")})

    tree.write(str(Path("~daemon/.gitconfig").expanduser()), f"[http]\nproxy = {OLD}\n")
    [finding] = tree.find(cluster)
    fail_overridden_hosts(report, {"h1": [finding]})
    assert not report.failures

    tree.write(DAEMON_JSON, f'{{"proxies": {{"http-proxy": "{OLD}"}}}}')
    fail_overridden_hosts(report, {"h1": tree.find(cluster)})
    assert f"{DAEMON_JSON}:1, because `unmanaged_files`" in report.failures["h1"].fix
    assert tree.plan(cluster) == []


def test_the_ssh_users_own_proxy_is_reported_but_left_alone(tree):
    tree.write(str(Path("~daemon/.gitconfig").expanduser()), f"[http]\nproxy = {OLD}\n")
    host, answer = replace(HOST, ssh=replace(HOST.ssh, user="daemon")), PrintedValues("-")
    program = proxy_overrides.build_program(CLUSTER, host, str(tree.root), with_ssh_user=True)
    run_shell(f"n=-\n{TELL}{program}", answer.add_line)

    [finding] = proxy_overrides.parse_findings(CLUSTER, host, answer)
    assert (finding.override.tool, finding.fixer) == ("git", proxy_overrides.Fixer.USER)


@pytest.mark.parametrize("was_disabled", [False, True])
@pytest.mark.parametrize("is_drop_in", [False, True])
def test_a_service_that_shares_a_file_with_docker_gets_the_new_proxy(tree, was_disabled, is_drop_in):
    line = "Environment=HTTP_PROXY={}\n" if is_drop_in else "HTTP_PROXY={}\n"
    shared = tree.write("/srv/proxy", line.format(OLD))

    def add_reader(service):
        drop_in = tree.write(f"/etc/systemd/system/{service}.service.d/proxy.conf", "EnvironmentFile=/srv/proxy\n")
        if is_drop_in:
            drop_in.unlink()
            drop_in.symlink_to(shared)

    add_reader("docker")
    if was_disabled:
        tree.apply()
    add_reader("containerd")
    tree.apply()
    url = NEW.replace("%", "%%") if is_drop_in else NEW
    assert (shared.read_text(), tree.plan(), list_warnings(tree)) == (line.format(url), [], [])

    tree.apply(behind("next"), may_disable=False)
    assert shared.read_text() == line.format(url.replace("new", "next"))
    tree.apply(NO_PROXY)
    assert shared.read_text() == line.format(OLD)


@pytest.mark.parametrize(
    ("path", "text", "keys"),
    [
        ("/etc/environment", f"all_proxy={OLD}\nRSYNC_PROXY=old:1\n# a_proxy={OLD}", "all_proxy, RSYNC_PROXY"),
        ("/etc/environment", 'JAVA_TOOL_OPTIONS="-Dhttp.proxyHost=new -Dhttp.proxyPort=1"', "http.proxyHost"),
        ("/etc/environment", 'JAVA_TOOL_OPTIONS="-Dhttp.proxyHost=new -Dhttp.proxyPort=3128"', ""),
        ("/etc/environment", f"all_proxy={NEW}\nGOPROXY=https://mirror\nuse_proxy=on", ""),
        ("/etc/profile.d/00.sh", f"export http_proxy={OLD}\nexport npm_config_proxy=$http_proxy", "npm_config_proxy"),
        ("/etc/profile.d/zz.sh", f"PROXY={OLD}\nexport npm_config_proxy=$http_proxy", ""),
        ("/root/.docker/config.json", f'{{"httpProxy": "{OLD}", "noProxy": "a:1"}}', "httpProxy"),
        ("/etc/systemd/system/containerd.service.d/a.conf", f'Environment="HTTP_PROXY={OLD}"', "HTTP_PROXY"),
    ],
)
def test_another_programs_proxy_is_listed_and_left_alone(tree, path, text, keys):
    tree.write(path, text)
    expected = [f"{path} keeps another proxy in {keys}"] if keys else []
    assert [warning.message for warning in list_warnings(tree)] == expected
    assert (tree.plan(), tree.find()) == ([], [])


@pytest.mark.parametrize("was_shared", [False, True])
def test_private_credentials_stay_out_of_the_sites_public_files(tree, was_shared):
    texts = {
        "/etc/bash.bashrc": f"export http_proxy={OLD}\n",
        "/root/.bashrc": f"export http_proxy={OLD}\n",
        "/etc/environment": f"http_proxy={OLD}\n",
        "/etc/systemd/system.conf.d/a.conf": f"DefaultEnvironment=http_proxy={OLD}\n",
    }
    files = {path: tree.write(path, text) for path, text in texts.items()}
    if was_shared:
        tree.apply()

    private = behind("new", Audience.USERS)
    tree.apply(private, may_disable=not was_shared)
    assert [path for path, file in files.items() if "anna" in file.read_text()] == ["/root/.bashrc"]
    assert files["/etc/environment"].read_text() == "http_proxy=http://new:3128/\n"
    assert (tree.plan(private), tree.find(private)) == ([], [])

    tree.apply(NO_PROXY)
    assert {path: file.read_text() for path, file in files.items()} == texts


def list_warnings(tree, cluster=CLUSTER):
    return list(proxy_exceptions.find_warnings(cluster, HOST, tree.gather().proxy_overrides.files))


def with_nodes(count):
    nodes = (replace(HOST, name=f"node{number}", address=f"127.0.1.{number}") for number in range(count))
    return replace(CLUSTER, hosts=(HOST, *nodes))


def test_an_older_no_proxy_only_warns_until_proxy_set_and_then_follows_the_nodes_without_a_restart(tree):
    file = tree.write(f"{UNIT}.d/proxy.conf", "Environment=NO_PROXY=registry\n")
    assert (tree.plan(may_disable=False), tree.find()) == ([], [])
    assert "proxy.conf:1 overrides no_proxy for Docker" in list_warnings(tree)[0].message
    assert [command.notify for command in tree.plan()] == [("docker",)]
    tree.apply()
    assert list_warnings(tree) == []

    [update] = tree.plan(with_nodes(1), may_disable=False)
    tree.run([update])
    assert (update.notify, "127.0.1.0" in file.read_text()) == ((), True)
    tree.apply(may_disable=False)
    assert "127.0.1.0" not in file.read_text()


def test_what_etc_environment_cannot_get_is_a_warning(tree):
    file = tree.write("/etc/environment", f"no_proxy=a\nftp_proxy={OLD}\n")
    tree.apply(with_nodes(100))
    assert len(file.read_text().splitlines()[0]) < 1024
    too_long, ftp = list_warnings(tree, with_nodes(100))
    assert "too long" in too_long.fix
    assert ftp.message.startswith("/etc/environment:2 keeps an older proxy for ftp")


@pytest.mark.parametrize("quote", ["", '"'])
@pytest.mark.parametrize("adds_node", [False, True])
def test_a_list_that_the_site_has_edited_loses_only_our_entries(tree, quote, adds_node):
    file = tree.write("/etc/environment", f"no_proxy={quote}localhost,old{quote}\n")
    tree.apply()
    file.write_text(file.read_text().replace(",old", "").replace(f"{quote}\n", f",mesos.test{quote}\n"))

    assert proxy_exceptions.find_lost_entries(CLUSTER, HOST, tree.gather()) == {"/etc/environment": ["mesos.test"]}
    assert Status.CHANGED not in tree.run(tree.plan())
    if adds_node:
        tree.apply(with_nodes(1), may_disable=False)
        assert "127.0.1.0" in file.read_text()

    tree.apply(NO_PROXY)
    assert file.read_text() == f"no_proxy={quote}localhost,mesos.test{quote}\n"


def test_entries_that_would_be_lost_are_found(tree):
    tree.write("/etc/environment", 'no_proxy="localhost, *.cs.test"\n# no_proxy=gone\n')
    tree.write(shells.PROFILE, "export no_proxy=$no_proxy,10.0.0.0/8,mirror:80\n")
    tree.write("/etc/profile.d/zz.sh", "export no_proxy=kept\n")
    lost = proxy_exceptions.find_lost_entries(CLUSTER, HOST, tree.gather())
    assert lost == {"/etc/environment": [".cs.test"], shells.PROFILE: ["10.0.0.0/8", "mirror"]}


@pytest.mark.parametrize(("extra", "passes"), [("mirror", True), ("mirror stale", False)])
def test_proxy_show_accepts_only_the_hosts_own_exceptions(tree, extra, passes):
    tree.write("/etc/apt/apt.conf.d/50own", 'Acquire::http { Proxy::mirror "DIRECT"; };')
    kept = proxy_exceptions.list_kept_entries(CLUSTER, HOST, tree.gather().proxy_overrides.files)
    answer = PrintedValues("-")
    answer.add_line("- tool apt")
    answer.add_line(f"- setting apt DIRECT {extra} {' '.join(no_proxy.list_for_apt(CLUSTER, ()))}")
    settings = proxy_settings.parse_tool_settings(CLUSTER, HOST, answer, kept)
    assert [setting.as_declared for setting in settings if setting.key == "DIRECT"] == [passes]


@pytest.mark.parametrize(("value", "missing"), [("a,b,Nexus", ""), ("a,Nexus", "b")])
def test_a_login_may_add_exceptions_but_not_lose_ours(value, missing):
    answer = PrintedValues("-")
    answer.add_line("- written_no_proxy a,b")
    answer.add_line(f"- environment login {b64encode(f'no_proxy={value}'.encode()).decode()} /root/.bashrc:7")

    messages = [finding.override.message for finding in proxy_overrides.parse_findings(CLUSTER, HOST, answer)]
    assert "".join(message.partition(" that lacks ")[2] for message in messages) == missing
    assert proxy_overrides.list_added_exceptions(answer) == {"nexus"}


def test_an_old_proxy_in_a_file_is_not_reported_again_for_the_shell_that_reads_it(tree):
    tree.write("/etc/environment", f"http_proxy={OLD}\n")
    answer = tree.search(CLUSTER)
    answer.add_line(f"- environment login {b64encode(f'http_proxy={OLD}'.encode()).decode()}")

    findings = proxy_overrides.parse_findings(CLUSTER, HOST, answer)
    assert [finding.override.path for finding in findings] == ["/etc/environment"]


def test_maven_settings_in_gbk_are_merged():
    ours = "<proxy><id>mesosctl-http</id></proxy>"
    proxies = f"<proxies><proxy><id>代理</id><host>old</host></proxy>{ours}</proxies>"
    data = f'<?xml version="1.0" encoding="GBK"?><settings>{proxies}</settings>'.encode("gbk")

    merged = maven_settings.merge(os.fsdecode(data), ours)
    assert 'encoding="UTF-8"' in merged
    assert "代理" in merged
    assert maven_settings.active_proxies(merged)["http"][0]["id"] == "mesosctl-http"
