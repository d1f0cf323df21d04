"""The list of proxy tools agrees with the inventory's switches, and their parsers and shell code work."""

import subprocess
from dataclasses import fields
from types import SimpleNamespace

import pytest

from mesosctl.engine.scripts import TELL
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.proxy import proxy_routes, proxy_settings
from mesosctl.model import ProxyTools
from mesosctl.resources.program import read_script
from mesosctl.takeover.draft import Draft
from mesosctl.takeover.proxy import draft_settings
from mesosctl.tasks.proxy.configuration import TOOLS
from mesosctl.tasks.proxy.tools.tool import ProbePhase
from tests.unit.components.proxy.proxy_tree import HOST, NO_PROXY, run_shell

READERS = [reader for tool in TOOLS for reader in tool.readers]
PROBES = proxy_routes.list_probes()
PROGRAMS = {
    "proxy show": proxy_settings.build_program(),
    "proxy test": proxy_routes.build_routes_script(["http://example.invalid/"], ["git://example.invalid/"], PROBES),
}


def test_each_switch_has_exactly_one_tool():
    assert sorted(tool.switch for tool in TOOLS) == sorted(field.name for field in fields(ProxyTools))


@pytest.mark.parametrize("parts", [READERS, PROBES], ids=["readers", "probes"])
def test_names_are_unique_words(parts):
    """A host's answer is split at blanks, and its lines are told apart by these names."""
    names = [part.name for part in parts]
    assert len(set(names)) == len(names)
    assert [name for name in names if name.split() != [name]] == []


@pytest.mark.parametrize("probe", [probe for probe in PROBES if not probe.call], ids=lambda probe: probe.name)
def test_a_probe_without_a_call_defines_the_function_that_is_called_for_each_address(probe):
    assert probe.phase is ProbePhase.EACH_ADDRESS
    assert f"try_{probe.command}()" in probe.functions


def test_shell_code_ends_with_a_newline():
    """The pieces are joined as they are, so one without it would run into the next tool's."""
    pieces = [text for reader in READERS for text in (reader.script, reader.functions)]
    pieces += [probe.functions for probe in PROBES]
    assert [piece for piece in pieces if piece and not piece.endswith("\n")] == []


URL = "http://proxy.example:3128/"
MAVEN_PROXY = "<proxy><host>proxy.example</host><port>3128</port></proxy>"


@pytest.mark.parametrize(
    ("path", "text", "has_proxy"),
    [
        ("/etc/apt/apt.conf", f'Acquire::http {{ Proxy "{URL}"; }};', True),
        ("/etc/apt/apt.conf.d/01proxy", f'Acquire::http::Proxy "{URL}";', True),
        ("/etc/apt/apt.conf", f'/*\nAcquire::http::Proxy "{URL}";\n*/', False),
        ("/etc/apt/apt.conf", 'Acquire::http { Proxy "DIRECT"; Proxy-Auto-Detect "/bin/detect"; };', False),
        ("/etc/yum.conf", f"[main]\nproxy={URL}\nproxy_password=secret", True),
        ("/etc/dnf/dnf.conf", f"[main]\n[vendor]\nproxy={URL}", False),
        ("/etc/gitconfig", f'[http]\n\tproxy = "{URL}" ; why', True),
        ("/root/.gitconfig", f'[http "https://vendor.example"]\nproxy = {URL}\n[core]\ngitproxy = tunnel', False),
        ("/root/.wgetrc", f"use_proxy = on\nhttp-proxy = {URL}", True),
        ("/root/.m2/settings.xml", f"<settings><proxies>{MAVEN_PROXY}</proxies></settings>", True),
        ("/root/.m2/settings.xml", f"<settings><proxies><!-- {MAVEN_PROXY} --></proxies></settings>", False),
        ("/root/.m2/settings.xml", "<settings><proxy>", False),
        ("/etc/profile.d/site.sh", f"P={URL}\nexport http_proxy=$P HTTP_PROXY=$http_proxy", True),
        ("/etc/profile.d/site.sh", f"alias old='http_proxy={URL} curl'\nexport http_proxy=$(find-proxy)", False),
        ("/etc/profile.d/site.sh", "export http_proxy=http://$USER:$PASSWORD@proxy.example:3128", False),
        ("/etc/environment", f'http_proxy="{URL}"', True),
        ("/etc/sysconfig/docker", f"export HTTP_PROXY={URL}", True),
        ("/etc/default/docker", f"HTTP_PROXY = {URL}", True),
        ("/etc/systemd/system/docker.service.d/a.conf", f'[Service]\nEnvironment="HTTP_PROXY={URL}"', True),
        ("/etc/docker/daemon.json", f'{{"proxies": {{"http-proxy": "{URL}"}}}}', True),
    ],
)
def test_a_takeover_adopts_only_the_proxy_for_all_destinations(path, text, has_proxy):
    draft = Draft(hosts={"h1": {"roles": []}})
    draft_settings({"h1": SimpleNamespace(files={path: text}, sudo_keeps_proxy=False)}, draft)
    assert draft.values.get("proxy", {}).get("http") == (URL if has_proxy else None)


def test_a_takeover_does_not_remark_on_an_overwritten_proxy_or_a_separate_login():
    with_login = URL.replace("//", "//anna:secret@")
    files = {
        "/etc/wgetrc": f"http_proxy = http://old:1/\nhttp_proxy = {with_login}\n",
        "/etc/gitconfig": f"[http]\nproxy = http://old:1/\n[http]\nproxy = {with_login}\n",
        "/root/.m2/settings.xml": f"<settings><proxies>{MAVEN_PROXY}</proxies></settings>",
    }
    draft = Draft(hosts={"h1": {"roles": []}})
    draft_settings({"h1": SimpleNamespace(files=files, sudo_keeps_proxy=False)}, draft)
    assert draft.values["proxy"]["http"] == URL
    assert not draft.remarks


@pytest.mark.parametrize(
    ("tool", "text", "shown"),
    [
        ("dnf", f"[main]\nproxy=old\nproxy={URL}\n[vendor]\nproxy=other\n", {"proxy": URL}),
        ("dnf", "", {}),
        ("wget", f"http_proxy = old\nHTTP-Proxy={URL}\nuse_proxy = on\n", {"http_proxy": URL, "use_proxy": "on"}),
        ("wget", "#no_proxy = a\nftp_proxy = http://a:b@c/\nproxy_password = b", {"ftp_proxy": "http://***@c/"}),
    ],
)
def test_proxy_show_reports_the_value_that_the_tool_uses(tool, text, shown):
    answer, functions = PrintedValues("-"), read_script("inspection/proxy/proxy_settings.sh")
    run_shell(f"n=-\n{TELL}{functions}tell tool {tool}; printf '{text}' | send {tool}", answer.add_line)
    assert {found.key: found.value for found in proxy_settings.parse_tool_settings(NO_PROXY, HOST, answer)} == shown


@pytest.mark.parametrize("name", PROGRAMS)
@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_every_shell_accepts_the_syntax(name, shell):
    done = subprocess.run([shell, "-n"], input=PROGRAMS[name], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.needs("shellcheck")
@pytest.mark.parametrize(("name", "exclude"), [("proxy show", "SC2016,SC2154"), ("proxy test", "SC2016,SC2086,SC2154")])
def test_shellcheck_finds_nothing(name, exclude):
    # The exclusions are those at the head of proxy_settings.sh and proxy_routes.sh.
    command = ["shellcheck", "--shell=sh", f"--exclude={exclude}", "-"]
    done = subprocess.run(command, input=PROGRAMS[name], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (0, "")
