"""Finds the certificates and routes that make HAProxy refuse a configuration."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from mesosctl.runtime.balancing.backends import ProxyBackend
from mesosctl.runtime.ingress import certificate_list
from mesosctl.runtime.ingress.certificate_list import CertificateChoice, ServerCertificate
from mesosctl.runtime.ingress.plan import ProxyPlan
from mesosctl.shared.marathon_model.ingress import IngressRoute

Part = TypeVar("Part")
Objection = Callable[[CertificateChoice, Sequence[ProxyBackend]], Awaitable[str]]
"""Why HAProxy refuses a configuration with these; "" if it does not."""

_LONGEST_REASON = 300


async def find_culprits(plan: ProxyPlan, objection: Objection) -> dict[IngressRoute | ServerCertificate, str]:
    """Each with HAProxy's reason. There are none if it refuses even a configuration without any."""
    no_certificates = certificate_list.trial_of(())
    if await objection(no_certificates, ()):
        return {}
    certificates = list(dict.fromkeys((plan.certificates.fallback, *plan.certificates.by_name.values())))
    bad_certificates = await _bisect(certificates, lambda some: objection(certificate_list.trial_of(some), ()))
    bad_backends = await _bisect(plan.backends, lambda some: objection(no_certificates, some))
    return {**dict(bad_certificates), **{backend.route: reason for backend, reason in bad_backends}}


async def _bisect(
    parts: Sequence[Part], objection: Callable[[Sequence[Part]], Awaitable[str]]
) -> list[tuple[Part, str]]:
    if not parts or not (reason := await objection(parts)):
        return []
    if len(parts) == 1:
        # HAProxy begins with the place in the trial configuration, which would help nobody.
        return [(parts[0], reason.rpartition(" : ")[2][:_LONGEST_REASON])]
    middle = len(parts) // 2
    return [*await _bisect(parts[:middle], objection), *await _bisect(parts[middle:], objection)]
