#!/bin/sh
# Gives every agent an image named nginx, so that examples/nginx.json runs without a registry.
# Run it after `mesosctl bootstrap`, which installs Docker. Arguments, such as -i FILE, go to `mesosctl exec`.
set -eu
exec mesosctl exec --limit agent "$@" "$(cat "$(dirname "$0")/nginx-image.sh")"
