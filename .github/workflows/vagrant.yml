---
# A cluster on virtual machines, checked with testinfra.
name: vagrant
on:
  push:
  pull_request:
permissions:
  contents: read
defaults:
  run:
    shell: bash # with pipefail
jobs:
  vagrant:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    env:
      MESOSCTL_INVENTORY: inventory.vagrant.yaml
      VAGRANT_DEFAULT_PROVIDER: libvirt
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - name: Install Vagrant and libvirt
        run: |
          curl -fsSL https://apt.releases.hashicorp.com/gpg | sudo gpg --batch --yes --dearmor -o /usr/share/keyrings/hashicorp.gpg
          echo "deb [signed-by=/usr/share/keyrings/hashicorp.gpg] https://apt.releases.hashicorp.com noble main" |
            sudo tee /etc/apt/sources.list.d/hashicorp.list
          sudo apt-get update
          sudo apt-get install -y vagrant qemu-system-x86 libvirt-daemon-system libvirt-clients dnsmasq-base \
            libvirt-dev build-essential pkg-config acl
          # Ubuntu opens the socket only to the group libvirt, and the job's shells do not get a group that is added now.
          sudo usermod --append --groups libvirt "$(id -un)"
          sudo systemctl start libvirtd.socket libvirtd.service
          sudo setfacl --modify "user:$(id -un):rw" /run/libvirt/libvirt-sock
          virsh --connect qemu:///system version
          vagrant plugin install vagrant-libvirt
      - name: Install mesosctl
        run: pip install .
      - name: Build the box
        run: |
          sudo apt-get install -y mmdebstrap debian-archive-keyring e2fsprogs fdisk grub-common grub-pc-bin qemu-utils
          # mmdebstrap trusts the keys that this machine's apt trusts.
          sudo cp /usr/share/keyrings/debian-archive-keyring.gpg /etc/apt/trusted.gpg.d/
          sudo "$(command -v python3.15)" vagrant/build.py libvirt
      - name: Make the machines, and a cluster on them
        run: |
          vagrant up
          mesosctl proxy set --yes
          mesosctl bootstrap --yes
          mesosctl start-cluster
          vagrant/nginx.sh
          mesosctl app apply examples/nginx.json
          mesosctl verify --junit report.xml
          mesosctl plan
      - name: Fetch the hosts' logs
        if: failure() || cancelled()
        run: vagrant/logs.sh
      - name: Keep the report and the logs
        if: always()
        uses: actions/upload-artifact@v7
        with:
          name: report
          path: |
            report.xml
            build/logs
