# shellcheck shell=sh disable=SC2016,SC2093
# The task of a probe: listens on $PORT0, says so, and ends by itself in case it is not killed. Debian's systems always
# have Perl, and Red Hat's a Python.
# Loading Perl's module Socket costs more than the rest of the task, so the test only looks for its file.
if perl -e 'exit !($] >= 5.014 && grep -r "$_/Socket.pm", @INC)' 2>/dev/null; then
	exec perl -e '$| = 1;
use Socket qw(pack_sockaddr_in6 pack_sockaddr_in sockaddr_family IN6ADDR_ANY INADDR_ANY SOCK_STREAM SOL_SOCKET SO_REUSEADDR);
$address = $ENV{ANY} eq "::" ? pack_sockaddr_in6($ENV{PORT0}, IN6ADDR_ANY) : pack_sockaddr_in($ENV{PORT0}, INADDR_ANY);
$listens = socket(LISTENER, sockaddr_family($address), SOCK_STREAM, 0) && setsockopt(LISTENER, SOL_SOCKET, SO_REUSEADDR, 1)
	&& bind(LISTENER, $address) && listen(LISTENER, 64);
print $listens ? "probe: listening\n" : "probe: idle: its port $ENV{PORT0} is not available: $!\n"; sleep 120'
fi
for python in python3 /usr/libexec/platform-python python; do
	command -v "$python" >/dev/null || continue
	exec "$python" -S -u -c 'import os, socket, time
address, port = os.environ["ANY"], int(os.environ["PORT0"])
try:
    listener = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
    listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    listener.bind((address, port))
    listener.listen(64)
    print("probe: listening")
except socket.error as error:
    print("probe: idle: its port %d is not available: %s" % (port, error))
time.sleep(120)'
done
echo "probe: idle: the host has neither Perl nor Python to listen with"
exec sleep 120
