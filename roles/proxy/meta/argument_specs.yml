---
argument_specs:
  main:
    short_description: The proxy settings of every tool, as mesosctl bootstrap sets them
    description:
      - Applies the components of mesosctl that tasks/main.yml lists.
    options:
      proxy_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      proxy_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
