#!/bin/sh
# Deploys the shop to several environments, all from the files in the folder `environment`.
#
#   pipeline.sh create ENV TAG   set up staging, production, or a preview such as pr-42
#   pipeline.sh deploy ENV TAG   migrate the database of one environment, and release the tag there
#   pipeline.sh release TAG      do that for staging, and then for production
#   pipeline.sh remove NUMBER    remove the preview pr-NUMBER with its database, its jobs and its secret
set -eu
files=$(dirname "$0")/environment
image=registry.example.com/shop-web

create() {
    # A migration takes its settings from the web app, so define that app first, without instances.
    mesosctl app apply "$files/db.yaml" --var ENV="$1"
    mesosctl app run "$files/web.yaml" --var ENV="$1" --var IMAGE="$image:$2" --var INSTANCES=0
    deploy "$1" "$2"
}

deploy() {
    if [ "$1" = production ]; then instances=2; else instances=1; fi
    mesosctl job run --app "/$1/web" --image "$image:$2" --cmd 'python3 /srv/migrate.py' --timeout 600
    mesosctl app apply "$files" --var ENV="$1" --var IMAGE="$image:$2" --var INSTANCES="$instances"
}

case "${1-} $#" in
"create 3") create "$2" "$3" ;;
"deploy 3") deploy "$2" "$3" ;;
"release 2")
    deploy staging "$2"
    deploy production "$2"
    ;;
"remove 2")
    mesosctl app destroy --group "/pr-$2" --with-jobs --yes
    mesosctl secret remove "pr-$2/db-password" --yes
    ;;
*)
    echo "usage: $0 create ENV TAG | deploy ENV TAG | release TAG | remove NUMBER" >&2
    exit 64
    ;;
esac
