#!/bin/sh
# Flags and a configuration file are for the server. Anything else is a command.
case ${1:--} in
  -* | *.conf) exec redis-server "$@" ;;
  *) exec "$@" ;;
esac
