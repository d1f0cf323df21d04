# The SSH key with which Vagrant and mesosctl log in. It replaces the key of the boxes, which everybody has.
# Vagrant's own replacement makes a key for each machine, whereas an inventory names one for all.

require "shellwords"

module LoginKey
  NAME = "mesosctl_key"

  # The path of the private key in Vagrant's home folder. Generates the key if it is missing.
  def self.ensure(home)
    path = File.join(home, NAME)
    system("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", NAME, "-f", path, exception: true) unless File.exist?(path)
    path
  end

  # A shell command that makes a user's account accept the key at `path` instead of the well-known one.
  def self.install_command(path, user)
    key, file = File.read("#{path}.pub").strip.shellescape, "~#{user}/.ssh/authorized_keys"
    "{ grep -qxF #{key} #{file} || echo #{key} >>#{file}; } && sed -i '/vagrant insecure public key/d' #{file}"
  end
end
