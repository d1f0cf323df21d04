# The five machines that the Vagrantfile makes. See docs/local.md#run-a-cluster-with-vagrant.
name: vagrant

masters: [m1=192.168.56.11, m2=192.168.56.12, m3=192.168.56.13]
zookeepers: [m1, m2, m3]
agents: [a1=192.168.56.21, a2=192.168.56.22]

# This is the address of m1, so `vagrant up` starts a proxy there. See docs/local.md#use-vagrant-behind-a-company-proxy.
proxy: http://192.168.56.11:3128/

ssh:
  user: vagrant
  sudo: true
  # Vagrant generates this key, and puts it on the machines.
  key: "${VAGRANT_HOME:-~/.vagrant.d}/mesosctl_key"
