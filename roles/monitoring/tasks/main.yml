---
- name: Run the node exporter, and Prometheus and Alertmanager on hosts with the role
  mesosctl_chapters:
    inventory: "{{ monitoring_inventory }}"
    chapters: [tools, extra_packages, identity, monitoring_service]
    start: true
    step_timeout: "{{ monitoring_step_timeout }}"
