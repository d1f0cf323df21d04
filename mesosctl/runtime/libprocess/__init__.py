"""The libprocess protocol, which the scheduler and executor drivers of libmesos use to talk to masters and agents.

It lets frameworks that were built on Apache's C++ library, and not on the HTTP APIs, work with this runtime. In
libprocess, a "process" is an actor with an address `id@ip:port`, at which its program listens. A message is an HTTP
POST to `/id/name` with a protobuf body, and its response (202) carries no information.

Each side therefore opens its own connection to the other. `link` and `dialer` handle the outgoing connection, whose end
means that the other side is gone. `inbox` reads incoming messages on the port that also serves HTTP, and `messages`
defines them.
"""
