"""How a client tells mesosctl's Marathon from Apache Marathon, and learns its release."""

BUILDREF = "mesosctl"
"""The field `buildref` of `/v2/info`."""
RELEASE_HEADER = "X-Mesosctl-Release"
"""The header with the release of mesosctl, such as `0.13.0`. Only an authenticated client gets it."""
