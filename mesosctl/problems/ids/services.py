"""Declares the ids of problems with the ingress, DNS names and monitoring, and of problems that any service can have.

`mesosctl explain ID` and the manual show these texts. A `REFUSAL` stops an operation before it does harm, and a `CAUSE`
is something that `mesosctl doctor` finds in a running cluster.

Other words in the texts:

- ingress: the HAProxy that serves apps to outside clients, under host names and service ports.
- names: the cluster's DNS names for apps. A VIP is a virtual IP address that balances among an app's tasks.
- inventory: the YAML file that declares the cluster, and gives each host its roles.
- the evidence: the details that `doctor` prints below a cause.
"""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "ingress-system",
        meaning="The host lacks systemd, or its HAProxy is older than 2.4, or the cluster runs your own Marathon.",
        advice="Remove the role `ingress` from the host, or give it to another.",
    ),
    declare(
        IdKind.REFUSAL,
        "names-system",
        meaning="The agent lacks systemd, or its HAProxy is older than 2.4.",
        advice="Set `names.enabled` to `false`.",
    ),
    declare(
        IdKind.REFUSAL,
        "names-network",
        meaning="The agent has a route to addresses in `names.network`.",
        advice="Set `names.network` to a network that the hosts do not use.",
    ),
    declare(
        IdKind.REFUSAL,
        "monitoring-package",
        "monitoring-systemd",
        meaning="The host cannot run Prometheus or Alertmanager.",
        advice="Specify releases in the inventory, or remove the role `monitoring` from the host.",
    ),
    declare(
        IdKind.CAUSE,
        "alerts-undelivered",
        meaning="Alertmanager does not answer, or has failed to reach a receiver in the last two minutes.",
    ),
    declare(
        IdKind.CAUSE,
        "url-not-served",
        meaning="Through an ingress host, a host name gets the wrong certificate, the wrong app, or no answer from the "
        "app's tasks.",
    ),
    declare(
        IdKind.CAUSE,
        "names-unusable",
        meaning="On an agent, command tasks or containers cannot resolve the cluster's names, or connect to VIPs.",
    ),
    declare(
        IdKind.CAUSE,
        "service-port-in-use",
        meaning="Another program listens at an app's service port on an ingress host, and gets its clients.",
    ),
    declare(
        IdKind.CAUSE,
        "acme",
        meaning="An ingress host could not order or renew a certificate. The evidence quotes the ACME server.",
    ),
    declare(
        IdKind.CAUSE, "stopped", "disabled", meaning="A service is not running, or would not start after a reboot."
    ),
    declare(
        IdKind.CAUSE,
        "agent-too-small",
        meaning="An agent has less of a resource than its tasks and reservations hold, usually because its machine has "
        "shrunk. It keeps them, and offers no more of that resource.",
    ),
    declare(
        IdKind.CAUSE,
        "set-aside",
        meaning="A server cannot act on a stored item, such as a volume that it cannot create. It keeps the item and "
        "works on without it.",
    ),
    declare(
        IdKind.CAUSE,
        "job-blocked",
        meaning="A job with `concurrencyPolicy: FORBID` misses its runs, because its active run is on an unreachable "
        "agent. That lasts until the agent returns or is removed, or until you stop the run.",
    ),
    declare(
        IdKind.CAUSE,
        "zookeeper-unhealthy",
        "master-unhealthy",
        "marathon-unhealthy",
        "ingress-unhealthy",
        "names-unhealthy",
        "monitoring-unhealthy",
        meaning="The services are running but not working, for a reason that `doctor` could not find. `mesosctl logs` "
        "may show it.",
    ),
)
