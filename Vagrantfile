# The machines of the inventory in MESOSCTL_INVENTORY, or of inventory.vagrant.yaml, for the providers libvirt, virtualbox
# and docker. See docs/local.md#run-a-cluster-with-vagrant.

require_relative "vagrant/box"
require_relative "vagrant/docker_network"
require_relative "vagrant/failure"
require_relative "vagrant/host_key"
require_relative "vagrant/login_key"
require_relative "vagrant/machines"
require_relative "vagrant/names"
require_relative "vagrant/provision"
require_relative "vagrant/proxy"

inventory_file = Machines.inventory(__dir__)
inventory = Machines.parse(inventory_file)
machines = Machines.read(inventory_file)
release = ENV.fetch("MESOSCTL_VAGRANT_RELEASE", "bookworm") # or trixie, Debian 13
box = ENV["MESOSCTL_VAGRANT_BOX"].then { |value| value unless value == "" }
memory = Integer(ENV.fetch("MESOSCTL_VAGRANT_MEMORY", "1024")) # megabytes
cpus = Integer(ENV.fetch("MESOSCTL_VAGRANT_CPUS", "1"))
provision = ENV["MESOSCTL_VAGRANT_PROVISION"] == "1"
key = LoginKey.ensure(Vagrant.user_data_path)

Names.reserve(machines.map(&:name))

Vagrant.configure("2") do |config|
  config.vm.box_check_update = false
  config.ssh.insert_key = false
  config.ssh.private_key_path = [key, File.join(Vagrant.user_data_path, "insecure_private_key")]
  config.vm.synced_folder ".", "/vagrant", disabled: true

  machines.each do |host|
    config.vm.define host.name do |machine|
      machine.vm.hostname = host.hostname
      machine.ssh.username = host.user

      machine.vm.provider "libvirt" do |libvirt, override|
        Box.use(Box.source("libvirt", release, box, __dir__), override)
        override.vm.network "private_network", ip: host.address
        libvirt.memory = memory
        libvirt.cpus = cpus
        # With a socket for each CPU, an emulated machine would fall back to a much slower clock source.
        libvirt.cputopology sockets: 1, cores: cpus, threads: 1
      end

      machine.vm.provider "virtualbox" do |virtualbox, override|
        Box.use(Box.source("virtualbox", release, box, __dir__), override)
        override.vm.network "private_network", ip: host.address
        virtualbox.memory = memory
        virtualbox.cpus = cpus
        virtualbox.linked_clone = true
      end

      machine.vm.provider "docker" do |docker|
        docker.image = Box.image(release)
        # Root in such a machine can take over this one, so its sshd never sees the well-known key.
        docker.cmd = ["sh", "-c", "#{LoginKey.install_command(key, host.user)} && exec /usr/local/sbin/lab-init"]
        docker.has_ssh = true
        docker.volumes = ["/var/lib/docker"]
        docker.stop_timeout = 30
        docker.create_args = [
          "--pull=never", "--restart=unless-stopped",
          "--network=#{DockerNetwork.name(host.address)}", "--ip=#{host.address}",
          # What systemd and a Docker engine within need; not every machine can give the capability that is left out.
          "--cap-add=ALL", "--cap-drop=SYS_RESOURCE", "--cgroupns=private",
          "--security-opt=seccomp=unconfined", "--security-opt=apparmor=unconfined",
          "--tmpfs=/run", "--tmpfs=/run/lock", "--tmpfs=/tmp:exec",
        ]
      end

      machine.trigger.before :up do |trigger|
        trigger.name = "The box"
        trigger.ruby do |_, vm|
          obstacle = Box.obstacle(vm, release, box, __dir__) unless vm.id
          raise Failure, obstacle if obstacle
        end
      end
      machine.trigger.before :up do |trigger|
        trigger.name = "Docker's network"
        trigger.ruby { |_, vm| DockerNetwork.make(host.address) if vm.provider_name == :docker }
      end
      machine.trigger.after :up do |trigger|
        trigger.name = "SSH login key"
        trigger.ruby { |_, vm| vm.communicate.execute(LoginKey.install_command(key, host.user)) }
      end
      machine.trigger.after :up do |trigger|
        trigger.name = "SSH host key"
        trigger.ruby { |_, vm| HostKey.trust(vm, host.name, inventory_file) }
      end
      if (proxy_port = Proxy.port_on(host, inventory))
        machine.trigger.after :up do |trigger|
          trigger.name = "The cluster's proxy"
          trigger.ruby { |_, vm| Proxy.start(vm, proxy_port, machines) }
        end
      end
      if provision
        machine.trigger.after :up do |trigger|
          trigger.name = "The cluster, once all machines are up"
          trigger.ruby { |_, vm| Provision.ready(vm, host.name, machines.map(&:name), inventory_file) }
        end
      end
      machine.trigger.after :destroy do |trigger|
        trigger.name = "Docker's network"
        trigger.ruby { |_, vm| DockerNetwork.remove(host.address) if vm.provider_name == :docker }
      end
    end
  end
end
