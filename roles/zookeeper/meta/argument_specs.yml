---
argument_specs:
  main:
    short_description: A ZooKeeper ensemble, as mesosctl bootstrap sets it up
    description:
      - Applies the components of mesosctl that tasks/main.yml lists.
    options:
      zookeeper_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      zookeeper_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
