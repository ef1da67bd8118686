#!/bin/sh
# Runs a program, such as `anvil serve` or `sh -c ...`, or else an Anvil command, such as `server /data`.
case "${1-}" in
    "") set -- anvil serve ;;
    -*) set -- anvil "$@" ;;
    */*) ;;
    *) which "$1" >/dev/null || set -- anvil "$@" ;;
esac
exec "$@"
