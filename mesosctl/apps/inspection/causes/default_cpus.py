"""Recognizes an app that cannot be placed because each instance reserves the default of one whole CPU."""

from mesosctl.apps.inspection.causes.cause import Cause, make_cause_with_fields
from mesosctl.clients.state import DECLINE_REASON_TEXTS, AppState

_DEFAULT_CPUS = 1
_SUGGESTED_CPUS = 0.1


def explain_cpu_shortage(app: AppState) -> Cause | None:
    """Return the cause if the app has the default `cpus`, and waits because no agent has that much free."""
    if app.spec.get("cpus") != _DEFAULT_CPUS or not _lacks_cpus(app):
        return None

    problem = "Each instance reserves one whole CPU, even while it is idle, because that is the default of `cpus`."
    advice = "Reserve what it really needs, such as a tenth of a CPU:"
    return make_cause_with_fields(problem, advice, {"cpus": _SUGGESTED_CPUS})


def _lacks_cpus(app: AppState) -> bool:
    if app.diagnosis:
        shortages = app.diagnosis.waiting.shortages if app.diagnosis.waiting else ()
        return any(shortage.resource == "cpus" for shortage in shortages)
    # Apache Marathon sends no diagnosis, but reports why it has declined offers.
    reasons = app.waiting.reasons if app.waiting else ()
    return any(reason.words == DECLINE_REASON_TEXTS["InsufficientCpus"] for reason in reasons)
