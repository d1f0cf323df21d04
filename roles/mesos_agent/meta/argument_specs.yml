---
argument_specs:
  main:
    short_description: Mesos agents, as mesosctl bootstrap sets them up
    description:
      - Applies the components of mesosctl that tasks/main.yml lists.
    options:
      mesos_agent_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      mesos_agent_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
      mesos_agent_state:
        type: str
        choices: [started, enabled]
        default: started
        description: Make sure that the service runs, or leave it as it is.
