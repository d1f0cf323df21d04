"""Marathon's REST API: `/v2/…`, `/ping` and `/metrics`, and Metronome's API for jobs.

It follows the RAML specification of Marathon, and what the clients of Marathon 1.5 expect. `server.py` assembles the
web application, and most other modules hold the handlers of one endpoint.
"""
