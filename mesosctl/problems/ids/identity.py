"""Declares the ids of problems with a cluster's identity (its name and members), its secrets and its certificates.

`mesosctl explain ID` and the manual show these texts. A `REFUSAL` stops an operation before it does harm, and to
"accept it" is to override the refusal with `--accept ID`. A `CAUSE` is a fault that `mesosctl doctor` finds in a
running cluster. If a declaration has several ids, `meaning` describes one case for each id, in the same order.

Other words in the texts:

- this machine, a control machine: where an operator runs mesosctl.
- secrets: the cluster's certificates and passwords. `mesosctl state import` copies them to a control machine.
- inventory: the YAML file that declares the cluster. A host's "entry" is its name or address in that file.
- server: a host that runs ZooKeeper, a master or Marathon.
- secured: a cluster with TLS and passwords, which `mesosctl secure` sets up.
- rotation: the replacement of the secrets.
- authority: the cluster's certificate authority.
- lost host: a host that was replaced while it was down. The other hosts "block" its address with blackhole routes.
- playbook, the roles: mesosctl's Ansible collection.
"""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "cluster-name",
        meaning="The hosts know the cluster by a different `name`.",
        advice="Check the inventory. To [rename the cluster](../hosts.md#hosts-know-their-cluster), accept it.",
    ),
    declare(
        IdKind.REFUSAL,
        "cluster-secrets",
        meaning="This machine lacks the certificates and passwords that the hosts have. `unlock` does not need them, "
        "and `reset` can accept it.",
        advice="`state import`, or [`recover secrets`](../recovery.md#the-control-machine-is-lost).",
    ),
    declare(
        IdKind.REFUSAL,
        "cluster-secured",
        meaning="The cluster is secured, and the inventory is not.",
        advice="Get the current inventory.",
    ),
    declare(
        IdKind.REFUSAL,
        "host-authority",
        meaning="A host trusts a different certificate authority from the servers and this machine.",
        advice="Check its address, then accept it.",
    ),
    declare(
        IdKind.REFUSAL,
        "copied-inventory",
        meaning="The inventory has the name of a cluster that this machine manages, but none of its servers or hosts.",
        advice="For another cluster, change `name`. If all hosts were replaced, run `state import`, then accept it.",
    ),
    declare(
        IdKind.REFUSAL,
        "shared-secrets",
        meaning="A warning: two clusters on this machine have the same authority and passwords, or SSH keys.",
        advice="Run `secure --rotate` and `keys rotate` for both.",
    ),
    declare(
        IdKind.REFUSAL,
        "authority-key",
        meaning="A host needs a certificate, and this machine lacks the key of the certificate authority.",
        advice="[`state import`](../teams.md#a-colleague), or `recover secrets` if the key is lost.",
    ),
    declare(
        IdKind.REFUSAL,
        "server-removed",
        meaning="A host that runs ZooKeeper, a master or Marathon is missing from the inventory.",
        advice="`mesosctl remove HOST`, or `replace`. It can only be accepted if the host is stopped or unreachable.",
    ),
    declare(
        IdKind.REFUSAL,
        "server-unreached",
        meaning="A new ZooKeeper server or master of an installed cluster cannot be reached.",
        advice="Correct its entry, or leave it out until it is up.",
    ),
    declare(
        IdKind.REFUSAL,
        "needs-bootstrap",
        meaning="A playbook would give Marathon another principal on Apache Mesos, which the roles cannot complete.",
        advice="Make the change with `mesosctl bootstrap`.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-hosts",
        meaning="The block of a lost host would be lifted by an outdated inventory, or by a playbook whose "
        "`mesosctl_cluster.lost_hosts` lacks it.",
        advice="Get the current inventory, or add the address to the variable. Accept it once the machine has been "
        "reinstalled or reset.",
    ),
    declare(
        IdKind.REFUSAL,
        "old-inventory",
        meaning="The inventory would undo a change of hosts or roles that was made from another control machine.",
        advice="Get the current inventory, or accept it.",
    ),
    declare(
        IdKind.REFUSAL,
        "record-diverged",
        meaning="The members were changed twice, each time while the servers that knew the other change were down.",
        advice="List the hosts that should stay, then accept it.",
    ),
    declare(
        IdKind.CAUSE,
        "unlisted",
        meaning="The leading master or a registered agent is missing from the inventory.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-authority",
        meaning="A rotation would give host names in `ingress.domains` certificates that their clients do not trust "
        "yet.",
        advice="Add `--pause`, give the clients the new `ca.pem`, then accept it.",
    ),
    declare(
        IdKind.REFUSAL,
        "other-authority",
        meaning="`state import`: the file and this machine have unrelated certificate authorities.",
        advice="Accept it if `status` says that this machine's is not the cluster's.",
    ),
    declare(
        IdKind.REFUSAL,
        "personal-key",
        meaning="`state import` leaves out a key from a `.ssh` folder, which an earlier release has exported.",
        advice="Accept it if the key is your own. No file in your `~/.ssh` is ever replaced.",
    ),
    declare(
        IdKind.REFUSAL,
        "other-cluster",
        meaning="A host [belongs to another cluster](../hosts.md#hosts-know-their-cluster).",
        advice="Check the inventory, or `remove` the host from its cluster first.",
    ),
    declare(
        IdKind.CAUSE,
        "certificate",
        "authority",
        meaning="A host's certificate has less than 14 days left; its authority has expired.",
    ),
    declare(
        IdKind.CAUSE,
        "identity",
        "secrets",
        meaning="The hosts belong to a different cluster from the one in the inventory, or this machine lacks their "
        "secrets.",
    ),
    declare(IdKind.CAUSE, "moving", "rotation", meaning="`secure` or `secure --rotate` was interrupted. Run it again."),
)
