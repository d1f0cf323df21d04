---
galaxy_info:
  author: The authors of mesosctl
  namespace: mesosctl
  description: A ZooKeeper ensemble, as mesosctl bootstrap sets it up
  license: Apache-2.0
  min_ansible_version: "2.22"
  platforms:
    - name: Debian
      versions: [bookworm]
    - name: Ubuntu
      versions: [jammy, noble]
    - name: EL
      versions: ["8", "9"]
dependencies: []
