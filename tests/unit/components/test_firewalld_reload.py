"""What mesosctl says before Docker's first start reloads firewalld. The listings have the layout of firewalld 1.3."""

import pytest

from mesosctl.facts import firewalld_state
from mesosctl.facts.answer import PrintedValues
from mesosctl.tasks.docker import firewalld_reload

SAVED = """\
public (default, active)
  services: ssh
  masquerade: no
drop
  sources: ipset:guard
trusted
  sources: ipset:admins
  interfaces: eth9
"""
BAN = 'rule family="ipv4" source address="10.9.9.9" port port="22" protocol="tcp" reject type="icmp-port-unreachable"'


def read_state(unsaved="", *lines, only_saved=""):
    answer = PrintedValues("n")
    for line in f"{SAVED}{unsaved}\n%permanent\n{SAVED}{only_saved}".splitlines():
        answer.add_line(f"n firewalld_state {line}")
    for line in lines:
        answer.add_line(f"n {line}")
    return firewalld_state.read(answer)


def judge(state):
    """Return the advice of the refusals, and the texts of the warnings."""
    refusals = list(firewalld_reload.find_refusals("h", state))
    assert all(refusal.id == "firewall-unsaved" and refusal.may_be_accepted for refusal in refusals)
    return [refusal.fix for refusal in refusals], [note.check for note in firewalld_reload.build_warnings(state)]


@pytest.mark.parametrize(
    ("unsaved", "options"),
    [
        ("work\n  ports: 80/tcp", "--zone=work --add-port=80/tcp"),
        ("trusted\n  interfaces: eth1", "--zone=trusted --change-interface=eth1"),
        ("public\n  interfaces: eth9", "--zone=public --change-interface=eth9"),
        ("trusted\n  sources: 10.7.0.0/24", "--zone=trusted --change-source=10.7.0.0/24"),
        ("work\n  masquerade: yes", "--zone=work --add-masquerade"),
        ("work\n  target: DROP", "--zone=work --set-target=DROP"),
        ("work\n  future-things: 1", "--zone=work --add-future-thing=1"),
        ('work\n  rich rules: \n\trule service name="ssh" drop', """--add-rich-rule='rule service name="ssh" drop'"""),
        ("--ipset=admins\n  entries: 10.7.0.1", "--ipset=admins --add-entry=10.7.0.1"),
        ("--policy=in (active)\n  ports: 5432/tcp", "--policy=in --add-port=5432/tcp"),
        ("--direct\n  rules:\n\tipv4 filter INPUT 0 -j LOG", "--direct --add-rule ipv4 filter INPUT 0 -j LOG"),
    ],
)
def test_every_unsaved_setting_is_refused_with_the_command_that_saves_it(unsaved, options):
    [advice], warnings = judge(read_state(unsaved))
    assert advice.endswith(f"{options}`")
    assert warnings == []


@pytest.mark.parametrize(
    "unsaved",
    [
        f"public\n  rich rules: \n\t{BAN}",
        "drop\n  sources: 10.9.9.9",
        "--ipset=guard\n  entries: 10.9.9.9",
        "--direct\n  rules:\n\tipv4 filter INPUT 0 -s 10.9.9.9 -j DROP",
        "--direct\n  chains:\n\tipv4 filter f2b-sshd",
    ],
)
def test_a_ban_causes_only_a_warning(unsaved):
    refusals, [warning] = judge(read_state(unsaved))
    assert refusals == []
    assert "drops 1 unsaved rule" in warning


@pytest.mark.parametrize(
    "state",
    [
        read_state(),
        read_state("public\n  interfaces: eth0"),
        read_state("work\n  interfaces: eth0", "firewalld_DefaultZone work"),
        read_state("work\n  interfaces: eth0", "profile_zone eth0 work"),
        read_state("libvirt\n  interfaces: mine\ndocker\n  interfaces: docker0\ntrusted\n  interfaces: virbr1"),
        read_state("work\n  interfaces: eth0", "firewalld_FlushAllOnReload no"),
        read_state("", "flushed_rule -A FORWARD -j LIBVIRT_FWX", "flushed_rule -A FORWARD -o docker0 -j ACCEPT"),
    ],
)
def test_what_is_saved_or_comes_back_causes_nothing(state):
    assert judge(state) == ([], [])


def test_an_interface_outside_the_zone_of_its_profile_is_refused():
    assert len(judge(read_state("public\n  interfaces: eth0", "profile_zone eth0 work"))[0]) == 1


def test_a_saved_setting_that_is_not_in_effect_causes_a_warning():
    refusals, [warning] = judge(read_state(only_saved="work\n  ports: 80/tcp"))
    assert refusals == []
    assert "80/tcp (ports of zone work)" in warning


def test_a_rule_of_iptables_counts_if_the_reload_deletes_it():
    [advice], _ = judge(read_state("", "flushed_rule -A INPUT -p tcp --dport 5432 -j DROP"))
    assert "rules of iptables" in advice


def test_a_saved_direct_rule_does_not_hide_the_rules_of_iptables():
    direct = "--direct\n  rules:\n\tipv4 filter INPUT 0 -j LOG"
    flushed = ["flushed_rule -A INPUT -j LOG", "flushed_rule -A INPUT -p tcp --dport 5432 -j DROP"]
    assert judge(read_state(direct, flushed[0], only_saved=direct)) == ([], [])
    [advice], _ = judge(read_state(direct, *flushed, only_saved=direct))
    assert "rules of iptables" in advice


def test_a_firewalld_that_does_not_answer_is_refused():
    assert len(judge(read_state("", "firewalld_unreadable 1"))[0]) == 1
