# An error that Vagrant shows as it is. Any other one in a trigger gets a backtrace, and is called a bug of Vagrant.

class Failure < Vagrant::Errors::VagrantError
  def initialize(text)
    @text = text
    super()
  end

  def error_message
    @text
  end
end
