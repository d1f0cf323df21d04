# Which cluster a host belongs to; read by identity.py. It follows mesos.sh, which has found the configuration (_conf).
if [ -f "$S/cluster" ]; then
	while read -r _key _value; do note "cluster_$_key" "$_value"; done <"$S/cluster"
fi
if [ -f "$_conf/agents" ]; then
	_agents=
	while read -r _line; do
		case $_line in "#"*) ;; *) _agents="$_agents $_line" ;; esac
	done <"$_conf/agents"
	note cluster_agents "$_agents"
fi
