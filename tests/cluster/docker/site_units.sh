# Gives a host with Docker the site's own containers: a plain one, and one that systemd runs. site-front depends on
# Docker through site-shop, and the administrator has stopped site-off. site-loose declares no dependency, and
# an update has replaced its shell.
set -e
# shellcheck disable=SC2046 # a word for each library
tar -ch /bin/sleep /bin/cat /bin/sh $(ldd /bin/sleep | grep -o '/[^ ]*') 2>/dev/null | docker import - site:1
docker run --detach --init --name site-wiki site:1 /bin/sleep infinity

cd /etc/systemd/system
cat >site-shop.service <<-END
	[Unit]
	Requires=docker.service
	After=docker.service
	[Service]
	ExecStartPre=/usr/bin/test ! -e /run/shop-is-broken
	ExecStartPre=-/usr/bin/docker rm --force site-shop
	ExecStart=/usr/bin/docker run --rm --init --pull never --name site-shop site:1 /bin/sleep infinity
	ExecStop=/usr/bin/docker stop site-shop
	Restart=always
END
printf '%s\n' '[Unit]' BindsTo=site-shop.service After=site-shop.service '[Service]' 'ExecStart=/bin/sleep infinity' >site-front.service
printf '%s\n' '[Unit]' Requires=docker.service '[Service]' 'ExecStart=/bin/sleep infinity' \
	'[Install]' WantedBy=multi-user.target >site-off.service
printf '%s\n' '[Service]' 'ExecStart=/bin/sh -c "docker run --rm --init --pull never --name site-loose site:1 /bin/sleep infinity; exit 1"' \
	'ExecStop=/usr/bin/docker stop site-loose' >site-loose.service
systemctl enable site-off
systemctl start site-front site-loose
until docker inspect site-loose >/dev/null 2>&1; do systemctl is-active --quiet site-loose; sleep 0.1; done
cp /bin/dash /bin/dash.new
mv /bin/dash.new /bin/dash
