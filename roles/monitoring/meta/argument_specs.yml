---
argument_specs:
  main:
    short_description: Prometheus, Alertmanager and node exporters, as mesosctl bootstrap sets them up
    description:
      - >-
        Runs Prometheus on hosts with the role C(monitoring), with Alertmanager if C(monitoring.alerts) has receivers,
        and a node exporter on every host of a cluster that has one. Does nothing in other clusters.
      - The entry point C(settings) lists the settings that it reads.
    options:
      monitoring_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      monitoring_step_timeout:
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
          hardening:
            type: dict
            description: Restrictions for tasks, users and the masters' SSH key; C(mesosctl check) lists
              those that are off.
            options:
              protect_monitoring:
                type: bool
                description: Prometheus and the node exporters of a secured cluster need TLS and a login.
                default: true
          ssh_keys:
            type: dict
            description: Which of its own SSH keys mesosctl installs on the hosts.
            options:
              operator_key:
                type: bool
                description: 'Give the SSH user a permanent key. Default: yes, unless a new cluster''s login
                  used a certificate, Kerberos or a code.'
          packages:
            type: list
            description: 'Further OS packages for every host. mesosctl never uninstalls them. Example: C([nfs-common]).'
          browser_certificate:
            type: str
            description: 'Your certificate for Marathon under the names of C(browser_hosts): PEM with the
              chain and its key. A secret: take it from a vault, or write C(env:NAME) or C(file:PATH).'
          backups:
            type: dict
            description: When a backup is overdue.
            options:
              every:
                type: str
                description: 'How often you run C(mesosctl backup); this key schedules nothing. An overdue
                  backup raises an alert, and a warning in C(doctor). Example: C(24hrs).'
          bundle:
            type: str
            description: 'A bundle from C(mesosctl bundle create), for hosts without internet. All commands
              use it. Example: C(fleet.tar).'
          mesos:
            type: dict
            description: Masters and agents.
            options:
              master:
                type: dict
                description: The program of the masters, mesos-master.
                options:
                  port:
                    type: int
                    description: 'Port of the masters. Range: 1-65535.'
                    default: 5050
              agent:
                type: dict
                description: The program of the agents, mesos-agent.
                options:
                  port:
                    type: int
                    description: 'Port of the agents. Range: 1-65535.'
                    default: 5051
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
              port:
                type: int
                description: 'Port of Prometheus. Range: 1-65535.'
                default: 9090
              node_port:
                type: int
                description: 'Port of the node exporter on every host. Range: 1-65535.'
                default: 9100
              data_dir:
                type: str
                description: Directory of the metrics.
                default: /var/lib/mesos-prometheus
              retention:
                type: int
                description: 'Days to keep metrics. Range: 1-3650.'
                default: 15
              alertmanagers:
                type: list
                description: 'Your own Alertmanagers, which receive the alerts. Example: C([alerts.example.com:9093]).'
              alerts:
                type: dict
                description: Where alerts are sent. If you set C(webhooks) or C(mail), the monitoring hosts
                  also run Alertmanager.
                options:
                  webhooks:
                    type: list
                    description: 'URLs that receive each alert as a POST with Alertmanager''s JSON. A secret:
                      take it from a vault, or write C(env:NAME) or C(file:PATH).'
                  mail:
                    type: dict
                    description: Send alerts by mail.
                    options:
                      to:
                        type: list
                        description: 'The recipients. Example: C([ops@example.com]).'
                        required: true
                      from:
                        type: str
                        description: 'The sender. Example: C(alerts@example.com).'
                        required: true
                      server:
                        type: str
                        description: 'The SMTP server. Example: C(smtp.example.com:587).'
                        required: true
                      username:
                        type: str
                        description: 'The user name at the SMTP server. Example: C(alerts).'
                      password:
                        type: str
                        description: 'The password at the SMTP server. A secret: take it from a vault, or
                          write C(env:NAME) or C(file:PATH).'
                      tls:
                        type: bool
                        description: 'Require TLS: STARTTLS, or on port 465 from the start.'
                        default: true
                      ca:
                        type: str
                        description: 'The file with the SMTP server''s CA certificate, if the hosts do not
                          trust it already. Example: C(mail-ca.pem).'
                  heartbeat:
                    type: str
                    description: 'A URL that receives a POST every minute, so that an outside service notices
                      when monitoring is down. A secret: take it from a vault, or write C(env:NAME) or C(file:PATH).'
                  repeat:
                    type: int
                    description: 'Hours after which an alert that still fires is sent again. Range: 1-96.'
                    default: 4
                  port:
                    type: int
                    description: 'Port of Alertmanager. Range: 1-65535.'
                    default: 9093
                  gossip_port:
                    type: int
                    description: 'Port at which several Alertmanagers agree on who sends an alert. Range:
                      1-65535.'
                    default: 9094
              prometheus:
                type: dict
                description: 'Install from this release of Prometheus. Default: the OS package.'
                options:
                  location:
                    type: str
                    description: 'Path (relative to this file) or http(s) address. Example: C(release.tar.gz).'
                    required: true
                  sha256:
                    type: str
                    description: 'Checksum of the tarball. Example: C(e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855).'
                    required: true
              node_exporter:
                type: dict
                description: 'Install from this release of the node exporter. Default: the OS package.'
                options:
                  location:
                    type: str
                    description: 'Path (relative to this file) or http(s) address. Example: C(release.tar.gz).'
                    required: true
                  sha256:
                    type: str
                    description: 'Checksum of the tarball. Example: C(e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855).'
                    required: true
              alertmanager:
                type: dict
                description: 'Install from this release of Alertmanager. Default: the OS package.'
                options:
                  location:
                    type: str
                    description: 'Path (relative to this file) or http(s) address. Example: C(release.tar.gz).'
                    required: true
                  sha256:
                    type: str
                    description: 'Checksum of the tarball. Example: C(e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855).'
                    required: true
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
