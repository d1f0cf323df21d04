# shellcheck shell=sh disable=SC2016,SC2093
# The task of a probe: listens on $PORT0, says so, and ends by itself in case it is not killed. Debian's systems always
# have Perl, and Red Hat's a Python.
if perl -MIO::Socket::IP -e 1 2>/dev/null; then
	exec perl -MIO::Socket::IP -e '$| = 1;
$s = IO::Socket::IP->new(LocalHost => $ENV{ANY}, LocalPort => $ENV{PORT0}, Listen => 64, ReuseAddr => 1);
print $s ? "probe: listening\n" : "probe: idle: its port $ENV{PORT0} is not available: $@\n"; sleep 120'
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
