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

  # Why a new machine cannot be made, and what to do about it; or nil.
  def self.obstacle(vm, release, choice, folder)
    return missing_image(release) if vm.provider_name == :docker

    wrong_processor(vm.provider_name, choice) || missing_box(vm, release, folder)
  end

  # Both default boxes are for x86-64. On Arm they would be downloaded or built, and then fail to boot.
  def self.wrong_processor(provider, choice, processor = Etc.uname.values_at(:machine, :version).join(" "))
    # Under Rosetta the machine is called x86_64, but the kernel's version still says ARM64.
    return if choice || provider == :docker || !processor.match?(/\Aarm|aarch64|arm64/i)

    "This machine has an Arm processor, and the default box of #{provider} is for x86-64.\n" \
      "Set MESOSCTL_VAGRANT_BOX to an arm64 box of Debian or Ubuntu, or on Linux use --provider=docker;\n" \
      "see docs/local.md#choose-virtualbox-libvirt-or-docker."
  end

  # Vagrant's own message would say only that curl cannot open a file.
  def self.missing_box(vm, release, folder)
    source = built(release, folder)
    return if vm.box || vm.config.vm.box != source.name || File.exist?(source.url)

    "There is no box yet. Build it with: sudo python3.15 vagrant/build.py libvirt #{release}\n" \
      "Or set MESOSCTL_VAGRANT_BOX to the address of a box file; see docs/local.md#run-a-cluster-with-vagrant."
  end

  # What the provider docker runs instead of a box.
  def self.image(release)
    "mesosctl-vagrant:#{release}"
  end

  # Vagrant's own message would be "No such image". If the engine does not answer, Vagrant says so itself.
  def self.missing_image(release)
    listed = Vagrant::Util::Subprocess.execute("docker", "images", "--quiet", image(release), env: Vagrant.original_env)
    return unless listed.exit_code.zero? && listed.stdout.empty?

    "There is no image yet. Build it with: sudo python3.15 vagrant/build.py docker #{release}"
  end
end
