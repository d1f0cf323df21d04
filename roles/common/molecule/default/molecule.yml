---
# Hosts of a local lab (`mesosctl lab`), from the inventory that `create` writes.
prerun: false # it would install the collection for the user
driver:
  name: default
  options:
    managed: false
    login_cmd_template: mesosctl lab ssh --name mol-common {instance}
platforms:
  - name: h1
provisioner:
  name: ansible
  ansible_args: [--inventory, ../../../molecule/hosts]
  config_options:
    defaults:
      host_key_checking: true
  env:
    ANSIBLE_ROLES_PATH: ../../..
    MESOSCTL_INVENTORY: ${MOLECULE_EPHEMERAL_DIRECTORY}/inventory.yaml
  playbooks:
    create: ../../../molecule/create.yml
    prepare: ../../../molecule/prepare.yml
    verify: ../../../molecule/verify.yml
    destroy: ../../../molecule/destroy.yml
  inventory:
    group_vars:
      all:
        scenario_lab: mol-common
        scenario_tests: "test_access and (test_names or test_open_files_of_a_login)"
        scenario_before: []
verifier:
  name: ansible
scenario:
  create_sequence: [create, prepare]
  converge_sequence: [create, prepare, converge]
  destroy_sequence: [destroy]
  test_sequence: [create, prepare, converge, idempotence, verify, destroy]
