# The machines that an inventory of mesosctl declares, as far as Vagrant needs to know them.

require "date"
require "ipaddr"
require "yaml"

require_relative "login_key"

module Machines
  Machine = Struct.new(:name, :address, :user) do
    # A host that is named after its IP address needs another name for itself: its first label alone would be a number.
    def hostname
      name.match?(/\A[0-9.]+\z/) ? "ip-#{name.tr(".", "-")}" : name
    end
  end

  LISTS = %w[masters zookeepers zookeeper agents slaves marathons marathon ingresses ingress monitors monitoring].freeze
  ENTRY = /\A(?:(?<name>[^=]+)=)?(?:(?<user>.+)@)?(?<address>[^:@]+)(?::\d+)?\z/

  # The inventory's path. `folder` is the Vagrantfile's; MESOSCTL_INVENTORY is relative to the working directory, as it
  # is for mesosctl.
  def self.inventory(folder)
    own, shared = ENV.values_at("MESOSCTL_VAGRANT_INVENTORY", "MESOSCTL_INVENTORY").map(&:to_s)
    default = File.join(folder, "inventory.vagrant.yaml")
    return File.expand_path(own, folder) unless own.empty?
    return default if shared.empty?
    return File.expand_path(shared) if for_vagrant?(shared)

    # Machines with the addresses of a real cluster would hide its hosts, and replace their keys in mesosctl's state.
    warn "Using #{File.basename(default)}, because #{shared} in MESOSCTL_INVENTORY does not log in with #{LoginKey::NAME}.\n" \
         "To make its hosts all the same, set MESOSCTL_VAGRANT_INVENTORY; see docs/local.md#run-a-cluster-with-vagrant."
    default
  end

  def self.for_vagrant?(file)
    parse(file).dig("ssh", "key").to_s.end_with?("/#{LoginKey::NAME}")
  end

  # Takes what mesosctl takes: anchors and merge keys, and values that YAML takes for dates.
  def self.parse(file)
    abort "The inventory #{File.expand_path(file)} does not exist." unless File.file?(file)

    text = File.read(file, encoding: "bom|utf-8")
    YAML.safe_load(text, permitted_classes: [Date, Time, Symbol], aliases: true) || {}
  end

  def self.read(file)
    inventory = parse(file)
    machines = of_hosts(inventory["hosts"] || {})
    # Beside `hosts`, an entry of a list is a further machine unless it is the name or address of one of those hosts.
    known = machines.flat_map { |machine| [machine.name.downcase, machine.address.downcase] }
    machines += of_lists(inventory).reject { |machine| known.include?(machine.address.downcase) }
    machines.each do |machine|
      machine.name ||= machine.address
      machine.user ||= inventory.dig("ssh", "user") || "vagrant"
    end
  end

  def self.of_hosts(hosts)
    hosts.map { |name, host| Machine.new(name.to_s, (host["address"] || name).to_s, host.dig("ssh", "user")) }
  end

  # Entries with the same address are one machine, and an entry may be the name that another one gives.
  def self.of_lists(inventory)
    entries = LISTS.flat_map { |key| words(inventory[key]) }.flat_map { |word| expand(word) }.map { |word| entry(word) }
    addresses = entries.select(&:name).to_h { |entry| [entry.name, entry.address] }
    entries.group_by { |entry| addresses.fetch(entry.address, entry.address) }.map do |address, alike|
      Machine.new(alike.filter_map(&:name).first, address, alike.filter_map(&:user).first)
    end
  end

  # Keys such as `marathon` hold either hosts or settings.
  def self.words(value)
    return [] unless value.is_a?(Array) || value.is_a?(String)
    Array(value).flat_map { |item| item.to_s.split(/[,\s]+/) }.reject(&:empty?)
  end

  # One word for each address of 10.0.0.[21:40], 10.0.0.21-40 or 10.0.0.21-10.0.0.40.
  def self.expand(word)
    if (range = /\[(\d+)[:-](\d+)\]/.match(word))
      parts = range[1].to_i..range[2].to_i
    elsif (range = /((?:\d+\.){3})(\d+)-((?:\d+\.){3})?(\d+)/.match(word))
      parts = IPAddr.new(range[1] + range[2])..IPAddr.new((range[3] || range[1]) + range[4])
    else
      return [word]
    end
    parts.map { |part| "#{range.pre_match}#{part}#{range.post_match}" }
  end

  def self.entry(word)
    parts = ENTRY.match(word) or abort "#{word} cannot be a machine of Vagrant: write [NAME=][USER@]IPV4-ADDRESS"
    Machine.new(parts[:name], parts[:address], parts[:user])
  end
end
