---
argument_specs:
  main:
    short_description: The ingress, as mesosctl bootstrap sets it up
    description:
      - >-
        Runs the ingress on hosts with the role C(ingress), and restarts one at a time. Does nothing on other hosts.
        With C(ingress.acme) it also installs C(dehydrated).
      - The entry point C(settings) lists the settings that it reads.
    options:
      mesos_ingress_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      mesos_ingress_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
  # Generated from the inventory's spec: GOLDEN=update pytest tests/unit/ansible/test_role_settings.py
  settings:
    short_description: The settings that the role reads (a reference, not a file of tasks)
    description:
      - All roles share C(mesosctl_cluster), so it may have more keys. With C(mesosctl_inventory), the same
        keys are read from that file instead.
      - A role that installs software also follows the settings of the roles C(common) and C(proxy).
    options:
      mesosctl_cluster:
        type: dict
        description: The settings of the cluster.
        options:
          name:
            type: str
            description: Name of the cluster.
            default: mesos
          defaults:
            type: int
            description: 'Only for a cluster that an earlier release set up with other defaults: C(3) agrees
              to today''s. mesosctl says when it needs this key. Range: 1-3. Example: C(3).'
          secure:
            type: raw
            description: 'Passwords and TLS for all services, made by mesosctl; C(mesosctl secure) turns
              them on in a running cluster. Until it has finished, it sets this key to C(moving): passwords
              and TLS are then accepted, but not required.'
            default: true
          ssh:
            type: dict
            description: How to reach the hosts and become root on them. A host's own C(ssh) wins, key by
              key.
            options:
              port:
                type: int
                description: 'The SSH port that mesosctl connects to, such as a forwarded one. Between themselves,
                  the hosts use the port that sshd listens on. Range: 1-65535.'
                default: 22
          ssh_keys:
            type: dict
            description: Which of its own SSH keys mesosctl installs on the hosts.
            options:
              operator_key:
                type: bool
                description: 'Give the SSH user a permanent key. Default: yes, unless a new cluster''s login
                  used a certificate, Kerberos or a code.'
          optional_roles:
            type: list
            description: 'Roles that are left out with a note, instead of refused, where a host or the distribution
              cannot have them. Example: C([ingress]).'
          packages:
            type: list
            description: 'Further OS packages for every host. mesosctl never uninstalls them. Example: C([nfs-common]).'
          distribution:
            type: raw
            description: 'Source of Mesos: bundled with mesosctl, clusterd, preinstalled, or your own build
              or packages. Example: C({tarball: mesos-1.11.0-el9.tar.gz, sha256: e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855}).'
            default: bundled
          bundle:
            type: str
            description: 'A bundle from C(mesosctl bundle create), for hosts without internet. All commands
              use it. Example: C(fleet.tar).'
          mesos:
            type: dict
            description: Masters and agents.
            options:
              prefix:
                type: str
                description: Where Mesos is installed.
                default: /usr/local
          marathon:
            type: dict
            description: 'Marathon: the hosts with the role marathon.'
            options:
              port:
                type: int
                description: 'Port of the web interface and the API. Range: 1-65535.'
                default: 8080
          monitoring:
            type: dict
            description: Prometheus on the hosts with the role monitoring, and what it reads on all hosts.
            options:
              node_port:
                type: int
                description: 'Port of the node exporter on every host. Range: 1-65535.'
                default: 9100
          ingress:
            type: dict
            description: HAProxy on the hosts with the role ingress, which serves apps at their service
              ports and host names.
            options:
              http_port:
                type: int
                description: 'Port of HTTP. Range: 1-65535.'
                default: 80
              https_port:
                type: int
                description: 'Port of HTTPS. Range: 1-65535.'
                default: 443
              service_ports:
                type: list
                description: The range of service ports that the ingress serves. A service port is an app's
                  fixed port on the ingress hosts.
                default:
                  - 10000-19999
              groups:
                type: list
                description: An app is public if its label HAPROXY_GROUP has one of these values.
                default:
                  - external
              internal_networks:
                type: list
                description: The networks whose clients may reach internal apps. An app is internal if its
                  label HAPROXY_GROUP is C(internal) or missing. Apps without any HAPROXY_ label admit these
                  networks only if you set this key.
                default:
                  - 127.0.0.0/8
                  - 10.0.0.0/8
                  - 172.16.0.0/12
                  - 192.168.0.0/16
                  - ::1/128
                  - fc00::/7
              certificates:
                type: list
                description: 'Your certificates for HTTPS: each is PEM with the chain and its key. A secret:
                  take it from a vault, or write C(env:NAME) or C(file:PATH).'
              domains:
                type: list
                description: 'Host names for which the cluster''s own CA issues an HTTPS certificate. Only
                  a secured cluster has a CA. Example: C(["*.apps.example.com"]).'
              acme:
                type: dict
                description: Certificates for the host names of apps from Let's Encrypt or another ACME
                  server, renewed by the ingress hosts.
                options:
                  accept_terms:
                    type: bool
                    description: You agree to the server's terms of service. Must be true.
                    required: true
                  email:
                    type: str
                    description: 'The contact address that the ACME server gets for your accounts. Example:
                      C(ops@example.com).'
                  directory:
                    type: str
                    description: The URL of the ACME server's directory.
                    default: https://acme-v02.api.letsencrypt.org/directory
                  ca:
                    type: str
                    description: 'The CA certificate with which a private ACME server''s HTTPS is verified.
                      Example: C(acme-ca.pem).'
                  domains:
                    type: list
                    description: 'The only names to order certificates for; C(*.) stands for every name
                      below a domain. Default: all. Example: C(["*.example.com"]).'
              data_dir:
                type: str
                description: The directory in which the ingress keeps its latest routes, and the certificates
                  from ACME.
                default: /var/lib/mesos-ingress
              timeout:
                type: int
                description: 'Seconds that a client or a task may be silent during an HTTP request. Range:
                  1-86400.'
                default: 30
              trusted_proxies:
                type: list
                description: 'Load balancers in front of the ingress, whose X-Forwarded- headers are believed.
                  Implies C(strict_headers). Example: C([192.0.2.0/28]).'
              private_ports:
                type: bool
                description: Keep the service ports of a public app internal, unless a port's own labels,
                  such as HAPROXY_0_PORT, publish it.
                default: true
              strict_headers:
                type: bool
                description: Remove Forwarded, X-Real-IP and all X-Forwarded- headers that clients send.
                default: true
              strict_paths:
                type: bool
                description: 'Match HAPROXY_n_PATH by whole path segments: /api then matches /api/users,
                  but neither /api.js nor /api/../admin.'
                default: true
              cookie_per_app:
                type: bool
                description: Give each app with sticky sessions its own cookie, so that several such apps
                  can share a host name.
                default: true
      mesosctl_host:
        type: dict
        description: The settings of one host.
        options:
          name:
            type: str
            description: 'The host''s name in the cluster. Default: its name in Ansible.'
          address:
            type: str
            description: 'Where the other hosts reach it. Default: C(ansible_host), or its name in Ansible.'
          packages:
            type: list
            description: 'OS packages for this host, in addition to the top-level C(packages) and those
              of its sets. Example: C([nfs-common]).'
      mesosctl_groups:
        type: dict
        description: 'Other names for the groups, such as C({zookeeper: servers}). With C(""), no host has
          that role.'
      mesosctl_accept:
        type: list
        description: The ids of the refusals to override.
