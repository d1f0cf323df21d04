"""The structs of Marathon's HTTP responses, which the server encodes and the `mesosctl` commands decode.

Client and server can be of different releases. So a new field needs a default, and a field whose enum may gain members
is declared as `str`.
"""
