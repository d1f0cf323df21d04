# shellcheck shell=sh
# The cluster's proxy with its credentials, for login shells and git. Written by mesosctl; changes made here are put back.
export http_proxy=http://ann:p%40%3A%2F%25%26%3C%27%22%24%20%5C%C3%A9@web-proxy.corp.example:8080/
export HTTP_PROXY="$http_proxy"
export https_proxy=http://ann:p%40%3A%2F%25%26%3C%27%22%24%20%5C%C3%A9@web-proxy.corp.example:8080/
export HTTPS_PROXY="$https_proxy"
export ftp_proxy=http://ann:p%40%3A%2F%25%26%3C%27%22%24%20%5C%C3%A9@web-proxy.corp.example:8080/
export FTP_PROXY="$ftp_proxy"
