---
argument_specs:
  main:
    short_description: The Docker engine of Mesos agents, as mesosctl bootstrap sets it up
    description:
      - Applies the components of mesosctl that tasks/main.yml lists.
    options:
      docker_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      docker_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
