#!/bin/bash
# `package.sh FUNCTION` is a test of package.rs. It runs on a host with systemd.
set -Eeuo pipefail
trap 'echo "failed at line $LINENO: $BASH_COMMAND"' ERR

eventually() {
  local end=$((SECONDS + 120))
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $end ]
    sleep 0.1
  done
}
dpkg() { command dpkg --force-unsafe-io --no-triggers "$@"; }
install_package() { dpkg --install "/srv/$1"/*.deb; }
replies() { [ "$(rubellite cli -p "$1" "${@:3}" | tail -n 1)" = "$2" ]; }
state() { systemctl show -p MainPID -p NRestarts -p InvocationID -p ActiveState -p SubState "$@"; }
process() { echo "/proc/$(systemctl show -p MainPID --value "$1")"; }
# The link to a file that has been replaced ends with "(deleted)".
runs_installed() { [ "$(readlink "$(process "$1")/exe")" = "$(realpath /usr/bin/rubellite)" ]; }
runs_as() { [ "$(stat -c %U "$(process "$2")")" = "$1" ]; }
stops_cleanly() { systemctl stop "$1" && [ "$(systemctl show -p Result --value "$1")" = success ]; }

fresh_host() {
  install_package new
  [ ! -e /etc/redis ]
  echo "A single server"
  local conf=/etc/rubellite/rubellite.conf before port unit
  echo 'unixsocket /run/rubellite/socket' >>$conf
  systemctl enable --now rubellite
  runs_as rubellite rubellite
  replies 6379 OK SET key value
  replies 6379 OK CONFIG REWRITE
  before=$(state rubellite)
  install_package new
  echo 'maxclient 777' >>$conf
  [[ $(rubellite cli SHUTDOWN RESTART 2>&1 || true) = *'of the configuration file'* ]]
  sed -i 's/^maxclient /maxclients /' $conf
  rubellite cli SHUTDOWN RESTART
  eventually replies 6379 777 CONFIG GET maxclients
  eventually replies 6379 value GET key
  runs_installed rubellite
  [ "$(state rubellite)" = "$before" ]

  echo "A Sentinel and two proxies"
  printf 'port 26379\nsentinel monitor shop 127.0.0.1 6379 1\n' | install -o rubellite /dev/stdin /etc/rubellite/watch.conf
  printf 'port 6380\nupstream 127.0.0.1:26379\nupstream-name shop\n' >/etc/rubellite/proxy.conf
  sed s/6380/6381/ /etc/rubellite/proxy.conf >/etc/rubellite/second.conf
  systemctl start rubellite-sentinel@watch rubellite-proxy rubellite-proxy@second
  for port in 6380 6381; do eventually replies $port value GET key; done

  echo "A group on one host"
  local ports=(7001 7002 7003)
  local units=("${ports[@]/#/rubellite@}")
  for port in "${ports[@]}"; do
    printf 'port %s\nthreads 1\ngroup shop %s\n' "$port" "${ports[*]/#/127.0.0.1:}" >"/etc/rubellite/$port.conf"
  done
  systemctl start "${units[@]}"
  rubellite group wait 127.0.0.1:7001
  replies 17001 OK SET key value
  before=$(state "${units[@]}")
  install_package new
  echo 'maxclients 777' | tee -a /etc/rubellite/700?.conf >/dev/null
  rubellite restart 127.0.0.1:7001 --dir /tmp/records --within 120 --apply
  replies 17001 value GET key
  [ "$(state "${units[@]}")" = "$before" ]
  for port in "${ports[@]}"; do
    replies "$port" 777 CONFIG GET maxclients
    runs_installed "rubellite@$port"
  done
  for unit in "${units[@]}"; do stops_cleanly "$unit"; done

  dpkg --purge rubellite
  [ -z "$(pgrep rubellite || true)" ]
  [ ! -L /etc/systemd/system/multi-user.target.wants/rubellite.service ]
  [ -s $conf ]
  [ -d /var/lib/rubellite/appendonlydir ]
}

host_with_redis() {
  # The lines of Debian's unit that decide what the server may execute.
  cat >/lib/systemd/system/redis-server.service <<END
[Service]
Type=notify
ExecStart=/usr/bin/redis-server --supervised systemd --appendonly yes --dir /var/lib/redis
StateDirectory=redis
NoExecPaths=/
ExecPaths=/usr/bin/redis-server /usr/lib /lib
END
  install_package new
  systemctl start redis-server
  replies 6379 OK SET key value
  local before
  before=$(state redis-server)
  printf '#!/bin/sh\nexit 101\n' | install /dev/stdin /usr/sbin/policy-rc.d
  install_package new
  rubellite cli SHUTDOWN RESTART
  eventually runs_installed redis-server
  eventually replies 6379 value GET key
  [ "$(state redis-server)" = "$before" ]
}

"$1"
