"""Which machine of Vagrant runs the cluster's proxy, and how that proxy reaches a company's (vagrant/proxy.rb)."""

import json
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.needs("ruby")

ROOT = Path(__file__).parents[3]
MACHINES = '[Machines::Machine.new("a", "192.0.2.1"), Machines::Machine.new("b", "192.0.2.2")]'


def evaluate(expression, argument):
    """Return the value of a Ruby expression that may use `machines` and `argument`, or the message of a refusal."""
    program = f"""
        machines, argument = {MACHINES}, JSON.parse($stdin.read)
        print JSON.generate(begin; {expression}; rescue Proxy::Unusable => error; error.message; end)
    """
    libraries = ["-rjson", f"-r{ROOT}/vagrant/machines.rb", f"-r{ROOT}/vagrant/proxy.rb"]
    return json.loads(subprocess.check_output(["ruby", *libraries, "-e", program], input=json.dumps(argument).encode()))


def render_upstream_lines(**environment):
    expression = 'Proxy.render_settings(3128, machines, Proxy.find_upstream(argument), argument.fetch("no_proxy", ""))'
    return [line for line in evaluate(expression, environment).splitlines() if line.startswith("Upstream")]


@pytest.mark.parametrize(
    ("proxy", "ports"),
    [
        ("http://192.0.2.1:3128/", [3128, None]),
        ({"https_proxy": "http://user:secret@192.0.2.2:8080"}, [None, 8080]),
        ("http://192.0.2.11:3128/", [None, None]),
        ("http://proxy.example.com:8080/", [None, None]),
        ({"ca": "proxy-ca.pem"}, [None, None]),
        (None, [None, None]),
    ],
)
def test_only_the_machine_with_the_proxys_address_runs_one(proxy, ports):
    assert evaluate("machines.map { |machine| Proxy.port_on(machine, argument) }", {"proxy": proxy}) == ports


def test_the_shipped_inventory_brings_its_proxy():
    path = ROOT / "inventory.vagrant.yaml"
    expression = "Machines.read(argument).filter_map { |machine| Proxy.port_on(machine, Machines.parse(argument)) }"
    assert evaluate(expression, str(path)) == [3128]


def test_requests_go_on_to_the_companys_proxy_except_for_no_proxy():
    lines = render_upstream_lines(
        http_proxy="http://alice:a%2Fb+c@Proxy.example.com:8080/", no_proxy="*.corp.example, 10.0.0.0/8,::1"
    )
    assert lines == [
        "Upstream http alice:a/b+c@proxy.example.com:8080",
        'Upstream none "corp.example"',
        'Upstream none ".corp.example"',
        'Upstream none "10.0.0.0/8"',
    ]


def test_our_variable_replaces_http_proxy_also_if_it_is_empty():
    usual = {"http_proxy": "http://localhost:3128"}
    assert render_upstream_lines(**usual, MESOSCTL_VAGRANT_PROXY="other:80") == ["Upstream http other:80"]
    assert render_upstream_lines(**usual, MESOSCTL_VAGRANT_PROXY="") == render_upstream_lines()


@pytest.mark.parametrize(
    ("url", "reason"),
    [
        ("socks5://alice:sesame@proxy:1080", "is not of the form"),
        ("http://alice:sesame@proxy", "is not of the form"),
        ("http://alice:sesame%zz@proxy:8080", "is not of the form"),
        ("http://alice:sesame%40@proxy:8080", "cannot use the login"),
        ("http://alice:sesame%0A@proxy:8080", "cannot use the login"),
        ("http://alice:sesame@127.0.0.1:3128", "loopback address"),
    ],
)
def test_an_unusable_proxy_is_refused_without_showing_its_password(url, reason):
    message = evaluate("Proxy.find_upstream(argument)", {"http_proxy": url})
    assert reason in message
    assert "http_proxy" in message
    assert "sesame" not in message
