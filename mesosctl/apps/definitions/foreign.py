"""Recognizes Kubernetes manifests and Compose files that a user submits in place of a Marathon app.

Such a file would otherwise fail only because it has no id. The error raised here says what the file is, and what to
write instead.
"""

from collections.abc import Mapping

from mesosctl.errors import UsageError

_SEE_DOCS = "`mesosctl explain docs/migrating.md` has a table of equivalents"
_COUNTERPARTS = {
    **dict.fromkeys(("Deployment", "ReplicaSet", "DaemonSet", "Pod"), "write an app for it"),
    **dict.fromkeys(("Job", "CronJob"), "write a job for it"),
    **dict.fromkeys(("ConfigMap", "Secret"), "store each value with `mesosctl secret set`"),
    **dict.fromkeys(("Service", "Ingress"), "here that is a label of the app"),
    "StatefulSet": "write an app with a persistent volume for it",
    "PersistentVolumeClaim": "here a volume is part of its app",
}
"""Advice on what to do instead, for each `kind` of Kubernetes object."""


def refuse_foreign(body: Mapping[str, object], source: str) -> None:
    """Raise UsageError if `body`, read from the file `source`, is a Kubernetes manifest or a Compose file."""
    kind = body.get("kind")
    if "apiVersion" in body and isinstance(kind, str):
        advice = _COUNTERPARTS.get(kind, "write apps and jobs instead")
        what = f"is a Kubernetes manifest (kind: {kind}), which mesosctl does not read"
        raise UsageError(what, where=source, fix=f"{advice}; {_SEE_DOCS}")

    if "id" not in body and isinstance(body.get("services"), dict):
        fix = f"write an app for each service; {_SEE_DOCS}"
        raise UsageError("is a Compose file, which mesosctl does not read", where=source, fix=fix)
