# Prints what other programs on a host can notice, as lines of the form `KIND: FACT`.
tag() { sed "s/^/$1: /"; }

update-alternatives --get-selections | awk '{print $1, $2, $3}' | tag alternative
find /proc/sys/net -type f -readable ! -path '*/neigh/*' ! -name nf_conntrack_count ! -name stable_secret ! -name tcp_fastopen_key \
	\( ! -path '*/conf/*' -o -path '*/conf/all/*' -o -path '*/conf/default/*' -o -path '*/conf/eth0/*' \) \
	-exec grep -sH . {} + | sed 's,^/proc/sys/,,' | tag sysctl
{ iptables-save && ip6tables-save; } | grep -E '^:[A-Z]+ DROP|^-A' | sed 's/ \[.*//' | tag rule
nft list tables 2>/dev/null | grep -vE '^table ip6? (filter|nat|raw)$' | tag rule
if systemctl is-active --quiet firewalld; then
	{ firewall-cmd --list-all-zones && firewall-cmd --list-all-policies && firewall-cmd --info-ipset=admins; } |
		awk '/^[^ \t]/ { owner = $1; next } /^\t/ { print owner, $0; next } { for (i = 2; i <= NF; i++) print owner, $1, $i }' | tag firewalld
fi
! systemctl is-active --quiet docker || docker ps --format '{{.Names}}' | tag container
ls /sys/class/net | tag interface
ip -o route | sed 's/ *linkdown//' | tag route
ss -Hlntup | tr -s ' ' | sed -E 's/^([a-z]+) +[^ ]+ +[^ ]+ +[^ ]+ +([^ ]+) .*\(\("([^"]+)".*/\3 \1 \2/' | sed 's, $,,' | tag listener
findmnt --raw --noheadings --output TARGET | grep -vE '^/run/(user|credentials)/' | tag mount
systemctl list-unit-files --state=enabled,masked,masked-runtime --no-legend | awk '{print $1, $2}' | tag unit
systemctl list-units --state=failed --plain --no-legend | awk '{print $1, "failed"}' | tag unit

# The process id shows a restart. Logins and the bus start some services on demand.
for unit in $(systemctl list-units --type=service --state=running --plain --no-legend | cut -d ' ' -f 1); do
	echo "$unit $(systemctl show --value -p MainPID "$unit")"
done | grep -vE '^(user@|systemd-(hostname|timedate)d)' | tag process
tag account </etc/passwd
tag group </etc/group
dpkg-query -W -f '${db:Status-Status} ${Package} ${Version}\n' | sed -n 's/^installed //p' | tag package

find /etc /root /home /usr/local -xdev -type f -printf '%p %m %u:%g ' -exec sh -c 'cksum <"$0"' {} \; | tag file
{ cat /var/lib/dpkg/info/*.list; sed -n 's/^created //p' /var/lib/mesosctl/manifest 2>/dev/null; } | grep -v '^/usr/share' | tag owned
