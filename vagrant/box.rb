# The box that virtual machines start from. Each has an address, so Vagrant never asks a catalog for it.

require "digest"
require "etc"

module Box
  Source = Struct.new(:name, :url)

  # vagrant/build.py makes no box for VirtualBox. Canonical serves this one itself.
  VIRTUALBOX = "https://cloud-images.ubuntu.com/jammy/current/jammy-server-cloudimg-amd64-vagrant.box"

  # `choice` is the address or path of a box file, the name of a box that Vagrant already has, or nil.
  def self.source(provider, release, choice, folder)
    choice ||= VIRTUALBOX if provider == "virtualbox"
    return built(release, folder) unless choice
    return Source.new(choice, nil) unless choice.include?("://") || choice.end_with?(".box")

    url = choice.include?("://") ? choice : File.expand_path(choice, folder)
    # Vagrant keeps boxes by name, and many files are called package.box.
    Source.new("#{File.basename(url[/[^?]*/], '.box')}-#{Digest::SHA256.hexdigest(url)[0, 8]}", url)
  end

  def self.built(release, folder)
    name = release == "bookworm" ? "mesosctl-vagrant" : "mesosctl-vagrant-#{release}"
    Source.new(name, File.join(folder, "build", "#{name}.box"))
  end

  def self.use(source, config)
    config.vm.box = source.name
    config.vm.box_url = source.url if source.url
  end

  # Both default boxes are for x86-64. On Arm they would be downloaded or built, and then fail to boot.
  def self.require_runnable(provider, choice, processor = Etc.uname.values_at(:machine, :version).join(" "))
    # Under Rosetta the machine is called x86_64, but the kernel's version still says ARM64.
    return if choice || provider == :docker || !processor.match?(/\Aarm|aarch64|arm64/i)

    abort "This machine has an Arm processor, and the default box of #{provider} is for x86-64.\n" \
          "Set MESOSCTL_VAGRANT_BOX to an arm64 box of Debian or Ubuntu, or on Linux use --provider=docker;\n" \
          "see docs/local.md#providers-and-boxes."
  end

  # Vagrant's own message would say only that curl cannot open a file.
  def self.require_built(vm, release, folder)
    source = built(release, folder)
    return if vm.box || vm.config.vm.box != source.name || File.exist?(source.url)

    abort "There is no box yet. Build it with: sudo python3 vagrant/build.py libvirt #{release}\n" \
          "Or set MESOSCTL_VAGRANT_BOX to the address of a box file; see docs/local.md#vagrant."
  end
end
