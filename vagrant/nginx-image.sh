# shellcheck shell=sh
# Makes a Docker image named nginx from the distribution's package, which apt fetches through the cluster's proxy.
# nginx.sh runs this on each agent. It installs nothing there, and keeps an image that already has the name.
set -eu

if docker image inspect nginx >/dev/null 2>&1; then
	echo "the image nginx is already there"
	exit 0
fi
if ! command -v apt-get >/dev/null; then
	echo "making the image needs apt; without it, let the agents pull nginx from a registry" >&2
	exit 1
fi

folder=$(mktemp -d /var/tmp/nginx-image.XXXXXX)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
umask 022

# The program is in nginx-light up to Ubuntu 22.04, and in nginx since then.
apt-get -qq -o Acquire::Languages=none update || true # the download shows whether a source that failed is needed
apt-get -qq -o APT::Sandbox::User=root download nginx nginx-light
for package in ./*.deb; do
	dpkg-deb --extract "$package" packages
done

# The image gets that program, a shell for `mesosctl app exec`, and the agent's own copies of their libraries.
mkdir -p image/etc/nginx image/run image/srv image/var/lib/nginx image/var/log/nginx
install -D packages/usr/sbin/nginx image/usr/sbin/nginx
tools='/bin/sh /bin/cat /bin/ls'
# shellcheck disable=SC2046,SC2086 # lists of paths
cp --dereference --parents $tools $(ldd image/usr/sbin/nginx $tools | grep -o '/[^ ]* (' | tr -d '(' | sort -u) image

echo 'nobody:x:65534:65534::/:/bin/false' >image/etc/passwd
echo 'nogroup:x:65534:' >image/etc/group
echo '<!DOCTYPE html><title>Welcome to nginx!</title><h1>Welcome to nginx!</h1>' >image/srv/index.html
cat >image/etc/nginx/nginx.conf <<'END'
daemon off;
user nobody nogroup;
error_log stderr;
events {}
http {
    access_log /proc/self/fd/1;
    server {
        listen 80;
        root /srv;
    }
}
END

tar --create --directory=image . |
	docker import --change 'CMD ["/usr/sbin/nginx"]' --change 'EXPOSE 80' - nginx >/dev/null
echo "made the image nginx"
