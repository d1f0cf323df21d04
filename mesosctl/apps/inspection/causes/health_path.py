"""Recognizes an HTTP health check that asks for a page that the app does not have."""

import re

from mesosctl.apps.inspection.causes.cause import Cause, make_cause_with_fields
from mesosctl.clients.answers import Spec
from mesosctl.support.snippets import format_yaml_lines

_NOT_FOUND = re.compile(r"\b404 [A-Za-z]|(?:status|code):? 404\b")
"""Matches the status 404 in the error of a check that Marathon runs, and of one that an agent runs."""


def explain_health_error(spec: Spec, error: str, last_good: Spec | None = None) -> Cause | None:
    """Return the cause if `error`, the last error of the app's health checks, is the status 404.

    `last_good` is the last definition that has worked, if there is one.
    """
    checks = list(spec.get("healthChecks") or ())
    checked_paths = _list_checked_paths(spec)
    if not (checked_paths and _NOT_FOUND.search(error)):
        return None

    paths = " or ".join(checked_paths)
    problem = f"Its health check asks for {paths}, and the app answers that it has no such page (404)."
    # A weaker check would let the broken version replace the instances that work.
    if last_good and set(checked_paths) <= set(_list_checked_paths(last_good)):
        advice = "This check has passed before, so repair the app. Change the check only if the page was meant to move."
        return Cause(problem=problem, advice=advice)

    advice = "Set the check's path to a page that the app serves"
    if len(checks) > 1:
        return Cause(problem=problem, advice=f"{advice}.")

    # Most apps serve `/`. If that is the missing page, the only check that is sure to pass is one of the port.
    if paths != "/":
        lines = format_yaml_lines({"healthChecks": [{"path": "/"}]})
        return Cause(
            problem=problem, advice=f"{advice}, such as:", lines=tuple(lines), changes={"healthChecks.0.path": "/"}
        )
    port_check = [{"protocol": "TCP", "portIndex": checks[0].get("portIndex") or 0}]
    advice += ", or check only that its port is open:"
    return make_cause_with_fields(problem, advice, {"healthChecks": port_check})


def _list_checked_paths(spec: Spec) -> list[str]:
    http_checks = (check for check in spec.get("healthChecks") or () if "HTTP" in check.get("protocol", "HTTP"))
    return list(dict.fromkeys(check.get("path") or "/" for check in http_checks))
