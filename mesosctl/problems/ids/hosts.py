"""Declares the ids of problems with a host's operating system, packages, network and proxy."""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "clusterd-system",
        meaning="The inventory selects Clusterd, a fork of Apache Mesos, but mesosctl knows no packages of it for the "
        "host's operating system.",
        advice="Use a [system that has packages](../distributions.md#install-clusterd), or set `distribution.mirror` "
        "to a "
        "repository with your own build.",
    ),
    declare(
        IdKind.REFUSAL,
        "firewall-closed",
        meaning="A new host could not join the cluster. The firewalls of the existing servers must be opened for it, "
        "and `--limit` leaves those servers out.",
        advice="Add the servers in the message to `--limit`, or run `mesosctl bootstrap` without `--limit`.",
    ),
    declare(
        IdKind.REFUSAL,
        "task-port-in-use",
        meaning="A service that is not a task listens at a port that the agent offers to tasks. mesosctl's rules for "
        "those ports would cut it off from public clients, or open the host's firewall for it.",
        advice="Move the service, or take its port out of the agent's `resources`. The message shows the line for the "
        "inventory.",
    ),
    declare(
        IdKind.CAUSE,
        "stale-filter",
        meaning="A host has missed a change of the cluster's members, for example because it was down. Its port filter "
        "locks out a new host, or still admits a former one.",
        advice="Run `mesosctl bootstrap --limit HOST`.",
    ),
    declare(
        IdKind.CAUSE,
        "runtime-changed",
        meaning="Files in `/opt/mesos` have changed since they were installed. `bootstrap` keeps them, because the "
        "change may be an urgent patch.",
        advice="To restore them, delete `/opt/mesos/current/.mesosctl-archive` and run `mesosctl bootstrap`.",
    ),
    declare(
        IdKind.CAUSE,
        "task-port-rules",
        meaning="The nftables rules that keep an agent's task ports private are not loaded.",
        advice="Run `mesosctl bootstrap --limit HOST`.",
    ),
    declare(
        IdKind.CAUSE,
        "docker-rules",
        meaning="Docker's packet rules have vanished, usually because a firewall such as `nftables.service` has "
        "flushed all rules. Containers lose their outgoing connections, and cannot publish ports.",
        advice="Restart Docker on the host. Without `live-restore` that stops its containers, so drain it first.",
    ),
    declare(
        IdKind.REFUSAL,
        "host-address",
        meaning="mesosctl cannot tell at which IP address the other hosts can reach this host. The host has several "
        "addresses, or does not have the expected one. With a wrong address, its services would be unreachable.",
        advice="Write the [right address](../networks.md#names-aliases-and-nat) into the inventory: `host_settings: "
        "{NAME: {address: ADDRESS}}`. If an installed host has [lost its "
        "address](../networks.md#choose-one-of-two-networks), "
        "check its network interface and its DHCP lease.",
        aliases=("address",),
    ),
    declare(
        IdKind.REFUSAL,
        "host-cloned",
        meaning="The inventory lists a clone in place of a host that is still running. Two machines would then act as "
        "the same member of the cluster.",
        advice="To add the clone, list both machines under different names. To replace the original, shut it down "
        "first.",
    ),
    declare(
        IdKind.REFUSAL,
        "host-renamed",
        meaning="The inventory lists a known host in a new way, for example by DNS name instead of IP address. That "
        "would rename the host, but its certificate and credentials belong to the old name.",
        advice="[Keep the old name](../hosts.md#change-a-hosts-name-or-address) by listing the host as "
        "`NAME=ADDRESS`. The "
        "message shows the exact line.",
    ),
    declare(
        IdKind.REFUSAL,
        "host-twice",
        meaning="Two hosts in the inventory are the same machine, for example once by name and once by IP address. "
        "Their settings would overwrite each other.",
        advice="Write the host in the same way in every list of the inventory.",
    ),
    declare(
        IdKind.REFUSAL,
        "maven-settings",
        meaning="mesosctl cannot add the proxy to Maven's settings on the host, because it cannot parse the existing "
        "file.",
        advice="Repair or delete the file that the message shows. To leave Maven alone, set `proxy.tools.maven: "
        "false`.",
    ),
    declare(
        IdKind.REFUSAL,
        "mesos-kernel",
        meaning="The host's kernel is older than Linux 4.12, so mesosctl's bundled agent could not run tasks there.",
        advice="Boot a newer kernel, use another host as the agent, or set `distribution` to a build of Apache Mesos.",
    ),
    declare(
        IdKind.REFUSAL,
        "mesos-program",
        meaning="A service could not start, because the program that the inventory points to does not exist on the "
        "host.",
        advice="Correct the inventory key that the message shows, or install the program at that path.",
    ),
    declare(
        IdKind.REFUSAL,
        "mesos-python",
        meaning="mesosctl's bundled Mesos and Marathon need Python 3.11 or newer. The host does not have it, and its "
        "operating system has no package for it.",
        advice="Install Python on the host as `python3.11` or a later version, or use a newer operating system.",
        aliases=("python",),
    ),
    declare(
        IdKind.REFUSAL,
        "other-member",
        meaning="When mesosctl connects to this host, it arrives at a machine that was installed as another host of "
        "the cluster. Continuing would overwrite that machine's identity.",
        advice="Correct the address, DNS record, SSH alias or forwarded port. If the host was really rebuilt from a "
        "copy of the other one, add `--accept other-member`.",
    ),
    declare(
        IdKind.REFUSAL,
        "docker-forwarding",
        meaning="The host [routes or bridges traffic](host-changes.md#dockers-first-start) that Docker would drop, "
        "at once or after a reboot. Or Docker's `firewall-backend: nftables` would not work there.",
        advice="Follow the message, or use another host as agent. If your own rules in the chain FORWARD accept that "
        "traffic, add `--accept docker-forwarding`.",
    ),
    declare(
        IdKind.REFUSAL,
        "docker-dormant",
        meaning="The host's Docker is stopped or removed, and its old containers would start with it. Their ports "
        "would bypass the firewall.",
        advice="Clear their restart policy with the command in the message. To start them, add `--accept "
        "docker-dormant`.",
    ),
    declare(
        IdKind.REFUSAL,
        "firewall-unsaved",
        meaning="Docker's first start reloads firewalld, which would drop settings that are not saved.",
        advice="Save them with the command in the message. To give them up, add `--accept firewall-unsaved`.",
    ),
    declare(
        IdKind.REFUSAL,
        "java-replaced",
        meaning="The host's Java cannot run ZooKeeper, and a second one could become `java` for all programs.",
        advice="Pin the present one with the command in the message. ZooKeeper then starts the new one by its path. "
        "To let `java` change, add `--accept java-replaced`.",
    ),
    declare(
        IdKind.REFUSAL,
        "package-removal",
        meaning="The packages that mesosctl needs conflict with installed ones, which the package manager would "
        "remove. For example, Docker can displace podman.",
        advice="To keep the installed packages, change `docker.source` or `java.package`. To allow their removal, "
        "pass the whole id from the message, such as `--accept package-removal:podman`.",
    ),
    declare(
        IdKind.REFUSAL,
        "package-held",
        meaning="The installation would fail, because it must install, upgrade or remove a package that is on hold.",
        advice="Release the package with `apt-mark unhold`, or change `docker.source` or `java.package`. If the "
        "host's package lists are old, `apt-get update` may be enough.",
    ),
    declare(
        IdKind.REFUSAL,
        "port-foreign",
        meaning="A service could not start, because another program already listens on its port.",
        advice="Stop that program, or choose another port in the inventory. For ports 80 and 443, you can also take "
        "the host out of `ingresses`. If the two listen on different addresses, add `--accept port-foreign`. Port 53, "
        "for service discovery, can be neither changed nor accepted: make the other DNS server listen on specific "
        "addresses, or set `names.enabled: false`.",
        aliases=("ports",),
    ),
    declare(
        IdKind.REFUSAL,
        "service-foreign",
        meaning="The host already has a systemd unit, configuration or directory for a service such as Prometheus, "
        "and [mesosctl did not create it](checks.md#what-belongs-to-mesosctl). Or a package would replace a "
        "service that was installed by hand, of which no copy is kept.",
        advice="Use another host or directory, or remove the existing installation. To let mesosctl take it over, add "
        "`--accept service-foreign`.",
    ),
    declare(
        IdKind.REFUSAL,
        "proxy-login",
        meaning="The proxy [rejects the user name and password](../proxy.md#test-the-proxy) in the inventory, or "
        "offers only NTLM or Kerberos authentication. With these settings, the hosts' downloads would fail.",
        advice="Correct `proxy.username` and `proxy.password`. For NTLM or Kerberos, [use a "
        "relay](../proxy.md#proxies-with-ntlm-or-kerberos). If the password will only become valid later, add "
        "`--accept proxy-login`.",
        aliases=("proxy",),
    ),
    declare(
        IdKind.REFUSAL,
        "proxy-blocked",
        meaning="A host reaches a package source now, but [would not with the new proxy "
        "settings](../proxy.md#test-the-proxy). Or the proxy sends a block page instead of the package sources or a "
        "Docker mirror.",
        advice="Ask the proxy's administrator to allow the server, or add it to `proxy.no_proxy`. If the hosts do not "
        "need it, add `--accept proxy-blocked`.",
    ),
    declare(
        IdKind.REFUSAL,
        "proxy-scheme",
        meaning="The proxy's URL begins with `https://`, but the proxy speaks plain HTTP on that port, so every "
        "connection to it would fail.",
        advice="Begin the URL with `http://`, even in `proxy.https`. That key selects the proxy for HTTPS sites, not "
        "the protocol of the proxy itself.",
    ),
    declare(
        IdKind.REFUSAL,
        "proxy-unreachable",
        meaning="Hosts whose downloads work now [cannot reach the new proxy](../proxy.md#test-the-proxy). After the "
        "change, their downloads would fail.",
        advice="Correct the address and port in `proxy.http` and `proxy.https`. If the new proxy will only start "
        "later, add `--accept proxy-unreachable`.",
    ),
    declare(
        IdKind.CAUSE,
        "proxy-unreachable",
        meaning="Hosts cannot connect to the proxy in the inventory, so they cannot download packages or images "
        "through it.",
        advice="Start the proxy, or switch to another one with `mesosctl proxy set URL`. Then run `mesosctl proxy "
        "test`.",
    ),
    declare(
        IdKind.CAUSE,
        "proxy-outdated",
        meaning="An agent still passes old proxy settings to new tasks, so their downloads may fail.",
        advice="Run `mesosctl bootstrap` to give the agent the inventory's settings. Tasks keep running.",
    ),
    declare(
        IdKind.CAUSE,
        "names",
        meaning="A host can no longer resolve the name of another host, so their services may be unable to connect. "
        "Often another tool has rewritten `/etc/hosts`.",
        advice="Run `mesosctl check --fix` to add the names to `/etc/hosts` again, or repair the DNS records.",
    ),
    declare(
        IdKind.CAUSE,
        "python-replaced",
        meaning="The Python that mesosctl's bundled Mesos and Marathon use was removed or replaced, for example by an "
        "upgrade of the operating system. No new task or service can start on the host.",
        advice="Run `mesosctl bootstrap` to install them for the current Python. Tasks keep running.",
    ),
)
