# shellcheck shell=sh
# The cluster's proxy for login shells. Written by mesosctl; changes made here are put back.
case ${http_proxy-} in *@web-proxy.corp.example:8080 | *@web-proxy.corp.example:8080/) ;; *) export http_proxy=http://web-proxy.corp.example:8080/ ;; esac
export HTTP_PROXY="$http_proxy"
case ${https_proxy-} in *@web-proxy.corp.example:8080 | *@web-proxy.corp.example:8080/) ;; *) export https_proxy=http://web-proxy.corp.example:8080/ ;; esac
export HTTPS_PROXY="$https_proxy"
case ${ftp_proxy-} in *@web-proxy.corp.example:8080 | *@web-proxy.corp.example:8080/) ;; *) export ftp_proxy=http://web-proxy.corp.example:8080/ ;; esac
export FTP_PROXY="$ftp_proxy"
export no_proxy=localhost,127.0.0.1,m1,10.0.0.1,m2,10.0.0.2,m3,10.0.0.3,a1,10.0.0.4,a2,10.0.0.5,::1,0.0.0.0,169.254.169.254,fd00:ec2::254,100.100.100.200,metadata.google.internal,corp.example,.corp.example,mesos,.mesos,l4lb.thisdcos.directory,.l4lb.thisdcos.directory,10.0.0.0/8,16.0.0.0/8,192.168.20.0/24,198.19.240.0/20
export NO_PROXY="$no_proxy"
# shellcheck shell=sh source=/dev/null disable=SC3067 # Only root, the SSH user and proxy.users have credentials.
if [ -O /etc/mesosctl-proxy.sh ]; then . /etc/mesosctl-proxy.sh; elif [ -O ~/.mesosctl-proxy.sh ]; then . ~/.mesosctl-proxy.sh; fi
