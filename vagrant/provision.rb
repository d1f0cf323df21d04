# Installs and starts the cluster once all of its machines are up.

require_relative "failure"

module Provision
  LOCK = Mutex.new # machines come up side by side
  READY = []

  # `name` is up. The last of `names` starts the work.
  def self.ready(machine, name, names, inventory)
    LOCK.synchronize do
      READY << name
      next unless (names - READY).empty?
      run(machine, ["mesosctl", "bootstrap", inventory, "--yes"])
      run(machine, ["mesosctl", "start-cluster", inventory])
    end
  end

  def self.run(machine, command)
    unless Vagrant::Util::Which.which(command.first)
      raise Failure, "MESOSCTL_VAGRANT_PROVISION=1 needs mesosctl, which is not on the PATH."
    end
    output = {notify: [:stdout, :stderr], env: Vagrant.original_env}
    done = Vagrant::Util::Subprocess.execute(*command, output) do |_, text|
      machine.ui.info(text, new_line: false, prefix: false)
    end
    return if done.exit_code.zero?
    raise Failure, "`#{command.join(" ")}` failed; its output is above. The machines keep running, so you can run it again."
  end
end
