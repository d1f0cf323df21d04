"""Finds out which certificates and routes make HAProxy refuse the ingress's configuration.

One bad route or certificate must not block all the others. So this module bisects the configuration, and has HAProxy
check each half. The ingress can then leave out only the bad parts.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from mesosctl.runtime.balancing.backends import ProxyBackend
from mesosctl.runtime.ingress import certificate_list
from mesosctl.runtime.ingress.certificate_list import CertificateChoice, ServerCertificate
from mesosctl.runtime.ingress.plan import ProxyPlan
from mesosctl.shared.marathon_model.ingress import IngressRoute

Part = TypeVar("Part")
ConfigurationCheck = Callable[[CertificateChoice, Sequence[ProxyBackend]], Awaitable[str]]
"""A function that has HAProxy check a configuration with these certificates and backends.

It returns HAProxy's error message, or "" if the configuration is valid.
"""

_MAX_REASON_CHARACTERS = 300


async def find_culprits(plan: ProxyPlan, find_error: ConfigurationCheck) -> dict[IngressRoute | ServerCertificate, str]:
    """Return the certificates and routes of `plan` that HAProxy refuses, each with HAProxy's reason.

    HAProxy may refuse even a configuration without any certificates or routes. The cause then lies elsewhere, and the
    result is empty.
    """
    no_certificates = certificate_list.make_trial_choice(())
    if await find_error(no_certificates, ()):
        return {}

    certificates = list(dict.fromkeys((plan.certificates.fallback, *plan.certificates.by_name.values())))
    bad_certificates = await _bisect(
        certificates, lambda subset: find_error(certificate_list.make_trial_choice(subset), ())
    )
    bad_backends = await _bisect(plan.backends, lambda subset: find_error(no_certificates, subset))
    return {**dict(bad_certificates), **{backend.route: reason for backend, reason in bad_backends}}


async def _bisect(
    parts: Sequence[Part], find_error: Callable[[Sequence[Part]], Awaitable[str]]
) -> list[tuple[Part, str]]:
    """Return each of `parts` that is refused on its own, with the reason, by checking halves recursively."""
    if not parts or not (reason := await find_error(parts)):
        return []
    if len(parts) == 1:
        # Keep only the reason. HAProxy's message begins with a position in the temporary test configuration, which
        # would help nobody.
        return [(parts[0], reason.rpartition(" : ")[2][:_MAX_REASON_CHARACTERS])]
    middle = len(parts) // 2
    return [*await _bisect(parts[:middle], find_error), *await _bisect(parts[middle:], find_error)]
