"""What the ingress and Marathon of `FakeServices` answer to the requests for URLs and to the test app."""

import re
from datetime import UTC, datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from mesosctl.clients.probe_app import PROBE_APP, PROBE_LABEL
from mesosctl.operations.regressions import probe_app, user_checks
from tests.helpers.toolkit.fake_workload import VERSION, answer, app


def make_certificate(name, *, days=30):
    """Return a self-signed certificate that expires in so many days."""
    key, now = ec.generate_private_key(ec.SECP256R1()), datetime.now(UTC)
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "test")])
    builder = x509.CertificateBuilder(subject, subject, key.public_key(), 1, now - timedelta(9), now + timedelta(days))
    builder = builder.add_extension(x509.SubjectAlternativeName([x509.DNSName(name)]), critical=False)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()


class FakeUserAnswers:
    """A test sets `url_lines`, `app_state` or the code `refusal`. They apply while m1 has the text `trigger`."""

    def __init__(self, cluster, monkeypatch):
        self._cluster = cluster
        self._good_lines = ["connected", "answered", *make_certificate("*.apps.example").splitlines()]
        self.trigger = None
        self.url_lines, self.app_state, self.refusal = [], {}, ""
        self.url_requests = self.deployments = 0
        for module in (probe_app, user_checks):
            monkeypatch.setattr(module, "time", cluster)
            monkeypatch.setattr(module, "POLL_SECONDS", 10.0)

    def answer_script(self, script):
        files = self._cluster.hosts["m1"].resources.values()
        is_broken = self.trigger and any(self.trigger in getattr(file, "content", "") for file in files)
        if script.startswith("tell response"):
            yield f"response {self._answer_marathon(script, is_broken)}"
        for number in re.findall(r"(?m)^request (\d+)", script):
            self.url_requests += 1
            yield from (f"url{number} {line}" for line in (self.url_lines if is_broken else self._good_lines))

    def _answer_marathon(self, script, is_broken):
        apps = self._cluster.apps
        if "/v2/deployments" in script:
            return answer([])
        if "/v2/verdict" in script:
            return answer({"refusals": [{"code": self.refusal}]})
        if "POST" in script:
            if PROBE_APP in apps or (is_broken and self.refusal):
                return answer(
                    {"message": "no service port is free, says the limit 'apps'"}, 409 if PROBE_APP in apps else 422
                )
            self.deployments += 1
            state = self.app_state if is_broken else {"tasksHealthy": 1}
            apps[PROBE_APP] = app(PROBE_APP, labels={PROBE_LABEL: "true"}, version=VERSION, **state)
            return answer(apps[PROBE_APP], 201)
        if PROBE_APP not in apps:
            return answer({}, 404)
        return answer({"app": apps.pop(PROBE_APP) if "DELETE" in script else apps[PROBE_APP]})
