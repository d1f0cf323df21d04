---
argument_specs:
  main:
    short_description: Prometheus, Alertmanager and node exporters, as mesosctl bootstrap sets them up
    description:
      - Applies the components of mesosctl that tasks/main.yml lists.
    options:
      monitoring_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      monitoring_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
