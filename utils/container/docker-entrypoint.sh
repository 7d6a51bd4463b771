#!/bin/sh
# Flags and a configuration file are for the server. Anything else is a command.
# A server also gets the variables that other images of Redis and Valkey define.
case ${1:--} in
  -* | *.conf) set -- redis-server "$@" ;;
esac
program=$1
shift
role='' subcommand='' file=''
case ${program##*/}:${1:-} in
  redis-server:* | valkey-server:*) role=server ;;
  redis-sentinel:* | valkey-sentinel:*) role=sentinel ;;
  rubellite:server | rubellite:sentinel) role=$1 subcommand=$1 && shift ;;
  *) exec "$program" "$@" ;;
esac
case ${1:---} in
  -v | --version | -h | --help) exec "$program" ${subcommand:+"$subcommand"} "$@" ;;
  --*) ;;
  *) file=$1 && shift ;;
esac
for word; do
  [ "$word" != --sentinel ] || role=sentinel
done
# It is the servers' password, not a Sentinel's own. It comes first, so that a --requirepass flag overrides it.
if [ "$role" = server ] && [ -n "${REDIS_PASSWORD:-}" ]; then
  set -- --requirepass "$REDIS_PASSWORD" "$@"
fi
# The flags are split at spaces, but a `*` stays as it is.
set -f
# shellcheck disable=SC2086
exec "$program" ${subcommand:+"$subcommand"} ${file:+"$file"} "$@" ${REDIS_ARGS:-} ${REDIS_EXTRA_FLAGS:-} ${VALKEY_EXTRA_FLAGS:-}
