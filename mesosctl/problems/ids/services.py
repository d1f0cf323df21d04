"""Declares the ids of problems with the ingress, DNS names and monitoring, and of those that any service can have."""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "ingress-system",
        meaning="The ingress, which is the cluster's load balancer, cannot run on this host. It needs systemd, "
        "HAProxy 2.4 or newer, and the Marathon that mesosctl installs.",
        advice="List a host with Debian 12, Ubuntu 22.04, RHEL 9 or later under `ingresses` instead. If you run your "
        "own Marathon, remove `ingresses` from the inventory.",
    ),
    declare(
        IdKind.REFUSAL,
        "names-system",
        meaning="Service discovery, which gives apps DNS names and virtual IP addresses, cannot run on this agent. It "
        "needs systemd and HAProxy 2.4 or newer.",
        advice="Use a newer operating system on the agent, or turn service discovery off with `names.enabled: false`.",
    ),
    declare(
        IdKind.REFUSAL,
        "names-network",
        meaning="Service discovery takes its virtual IP addresses from `names.network`, but the agent already has a "
        "route to that range. The real machines at those addresses would become unreachable.",
        advice="Set `names.network` to a range that is not used in your network.",
    ),
    declare(
        IdKind.REFUSAL,
        "monitoring-package",
        meaning="The host's operating system has no package of Prometheus, Alertmanager or the node exporter, or only "
        "one that is too old to be secured.",
        advice="Set `monitoring.prometheus`, `monitoring.alertmanager` or `monitoring.node_exporter` to a release "
        "archive, with its `location` and `sha256`. The message shows which ones you need.",
    ),
    declare(
        IdKind.REFUSAL,
        "monitoring-systemd",
        meaning="Monitoring runs a systemd service on every host of the cluster, and this host does not have systemd.",
        advice="Remove the host from the inventory, or turn monitoring off by removing `monitors`.",
    ),
    declare(
        IdKind.REFUSAL,
        "metrics-retention",
        meaning="The host's Prometheus keeps metrics for longer than the default, but the inventory has no "
        "`monitoring.retention`. The older metrics would be deleted.",
        advice="Write the number of days that you want into `monitoring.retention`.",
    ),
    declare(
        IdKind.REFUSAL,
        "volatile-directory",
        meaning="ZooKeeper, a master or an agent would keep its data in a directory that a reboot empties, such as "
        "`/tmp`. That includes the apps' volumes.",
        advice="Set its `work_dir` or `data_dir` to a directory below `/var/lib`.",
    ),
    declare(
        IdKind.REFUSAL,
        "other-edits",
        meaning="The command was asked for something else, but would also apply an edit of the inventory that has a "
        "caution. An outdated checkout, or another secret in your environment, looks like an edit too.",
        advice="Undo the edit, or apply it first with `mesosctl bootstrap`.",
    ),
    declare(
        IdKind.REFUSAL,
        "invalid-setting",
        meaning="A value in the inventory would be ignored, lose data or open access. Commands that apply no settings, "
        "such as `status`, `backup` and `rollback`, still work with it.",
        advice="Correct or delete the line. `mesosctl validate` lists all such lines.",
    ),
    declare(
        IdKind.CAUSE,
        "alerts-undelivered",
        meaning="You may be missing alerts. Alertmanager does not answer, or it has failed to send a notification in "
        "the last two minutes.",
        advice="Run `mesosctl bootstrap` to start Alertmanager if it is stopped. Otherwise check the mail server or "
        "webhook under `monitoring.alerts`.",
    ),
    declare(
        IdKind.CAUSE,
        "url-not-served",
        meaning="Clients cannot use an app's URL through one of the ingress hosts. They get the wrong certificate, "
        "the wrong app, or no answer.",
        advice="Check that the app listens on its assigned port, and that no firewall blocks the agents' port range "
        "for the ingress host. `mesosctl logs mesos-ingress --limit HOST` shows the ingress's log.",
    ),
    declare(
        IdKind.CAUSE,
        "requests-failing",
        meaning="At least half of an app's requests through the ingress got a status of 500 or above, in the last "
        "minute or the last five. This is a warning, because the cluster itself may be healthy.",
        advice="Read `mesosctl app logs APP`. `mesosctl logs mesos-ingress` lists each failed request with the address "
        "of its instance.",
    ),
    declare(
        IdKind.CAUSE,
        "names-unusable",
        meaning="Tasks on an agent cannot resolve the cluster's DNS names or connect to its virtual IP addresses, so "
        "they cannot reach other apps.",
        advice="Follow the advice in the message, which depends on the step that failed. `mesosctl logs mesos-names "
        "--limit HOST` shows the log of the DNS service.",
    ),
    declare(
        IdKind.CAUSE,
        "service-port-in-use",
        meaning="Another program on an ingress host listens on an app's service port, so the app's clients reach that "
        "program instead.",
        advice="Stop the program, and the ingress takes over the port within a second. Or give the app another "
        "service port.",
    ),
    declare(
        IdKind.CAUSE,
        "acme",
        meaning="An ingress host could not get or renew an HTTPS certificate from the ACME server, such as Let's "
        "Encrypt. Without a valid certificate, browsers reject the site.",
        advice="Read the server's answer in the message. Check that the host name points to the ingress hosts in DNS, "
        "and that the ACME server can reach their port 80. To retry now, run `mesosctl exec --limit ingress systemctl "
        "reload mesos-ingress`.",
    ),
    declare(
        IdKind.CAUSE,
        "stopped",
        meaning="A service of the cluster is installed, but is not running.",
        advice="Run `mesosctl start-cluster`. If the service stops again, read its log with `mesosctl logs SERVICE "
        "--limit HOST`.",
    ),
    declare(
        IdKind.CAUSE,
        "disabled",
        meaning="A service is not enabled, so it would not start after a reboot of its host.",
        advice="Run `mesosctl bootstrap` to enable it.",
    ),
    declare(
        IdKind.CAUSE,
        "agent-too-small",
        meaning="An agent has less of a resource, such as memory, than its tasks and volumes have reserved, usually "
        "because the machine was made smaller, or the agent now keeps memory for servers. The tasks keep running, "
        "but new ones get none of that resource.",
        advice="Give the machine its former size, or move tasks away with `mesosctl drain HOST` and then run "
        "`mesosctl undrain HOST`.",
    ),
    declare(
        IdKind.CAUSE,
        "set-aside",
        meaning="A service cannot use one of its stored items, such as a volume that it cannot create. It keeps the "
        "item, and carries on with everything else.",
        advice="The message shows the item, the reason and the remedy. `mesosctl logs SERVICE --limit HOST` has the "
        "details.",
    ),
    declare(
        IdKind.CAUSE,
        "job-blocked",
        meaning="A job is missing its scheduled runs. Its `concurrencyPolicy: FORBID` allows one run at a time, and "
        "the current run is on an agent that cannot be reached.",
        advice="Bring the agent back, or remove it with `mesosctl remove HOST --force`. If you are sure that the run "
        "is no longer working, stop it with `mesosctl job stop`. With `run.timeoutSeconds`, such a run ends by itself.",
    ),
    declare(
        IdKind.CAUSE,
        "zookeeper-unhealthy",
        "master-unhealthy",
        "marathon-unhealthy",
        "ingress-unhealthy",
        "names-unhealthy",
        "monitoring-unhealthy",
        meaning="The service is running but does not work properly, and `doctor` could not find out why.",
        advice="Read its log with `mesosctl logs SERVICE`. If that shows no cause, try `mesosctl restart SERVICE`.",
    ),
)
