# shellcheck shell=sh
# The cluster's proxy for the Mesos agent and its tasks. Written by mesosctl; changes made here are put back.
export https_proxy=http://10.9.9.9:3128/
export HTTPS_PROXY="$https_proxy"
export no_proxy=localhost,127.0.0.1,mirror.example,10.1.0.1,10.1.0.2,::1,0.0.0.0,169.254.169.254,fd00:ec2::254,100.100.100.200,metadata.google.internal,mesos,.mesos,l4lb.thisdcos.directory,.l4lb.thisdcos.directory,10.1.0.0/20,198.19.240.0/20
export NO_PROXY="$no_proxy"
# mesosctl's own agent reads no_proxy again for each task.
export MESOSCTL_PROXY_FILE=/etc/mesos-agent-proxy.sh
