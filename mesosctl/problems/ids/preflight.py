"""Declares the ids of the preflight checks, which test whether the hosts are fit to run the cluster.

The ids are in the order in which `mesosctl check` reports them. `meaning` states what is true if a check passes.
"""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.PREFLIGHT,
        "ssh",
        meaning="mesosctl can reach the host over SSH, knows its host key, and can log in.",
        consequence="mesosctl does all its work over SSH, so it can neither check nor install this host.",
        advice="The message begins with the id of a connection failure, such as `timeout`. Run `mesosctl explain` "
        "with that id. Set the user, key, port and jump host under `ssh` in the inventory.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "sudo",
        meaning="The SSH user is root, or can become root with sudo.",
        consequence="Only root can install packages and services. If sudo logs its input, the keys and passwords that "
        "mesosctl sends end up in that log.",
        advice="Allow the user to run `sh` as root in sudoers, and remove any `ssh.sudo: false`. If sudo needs a "
        "password, pass `-K` or set `ssh.sudo_password`. To keep secrets out of sudo's log, add "
        "`Defaults:USER !log_input` to sudoers.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "lock",
        meaning="No other mesosctl command is working on the host.",
        consequence="A command locks the hosts that it changes, so that two operators cannot overwrite each other's "
        "changes.",
        advice="Wait for the other command to finish. If you are sure that it is no longer running, run `mesosctl "
        "unlock`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "os",
        meaning="The operating system belongs to the Debian or RHEL family, and has apt, dnf or yum.",
        consequence="mesosctl cannot install packages on other systems.",
        advice="Install a [supported system](../requirements.md), or remove the host from the inventory.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "tools",
        meaning="The programs that mesosctl runs on the host, such as `tar`, are installed.",
        consequence="Minimal images often lack them, and the installation needs them.",
        advice="`mesosctl bootstrap` installs the missing programs. To install them now, run `mesosctl check --fix`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "hardening",
        meaning="Neither fapolicyd nor FIPS mode is turned on.",
        consequence="By default, fapolicyd blocks programs that no rpm installed, which includes Mesos and your "
        "tasks. In FIPS mode, mesosctl is untested, and sshd rejects the Ed25519 keys that mesosctl creates.",
        advice="For fapolicyd, add rules to `/etc/fapolicyd/rules.d` that allow `/opt/mesos`, `/opt/zookeeper` and "
        "the tasks' sandboxes. In FIPS mode, set `ssh.key` to an RSA or ECDSA key of your own, and try one host "
        "first.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "python",
        meaning="Python 3.11 or newer is installed, if the host needs it.",
        consequence="The bundled runtime, which is mesosctl's own implementation of Mesos and Marathon, is written in "
        "Python.",
        advice="`mesosctl bootstrap` or `mesosctl check --fix` installs Python if the system has a suitable package. "
        "Otherwise install it yourself, as `python3.11` or a later version.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "java",
        meaning="A suitable Java is installed or will be installed, if a service on the host needs it.",
        consequence="ZooKeeper and the original Marathon are Java programs, and do not start without it.",
        advice="Set `java.package: auto` in the inventory to let `mesosctl bootstrap` install Java, or install it "
        "yourself. Remove a version that is too old.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "docker",
        meaning="Docker is installed or will be installed, if the host is an agent that runs containers.",
        consequence="Without Docker, no app with an image can start on this agent.",
        advice="Set `docker.source` to `os` or `docker` to let `mesosctl bootstrap` install Docker, or install it "
        "yourself. If the agent should run only plain commands, remove `docker` from `mesos.agent.containerizers`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "memory",
        meaning="The host has enough memory for the services that the inventory gives it, and its agent "
        "does not offer that memory to tasks.",
        consequence="When memory runs out, the kernel kills processes, and may choose ZooKeeper or a master.",
        advice="Add memory, move some roles to other hosts, or lower `zookeeper.heap`. If the agent offers too much, "
        "[let it offer less](../requirements.md#how-much-of-a-host-can-my-apps-use).",
    ),
    declare(
        IdKind.PREFLIGHT,
        "disk",
        meaning="The host has enough disk space for packages, data and logs.",
        consequence="On a full disk, the installation fails, and services exit because they cannot save their data.",
        method="Looks at the file systems of `/`, `/usr`, `/var` and of every directory in which the host's roles "
        "keep data or logs. Less than 500 MB free is an error, less than 2 GB a warning. A file system with fewer "
        "than 5,000 free inodes counts as full.",
        advice="Delete files or enlarge the file system that the message shows, until at least 2 GB are free. `df -i` "
        "shows whether inodes have run out.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "mounts",
        meaning="The file systems that mesosctl uses are writable, and allow programs to run.",
        consequence="Nothing can be installed on a read-only file system, and programs on a file system with `noexec` "
        "cannot start.",
        method="Asks `findmnt` about `/etc`, `/usr`, `/usr/local`, `/opt` and the directories of data and logs. "
        "`noexec` on an agent's `work_dir` is a warning, because only fetched programs fail.",
        advice="Run `mount -o remount,rw PATH` or `mount -o remount,exec PATH` on the host, and correct `/etc/fstab`. "
        "You can also move `mesos.agent.work_dir` to another file system.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "cgroups",
        meaning="An agent's kernel has control groups (cgroups), in a version that your distribution of Mesos "
        "supports.",
        consequence="Agents and Docker use cgroups to limit the memory and CPU of tasks. Without them, the limits "
        "have no effect, or the agent does not start.",
        advice="Mount the cgroups at `/sys/fs/cgroup`, or reboot with the kernel argument that the message shows, "
        "such as `cgroup_enable=memory`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "selinux",
        meaning="SELinux is in the mode that the inventory's key `selinux` sets.",
        consequence="If the modes differ, `mesosctl bootstrap` will change this security setting of the host.",
        advice="To change the mode now, run `mesosctl check --fix`. Enabling or disabling SELinux also needs a "
        "reboot. To keep the current mode, write it into the inventory, for example `selinux: enforcing`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "clock-skew",
        meaning="The host's clock is within `time.max_skew` seconds of the median of all hosts.",
        consequence="A host with a wrong clock may reject valid certificates, and the times in its logs are "
        "misleading.",
        method="Compares each host's clock with the median of all hosts that answered. The time that a host takes to "
        "answer is added to the limit, and a doubtful clock is read again. Also warns if the clock of the machine "
        "that runs mesosctl is more than a minute off.",
        advice="Set the clock, and keep it right with a time service such as chrony. The check `time-sync` shows "
        "whether the host has one.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "time-sync",
        meaning="A time service, such as chrony, keeps the host's clock synchronised.",
        consequence="Without one, the clocks of the hosts drift apart.",
        advice="Run `mesosctl check --fix` to install and start a time service. If one is already running, check that "
        "it can reach its time servers.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "names",
        meaning="The host resolves the names of the other hosts to the addresses in the inventory.",
        consequence="Services connect to each other by host name, so a missing or wrong entry cuts them off.",
        method="A name that does not resolve is an error once both hosts are installed. If cloud-init has "
        "`manage_etc_hosts` turned on, that is a warning.",
        advice="Run `mesosctl check --fix` to add the names to `/etc/hosts`, or correct them in DNS. If cloud-init "
        "rewrites that file at every boot, set `manage_etc_hosts: false` in cloud-init's configuration.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "address",
        meaning="The host has the IP address at which the other hosts will connect to it.",
        consequence="The address that you use for SSH may not work between the hosts, for example behind NAT. The "
        "services would then not find each other.",
        advice="Write the host's [address in the cluster's network](../networks.md#names-aliases-and-nat) into the "
        "inventory: `host_settings: {NAME: {address: ADDRESS}}`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "docker-network",
        meaning="Docker's networks on an agent do not contain the address of another host or of the proxy.",
        consequence="The agent would send traffic for that address to Docker's bridge, where it gets lost.",
        advice="`mesosctl bootstrap` chooses a free network for a new Docker engine. For an existing one, set `bip` "
        "in `docker.settings` to an unused network. Then run `mesosctl drain HOST`, `mesosctl bootstrap --limit HOST` "
        "and `mesosctl undrain HOST`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "docker-mtu",
        meaning="The [MTU of containers](../networks.md#if-downloads-hang-in-containers-mtu), which is their largest "
        "packet size, "
        "does not exceed that of the host's network.",
        consequence="Larger packets may be dropped silently. Small requests from containers then work, but downloads "
        "hang.",
        advice="Add the setting that the message shows to `docker.settings`. Then run `mesosctl drain HOST`, "
        "`mesosctl bootstrap --limit HOST` and `mesosctl undrain HOST`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "ports",
        meaning="The ports that the host's services need are free, or are already used by those services.",
        consequence="A service cannot start while another program listens on its port.",
        method="Asks `ss` which process listens on each port. A process is fine if it belongs to a systemd unit that "
        "mesosctl installed.",
        advice="Stop the program that the message shows, or choose another port in the inventory, for example with "
        "`marathon.port`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "firewall",
        meaning="If firewalld or ufw is active, it has the cluster's rules, or `bootstrap` will add them. "
        "No plain iptables or nftables rule blocks a port that the host needs, or all containers. An agent with a "
        "public address has [private task ports](../networks.md#who-can-reach-the-ports-of-apps).",
        consequence="Closed ports keep the services from reaching each other. Ports that are open to everybody expose "
        "internal services.",
        advice="For firewalld or ufw, add `firewall: managed` to the inventory and run `mesosctl bootstrap`. "
        "Otherwise [open the ports](../networks.md#firewalls) in the message yourself.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "node-ports",
        meaning="The host can connect to the services on the other hosts.",
        consequence="If these connections are blocked, ZooKeeper elects no leader, agents cannot register, or health "
        "checks fail.",
        method="Each host connects to the ports that it will need on the others, and Marathon's hosts to the first "
        "port of each agent's range. A port that `bootstrap` will [open](../networks.md#firewalls) is not an error. A "
        "refused connection is an error only if it is refused again, while the same process listens on that port. A "
        "timeout is an error; if either host is overloaded, it is tried a second time.",
        advice="Open the ports in the message between the hosts. Check the firewalls on the hosts and those in the "
        "network, such as a cloud's security groups.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "operator-key",
        meaning="No SSH key that mesosctl installed bypasses your site's SSH certificates, Kerberos or second factor.",
        consequence="Such a key never expires. It still gives root access after your site has closed its owner's "
        "account.",
        method="Looks for mesosctl's operator keys in the accounts of root and the SSH user. Warns if there is one "
        "although `sshd -T` or your own way of logging in shows a stricter method, or although "
        "`ssh_keys.operator_key` is false.",
        advice="To remove the key, set `ssh_keys.operator_key: false` and have each operator run `mesosctl "
        "bootstrap`. To keep it and silence the warning, set `ssh_keys.operator_key: true`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "start-scripts",
        meaning="sshd lets the masters log in to the host as root, with the SSH key that mesosctl creates for them.",
        consequence="Only scripts such as `mesos-start-cluster.sh` need this access. The cluster works without it.",
        method="Reads `PermitRootLogin`, the allowed and denied users and groups, and the accepted methods and key "
        "types from `sshd -T`. If sshd would deny access, that is a warning, and `verify` and `node-ports` do not "
        "test these connections.",
        advice="Use `mesosctl start-cluster` and `mesosctl stop-cluster` instead of those scripts.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "proxy",
        meaning="The host's tools can use the HTTP proxy in the inventory.",
        consequence="Packages and images are downloaded through the proxy, so wrong settings make the installation "
        "and new tasks fail.",
        method="The hosts make [the proxy test](../proxy.md#test-the-proxy). A proxy that does not answer is only a "
        "warning.",
        advice="Run `mesosctl proxy test` for details. Then correct `proxy.http`, `proxy.https`, `proxy.username` or "
        "`proxy.password` in the inventory.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "proxy-override",
        meaning="No other file on the host overrides the proxy in the inventory.",
        consequence="A tool that reads such a file keeps using the other proxy, whatever mesosctl configures.",
        method="Warns about [files that set another proxy](../proxy.md#if-a-host-still-uses-the-old-proxy).",
        advice="Run `mesosctl proxy set`, which disables the setting. A host's first `bootstrap` does that too.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "proxy-notes",
        meaning="Nothing can fail here. The notes describe side effects of your proxy settings.",
        consequence="A tool may use the proxy although you exempted an address.",
        method="Lists the exemptions that a tool cannot apply, and the mirrors that are reached through the proxy.",
        advice="No action is needed unless a note surprises you. In that case, adjust `proxy.no_proxy` or "
        "`proxy.tools` in the [proxy settings](../proxy.md).",
    ),
    declare(
        IdKind.PREFLIGHT,
        "package-source",
        meaning="The host can download packages, through the inventory's proxy if there is one.",
        consequence="`mesosctl bootstrap` installs Java, Docker and other software from the host's package "
        "repositories.",
        method="Lets apt or dnf read every source into a temporary folder, with the proxy settings that `bootstrap` "
        "will write. A broken source, or a `cdrom:` line without its disc, is a warning if the other sources have the "
        "packages that the host lacks. With [a bundle](../offline.md), it checks that the bundle has all packages "
        "instead. If the proxy refuses the login, nothing is downloaded, and the check only warns.",
        advice="Correct the host's repositories, or the proxy settings; `mesosctl proxy test` tests the proxy. For "
        "hosts without internet access, run `mesosctl bundle create`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "authentication",
        meaning="The cluster's services require a password for changes.",
        consequence="Otherwise anyone who can connect to their ports can run commands on your agents, or delete your "
        "apps.",
        advice="Run `mesosctl secure` to turn on passwords and TLS. Until then, use a firewall to let only trusted "
        "machines connect.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "certificates",
        meaning="The hosts' certificates and their certificate authority (CA) are valid for more than 90 days.",
        consequence="Once a certificate has expired, other services and clients refuse to connect to the host.",
        advice="Run `mesosctl bootstrap` to renew the hosts' certificates, or `mesosctl secure --rotate` to replace "
        "the CA. If you supply your own certificates in `mesos.tls`, replace those files first.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "zookeeper-tls",
        meaning="A secured cluster encrypts the connections to and between its ZooKeeper servers.",
        consequence="ZooKeeper stores the definitions of your apps. Without TLS, someone who can read the network's "
        "traffic can read them too.",
        advice="Remove `zookeeper.tls` from the inventory if it turns TLS off, or set `zookeeper.tarball` to a newer "
        "release if the message asks for one. Then run `mesosctl bootstrap`. Apache Mesos cannot use TLS with "
        "ZooKeeper, so keep its traffic on a network that you trust.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "hardening-keys",
        meaning="A secured cluster has turned on all options under `hardening` in the inventory.",
        consequence="Each option closes one way in which an app or an intruder could gain more access. For example, "
        "apps run as root unless `hardening.task_user` is set.",
        advice="Add the line that the message shows under `hardening`, and run `mesosctl bootstrap`. `mesosctl "
        "explain hardening` describes the options.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "mixed-roles",
        meaning="In a secured cluster, no host that runs your apps also runs ZooKeeper, a master or Marathon.",
        consequence="Those services keep the cluster's passwords on their hosts. An app that gains root on such a "
        "host can read them, and then controls the whole cluster.",
        advice="If you trust all your apps, as in a test cluster or a small team's cluster, you can ignore this "
        "warning. Otherwise list under `agents` only hosts that are not under `masters`, `zookeepers` or "
        "`marathons`. Run `mesosctl drain HOST` before you take a host out of `agents`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "agent-secrets",
        meaning="No plain agent and no removed host has held a password that is still valid on other hosts.",
        consequence="Someone who breaks into such a host, or obtains its disk, could use that password against the "
        "rest of the cluster.",
        advice="Run the command in the message, usually `mesosctl upgrade --finalize` or `mesosctl secure --rotate`. "
        "Agents of Apache Mesos always share passwords, so protect them as well as you protect the masters.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "volume-trash",
        meaning="Agents keep the persistent volumes of destroyed apps for a while.",
        consequence="Otherwise an app that is destroyed by mistake loses its data at once.",
        advice="Add `volume_retention: 7days` to the inventory, and run `mesosctl bootstrap`. To keep deleting at "
        "once without this warning, write `volume_retention: 0secs`.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "defaults",
        meaning="The hosts' Marathon supports `marathon.secrets`, if that is set. The check also lists the [defaults "
        "that are left out](inventory.md#defaults-that-are-left-out).",
        consequence="Apps with secrets would not get them.",
        advice="Remove `marathon.secrets` from the inventory, or use the bundled Marathon.",
    ),
    declare(
        IdKind.PREFLIGHT,
        "safety",
        meaning="`mesosctl bootstrap` would pass its safety checks.",
        consequence="`bootstrap` refuses to start if it would lose data, stop tasks, or install something that cannot "
        "work.",
        method="Runs the safety checks that `bootstrap` applies before it changes a host. In the JSON document, "
        "`refusal` is the id that `bootstrap --accept` takes, and `host` is empty if the finding concerns the whole "
        "cluster.",
        advice="Follow the advice in the message. `mesosctl plan` shows the same refusal with its id, which you can "
        "pass to `mesosctl explain`.",
    ),
)
