"""Declares the ids of problems with a cluster's identity (its name and members), its secrets and its certificates."""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.REFUSAL,
        "cluster-name",
        meaning="The hosts belong to a cluster with a different `name` from the one in the inventory. You may be "
        "using the wrong inventory, or the wrong addresses.",
        advice="If these are the right hosts, write the name from the message into the inventory. To [rename the "
        "cluster](../hosts.md#rename-a-cluster), add `--accept cluster-name`.",
    ),
    declare(
        IdKind.REFUSAL,
        "cluster-secrets",
        meaning="This machine does not have the cluster's current certificates and passwords. They are stored on the "
        "machine that created them, and not in the inventory.",
        advice="Run `mesosctl state export FILE` on a machine that has them, and `mesosctl state import FILE` here. "
        "If [no such machine is left](../recovery.md#the-control-machine-is-lost), run `mesosctl recover secrets`. "
        "`mesosctl reset` can do without them if you add `--accept cluster-secrets`.",
    ),
    declare(
        IdKind.REFUSAL,
        "browser-certificate",
        meaning="The inventory has `browser_certificate`, but a host would run a Marathon that cannot present it: the "
        "original Marathon.",
        advice="Remove the key.",
    ),
    declare(
        IdKind.REFUSAL,
        "certificate-rejected",
        meaning="A new certificate in `mesos.tls`, `browser_certificate` or Marathon's keystore has failed a test "
        "handshake, so its clients could not connect. The message has OpenSSL's reason.",
        advice="Correct the file. `unable to get local issuer certificate` means that an intermediate certificate is "
        "missing, or that the cluster does not trust the CA. If the dates are rejected, check this machine's clock.",
    ),
    declare(
        IdKind.REFUSAL,
        "cluster-secured",
        meaning="The cluster uses TLS and passwords, but your inventory does not ask for them, so applying it would "
        "turn that protection off. Usually a colleague has run `mesosctl secure`, and your copy of the inventory is "
        "older. The id is also reported if `mesos.tls.ca` is not the certificate authority that the cluster uses.",
        advice="Get the current inventory, for example with `git pull`, or add `secure: true` to yours. If this "
        "machine lacks the passwords too, run `mesosctl state import FILE` with a colleague's export. To change "
        "certificates on purpose, see [moving to your own "
        "certificates](servers.md#move-a-secured-cluster-to-your-own-certificates).",
    ),
    declare(
        IdKind.REFUSAL,
        "host-authority",
        meaning="A host trusts a different certificate authority (CA) from the rest of the cluster. It may belong to "
        "another cluster, which it would no longer be able to talk to.",
        advice="Check the host's address in the inventory. If the host belongs to this cluster, run `mesosctl "
        "bootstrap --accept host-authority` to give it the right certificates.",
    ),
    declare(
        IdKind.REFUSAL,
        "copied-inventory",
        meaning="The inventory has the `name` of a cluster that you already manage, but lists different servers. It "
        "was probably copied, and the new hosts would get the other cluster's passwords and keys.",
        advice="For a separate cluster, choose another `name`. If these hosts replace all the old ones, run `mesosctl "
        "state import FILE` with a backup, and then add `--accept copied-inventory`.",
    ),
    declare(
        IdKind.REFUSAL,
        "shared-secrets",
        meaning="Two clusters that you manage from this machine have the same certificate authority and passwords, or "
        "the same SSH keys. Whoever breaks into one can also enter the other. This is only a warning.",
        advice="For each of the two clusters, run `mesosctl secure --rotate` to replace the certificates and "
        "passwords, and `mesosctl keys rotate` to replace the SSH keys.",
    ),
    declare(
        IdKind.REFUSAL,
        "authority-key",
        meaning="A host needs a new certificate, and this machine cannot sign one, because it lacks the private key "
        "of the cluster's certificate authority (CA).",
        advice="Run the command on a machine that has the key, or [copy the key from "
        "there](../users.md#share-the-cas-key) "
        "with `mesosctl state export` and `mesosctl state import`. If the key is lost, run `mesosctl recover "
        "secrets`.",
    ),
    declare(
        IdKind.REFUSAL,
        "server-removed",
        meaning="A host that runs ZooKeeper, a master or Marathon is missing from the inventory. Deleting its line "
        "does not stop those services, and they could still become the leader.",
        advice="If your inventory is out of date, get the current one. Otherwise run `mesosctl remove HOST` or "
        "`mesosctl replace OLD NEW`. `--accept server-removed` works only if the host is stopped or unreachable.",
    ),
    declare(
        IdKind.REFUSAL,
        "server-unreached",
        meaning="A host that should become a ZooKeeper server or a master cannot be reached. It would count towards "
        "the required majority without being able to vote.",
        advice="Correct its address, or leave it out of the inventory until it is up.",
    ),
    declare(
        IdKind.REFUSAL,
        "needs-bootstrap",
        meaning="An Ansible playbook would change Marathon's principal, which is the user name with which Marathon "
        "registers with Apache Mesos. The Ansible roles cannot carry out all steps of that change.",
        advice="Make this one change with `mesosctl bootstrap`. Afterwards you can use the playbook again.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-hosts",
        meaning="The cluster blocks the address of a host that was removed while it was down, so that the host cannot "
        "return with old data. Your inventory or playbook does not list that address, and would lift the block.",
        advice="Get the current inventory, or add the address to `mesosctl_cluster.lost_hosts` in Ansible. Once the "
        "machine has been reinstalled or reset, add `--accept lost-hosts`.",
    ),
    declare(
        IdKind.REFUSAL,
        "old-inventory",
        meaning="Someone has changed the cluster's hosts or roles from another machine. Your inventory does not have "
        "that change, and would undo it.",
        advice="Get the current inventory, for example with `git pull`. To undo the change on purpose, add `--accept "
        "old-inventory`.",
    ),
    declare(
        IdKind.REFUSAL,
        "record-diverged",
        meaning="The servers disagree about which hosts belong to the cluster. The list of hosts was changed twice, "
        "each time while the servers that knew of the other change were down.",
        advice="Make the inventory list exactly the hosts that should stay, and run `mesosctl bootstrap --accept "
        "record-diverged`.",
    ),
    declare(
        IdKind.CAUSE,
        "unlisted",
        meaning="The leading master or an agent is part of the running cluster, but is missing from your inventory. "
        "mesosctl does not check, update or patch that host.",
        advice="If your inventory is out of date, get the current one. To take the host out of the cluster, run "
        "`mesosctl remove HOST`.",
    ),
    declare(
        IdKind.REFUSAL,
        "lost-authority",
        meaning="Replacing the cluster's certificate authority (CA) also replaces the HTTPS certificates for "
        "`ingress.domains`. Clients that trust only the old CA would reject them.",
        advice="Run `mesosctl secure --rotate --pause`, which stops while both CAs are valid. Give your clients the "
        "new `ca.pem`, and then finish with `mesosctl secure --rotate --accept lost-authority`.",
    ),
    declare(
        IdKind.REFUSAL,
        "other-authority",
        meaning="The file for `mesosctl state import` has a certificate authority (CA) that is unrelated to the one "
        "on this machine. If the file is the wrong one, this machine could no longer log in to the cluster.",
        advice="Check that the file belongs to this cluster. If `mesosctl status` reports that this machine's "
        "certificates are not the cluster's, add `--accept other-authority`.",
    ),
    declare(
        IdKind.REFUSAL,
        "personal-key",
        meaning="The file for `mesosctl state import` contains a key from someone's `.ssh` folder, which earlier "
        "releases included in exports. It may be a colleague's personal key, so it was not imported.",
        advice="If the key is your own, add `--accept personal-key`. No file in your `~/.ssh` is ever replaced.",
    ),
    declare(
        IdKind.REFUSAL,
        "other-cluster",
        meaning="A host already [belongs to another cluster](../hosts.md#move-a-host-to-another-cluster). Continuing "
        "would "
        "take it away from that cluster, and could destroy data there.",
        advice="Check the addresses in the inventory. To move the host, first run `mesosctl remove HOST` with the "
        "other cluster's inventory.",
    ),
    declare(
        IdKind.CAUSE,
        "certificate",
        meaning="A host's certificate is invalid, or expires in less than 14 days. Without a valid certificate, other "
        "services and clients refuse to connect to the host.",
        advice="Run the commands in the message, usually `mesosctl bootstrap`, to renew it. If you supply your own "
        "certificates in `mesos.tls`, `browser_certificate` or a keystore, replace those files first.",
    ),
    declare(
        IdKind.CAUSE,
        "authority",
        meaning="The cluster's certificate authority (CA) has expired, or will expire soon. After that date, none of "
        "the certificates that it signed is trusted.",
        advice="Run `mesosctl secure --rotate` to create a new CA and new certificates. If the message lists other "
        "steps, follow those.",
    ),
    declare(
        IdKind.CAUSE,
        "identity",
        meaning="The hosts belong to a different cluster from the one that the inventory describes.",
        advice="Check that you are using the right inventory (`-i FILE`), and check its `name` and addresses.",
    ),
    declare(
        IdKind.CAUSE,
        "secrets",
        meaning="This machine does not have the cluster's current certificates and passwords, so it cannot log in to "
        "the services.",
        advice="Run `mesosctl state export FILE` on a machine that has them, and `mesosctl state import FILE` here. "
        "If there is no such machine, run `mesosctl recover secrets`.",
    ),
    declare(
        IdKind.CAUSE,
        "moving",
        meaning="`mesosctl secure` has not finished, so the cluster still accepts requests without a password.",
        advice="Run `mesosctl secure` again.",
    ),
    declare(
        IdKind.CAUSE,
        "rotation",
        meaning="`mesosctl secure --rotate` was paused or interrupted, so the cluster still accepts the old passwords.",
        advice="Run `mesosctl secure --rotate` again.",
    ),
)
