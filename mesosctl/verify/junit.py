"""Writes the results of `mesosctl verify`, the acceptance checks of a cluster, as JUnit XML for CI servers."""

import re
import xml.etree.ElementTree as Xml
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from mesosctl.errors import MesosctlError
from mesosctl.support.text import host_ranges, printable
from mesosctl.verify.results import FAILED, NOT_APPLICABLE, WHOLE_CLUSTER, Omission, VerifyResult

NOT_IN_XML = re.compile("[\ud800-\udfff\ufffe\uffff]")
"""The characters that XML 1.0 forbids, apart from the control characters."""


def write_junit(path: Path, cluster: str, results: Sequence[VerifyResult], omissions: Sequence[Omission]) -> None:
    """Write a report with a test suite for each host, and a test case for each check. Raises MesosctlError.

    `cluster` is the cluster's name. The checks of the whole cluster have a suite of their own, under the pseudo host
    name `WHOLE_CLUSTER`. `omissions` says what was not checked. Each omission becomes a skipped case in that suite.
    """
    root = Xml.Element("testsuites", name=f"verify {cluster}")
    suites = {result.host: _add_suite(root, cluster, result) for result in results}

    if omissions and WHOLE_CLUSTER not in suites:
        suites[WHOLE_CLUSTER] = _add_suite(root, cluster, VerifyResult(WHOLE_CLUSTER))
    for omission in omissions:
        hosts = f" on {', '.join(host_ranges(omission.hosts))}" if omission.hosts else ""
        classname, name = f"{cluster}.{WHOLE_CLUSTER}.Not checked", f"{omission.chapter}{hosts}"
        case = Xml.SubElement(suites[WHOLE_CLUSTER], "testcase", classname=classname, name=name)
        Xml.SubElement(case, "skipped", message=omission.reason)

    _write_report(path, root)


def write_unfinished_junit(path: Path, reason: str) -> None:
    """Write a preliminary report whose only test case is an error. Raises MesosctlError.

    This is called before the checks run, and again if an error stops the run. So after an aborted run, CI finds this
    error instead of the report of an earlier run.

    A file that is evidently not a report is not overwritten. For example, a user who types `--junit inventory.yaml` has
    probably forgotten the report's name.
    """
    if not _may_be_report(path):
        return

    root = Xml.Element("testsuites", name="verify")
    suite = Xml.SubElement(root, "testsuite", name="verify", time="0.000")
    case = Xml.SubElement(suite, "testcase", classname="verify", name="verify runs to its end")
    Xml.SubElement(case, "error", message=reason)
    _write_report(path, root)


def _may_be_report(path: Path) -> bool:
    """Return whether it is safe to write a preliminary report here: the file is new, empty, or looks like XML."""
    try:
        if not path.exists():
            return path.absolute().parent.is_dir()
        # The reader of a pipe or a device would receive two documents: the preliminary report and the final report.
        if not path.is_file():
            return False
        with path.open("rb") as file:
            return path.suffix == ".xml" or file.read(1) in (b"<", b"")
    except OSError as error:
        raise MesosctlError(f"cannot be read: {error.strerror}", where=str(path)) from None


def _add_suite(root: Xml.Element, cluster: str, result: VerifyResult) -> Xml.Element:
    """Add the test suite of one host, or of the whole cluster, to the report, and return it."""
    seconds = sum(outcome.seconds for outcome in result.outcomes)
    suite = Xml.SubElement(root, "testsuite", name=result.host, time=f"{seconds:.3f}")

    if result.failure:
        case = Xml.SubElement(suite, "testcase", classname=f"{cluster}.{result.host}", name="the host is reached")
        Xml.SubElement(case, "error", message=result.failure.message)

    occurrences: Counter[tuple[str, str]] = Counter()
    for outcome in result.outcomes:
        classname = f"{cluster}.{outcome.host}.{outcome.chapter}"
        name = outcome.promise  # the sentence that states what is checked

        # Two tests with the same docstring get the same name, and some CI servers keep only one case of each name. So
        # number the duplicates.
        occurrences[classname, name] += 1
        if occurrences[classname, name] > 1:
            name += f" ({occurrences[classname, name]})"

        case = Xml.SubElement(suite, "testcase", classname=classname, name=name, time=f"{outcome.seconds:.3f}")
        if outcome.status == FAILED:
            # GitLab shows only the body of a failure.
            Xml.SubElement(case, "failure", message=outcome.message).text = outcome.details or outcome.message
        elif outcome.status == NOT_APPLICABLE:
            Xml.SubElement(case, "skipped", message=outcome.message)
    return suite


def _write_report(path: Path, root: Xml.Element) -> None:
    """Add the totals to each suite, escape all text, and write the document. Raises MesosctlError."""
    for suite in root:
        suite.set("tests", str(len(suite)))
        for attribute, tag in (("failures", "failure"), ("errors", "error"), ("skipped", "skipped")):
            suite.set(attribute, str(len(suite.findall(f"testcase/{tag}"))))

    for element in root.iter():
        element.text = element.text and _escape_for_xml(element.text)
        element.attrib = {name: _escape_for_xml(value) for name, value in element.attrib.items()}

    Xml.indent(root)
    try:
        path.write_bytes(Xml.tostring(root, encoding="utf-8", xml_declaration=True))
    except OSError as error:
        raise MesosctlError(f"cannot be written: {error.strerror}", where=str(path)) from None


def _escape_for_xml(text: str) -> str:
    """Drop colour codes, and spell out every character that would make the document invalid."""
    return NOT_IN_XML.sub(lambda match: f"\\u{ord(match[0]):04x}", printable(text))
