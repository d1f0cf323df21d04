---
argument_specs:
  main:
    short_description: Host names and limits, as mesosctl bootstrap sets them
    description:
      - Applies the components of mesosctl that tasks/main.yml lists.
    options:
      common_inventory:
        type: str
        default: "{{ mesosctl_inventory | default('') }}"
        description: Path of mesosctl's inventory on the control machine. Empty, the settings are in mesosctl_cluster.
      common_step_timeout:
        type: int
        default: 900
        description: Time limit in seconds for one step.
  service:
    short_description: Restart a service host by host, in the order of mesosctl bootstrap
    description:
      - For `include_role` with `tasks_from=service`. The play stops at the first host where the service does not start.
    options:
      common_chapters:
        type: list
        elements: str
        required: true
        description: The components of mesosctl that contain the service.
      common_stage:
        type: str
        required: true
        description: The stage of bootstrap that defines the order.
      common_group:
        type: str
        description: The group whose hosts form a quorum, or elect a leader.
      common_start:
        type: bool
        default: false
        description: Also start the service if bootstrap only enables it.
      common_shared:
        type: bool
        description: True restarts only services that belong to another program (Docker), false only all others.
