# shellcheck shell=sh disable=SC2016,SC2154
# Which of the lost hosts this host still reaches. The head sets knocks, lines `NAME ADDRESS PORT`. A host that refuses a
# connection is running, too.
while read -r _name _address _port; do
	{
		_said=$(LC_ALL=C timeout 5 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$_address" "$_port" 2>&1 </dev/null)
		case $?:$_said in 0:* | *refused*) tell reached "$_name" ;; esac
	} &
done <<END
$knocks
END
wait
