---
argument_specs:
  main:
    short_description: The ingress, as mesosctl bootstrap sets it up
    description:
      - Applies the components of mesosctl that tasks/main.yml lists.
    options:
      mesos_ingress_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      mesos_ingress_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
