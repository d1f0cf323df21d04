"""What `verify` reports as not checked, and its JUnit file."""

import re
import xml.etree.ElementTree as Xml
from dataclasses import replace
from pathlib import Path

import pytest

import mesosctl
from mesosctl.cli import main
from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.verify.chapters import DESELECTED_REASON, GUIDE_CHAPTERS, MANAGED_FILES, UNREACHED_REASON, list_omissions
from mesosctl.verify.junit import write_junit
from mesosctl.verify.results import FAILED, NOT_APPLICABLE, PASSED, CheckOutcome, Omission, VerifyResult

ROOT = Path(mesosctl.__file__).parent.parent
SUITE = "".join(path.read_text() for path in (ROOT / "mesosctl/verify/suite").glob("test_*.py"))
CHECKS = re.findall(r"^def (test_\w+)", SUITE, re.MULTILINE)
GREEN = '<testsuites name="verify demo"><testsuite name="m1" tests="1" failures="0" errors="0"/></testsuites>'


@pytest.fixture
def cluster(cli):
    return load_inventory(Path("inventory.yaml"))


def make_outcome(test, status=PASSED, message=""):
    return CheckOutcome("m1", "Chapter", test, "It works", status, message, 0.0)


def list_reasons(cluster, selected, outcomes):
    return {omission.chapter: omission.reason for omission in list_omissions(cluster, selected, outcomes)}


def test_the_chapters_are_those_of_the_manual_and_name_existing_checks():
    table = (ROOT / "docs/migrating.md").read_text().partition("| chapter |")[2].partition("\n\n")[0]
    assert [chapter.title for chapter in GUIDE_CHAPTERS] == re.findall(r"^\| ([A-Z][^|]*) \|", table, re.MULTILINE)

    for chapter in GUIDE_CHAPTERS:
        for pattern in chapter.tests:
            assert any(map(replace(chapter, tests=(pattern,)).includes, CHECKS)), pattern


def test_chapters_that_the_inventory_or_the_hosts_rule_out_are_listed(cluster):
    outcomes = [
        make_outcome(test, NOT_APPLICABLE, "the host has no SELinux") if "selinux" in test else make_outcome(test)
        for test in CHECKS
    ]
    reasons = list_reasons(cluster, CHECKS, outcomes)

    assert "keys push" in reasons.pop("SSH")
    assert reasons.pop("SELinux") == "the host has no SELinux"
    proxies = ("Proxy", "Wget Proxy", "Docker Proxy", "Maven Proxy", "Git Proxy")
    assert reasons == dict.fromkeys(proxies, "the inventory declares no proxy")


def test_a_tool_that_is_switched_off_is_listed(cli):
    inventory = Path("inventory.yaml")
    inventory.write_text(inventory.read_text() + "proxy: {http: 'http://10.0.0.9:3128', tools: {maven: false}}\n")

    reasons = list_reasons(load_inventory(inventory), CHECKS, [make_outcome(test) for test in CHECKS])
    assert reasons["Maven Proxy"] == "proxy.tools.maven is off"
    assert "Git Proxy" not in reasons


def test_a_failed_chapter_was_checked_but_not_a_deselected_or_unreachable_one(cluster):
    selected = ["test_zookeeper_id", "test_marathon_answers"]
    reasons = list_reasons(cluster, selected, [make_outcome("test_zookeeper_id", FAILED)])

    assert "ZooKeeper" not in reasons
    assert (reasons["Marathon"], reasons["HA"], reasons[MANAGED_FILES]) == (
        UNREACHED_REASON,
        DESELECTED_REASON,
        DESELECTED_REASON,
    )


def test_the_report_is_valid_whatever_its_texts_contain(tmp_path):
    text = "\x1b[31mred\x1b[0m \x00\x0b \udcff \uffff <&]]> ü"
    outcome = CheckOutcome("m1", text, text, text, FAILED, text, 0.0, text)
    write_junit(tmp_path / "r.xml", "c", [VerifyResult("m1", (outcome,))], [Omission("HA", text)])

    failure = Xml.parse(tmp_path / "r.xml").find("*/*/failure")
    assert failure.get("message") == failure.text == r"red \x00\x0b \udcff \uffff <&]]> ü"


def test_the_report_has_unique_names_and_counts_its_cases(tmp_path):
    outcomes = (make_outcome("test_a"), make_outcome("test_b", FAILED))
    write_junit(tmp_path / "r.xml", "c", [VerifyResult("m1", outcomes)], [Omission("HA", "no ZooKeeper")])

    report = Xml.parse(tmp_path / "r.xml")
    assert [case.get("name") for case in report.iter("testcase")] == ["It works", "It works (2)", "HA"]
    counts = [[suite.get(key) for key in ("name", "tests", "failures", "skipped")] for suite in report.getroot()]
    assert counts == [["m1", "2", "1", "0"], ["cluster", "1", "0", "1"]]


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ("--no-such-option --junit report.xml", "stopped before"),
        ("--role nobody --junit=report.xml", "stopped before"),
        ("--suite absent --junit report.xml", "stopped before"),
        ("--junit report.xml --limit nobody", "nobody is not a known host"),
        ("--junit report.xml -i absent.yaml", "absent.yaml: the inventory cannot be read"),
    ],
)
def test_an_early_stop_leaves_an_error_instead_of_the_earlier_report(cli, capsys, arguments, reason):
    Path("report.xml").write_text(GREEN)
    with pytest.raises(SystemExit) as ended:
        main(["verify", *arguments.split()])
    assert ended.value.code not in (ExitCode.OK, ExitCode.INTERNAL), capsys.readouterr().err

    [suite] = Xml.parse("report.xml").getroot()
    assert suite.get("errors") == "1"
    assert reason in suite.find("testcase/error").get("message")


def test_the_report_says_what_is_wrong_with_the_inventory_but_quotes_no_line(cli):
    Path("bad.yaml").write_text("masters: [192.0.2.1]\nssh: {pasword: hunter2}\nproxy: {password: hunter2}\n")
    cli("verify --junit report.xml -i bad.yaml", ExitCode.INVALID_INVENTORY)
    report = Path("report.xml").read_text()
    assert "bad.yaml:2:7: unknown key" in report
    assert "hunter2" not in report


def test_help_keeps_the_report_and_a_mistake_keeps_other_files(cli):
    Path("report.xml").write_text(GREEN)
    cli("verify --junit report.xml --help")
    assert Path("report.xml").read_text() == GREEN

    inventory = Path("inventory.yaml").read_text()
    cli("verify --junit inventory.yaml --limit nobody", ExitCode.USAGE)
    assert Path("inventory.yaml").read_text() == inventory
