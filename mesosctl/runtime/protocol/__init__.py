"""The v1 protocol of Mesos: its messages as typed structs, and their JSON and protobuf encodings. It does no I/O.

- `basics`, `resources`, `containers`, `tasks`, `cluster`, `offers`, `statistics`, `maintenance` and `quota` define the
  common messages.
- `scheduler`, `executor`, `master` and `agent` define the Calls, Events and Responses of the four HTTP APIs.
- `wire` explains how a message is declared, and `codec` converts messages to bytes and back.
- `recordio` frames streams of messages, and `negotiation` chooses the encodings from HTTP headers.

Messages have the names of Mesos' `.proto` files, such as `scheduler.Call.Accept` or `Resource.DiskInfo.Source.Type`.
Every module and name in this package is public API, so do not merge or rename any.
"""
