"""What the kernel's tables say about the sockets of this process."""

import os
import socket
import struct
from pathlib import Path

from mesosctl.runtime.socket_tables import Listener, find_program, list_open_sockets, read_listeners


def test_a_listener_is_found_with_its_owner_and_its_program():
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        inode = os.fstat(server.fileno()).st_ino
        ours = list_open_sockets(os.getpid())
        assert {inode, os.fstat(client.fileno()).st_ino} <= ours

        port = server.getsockname()[1]
        found = [listener for listener in read_listeners() if listener.port == port and listener.inode in ours]
        assert found == [Listener("127.0.0.1", port, os.geteuid(), inode)]
        assert find_program([inode]) == (Path("/proc/self/comm").read_text().strip(), os.getpid())
    assert find_program([inode]) is None


def test_an_ipv4_address_of_an_ipv6_socket_has_its_usual_form(tmp_path):
    def row(address, state):
        words = struct.unpack("=4I", socket.inet_pton(socket.AF_INET6, address))
        return f"0: {''.join(f'{word:08X}' for word in words)}:1F90 0:0 {state} 0:0 0:0 0 104 0 777\n"

    (tmp_path / "tcp6").write_text("titles\n" + row("::ffff:127.0.0.1", "0A") + row("::1", "0A") + row("::2", "01"))
    assert list(read_listeners(str(tmp_path))) == [Listener(host, 8080, 104, 777) for host in ("127.0.0.1", "::1")]
