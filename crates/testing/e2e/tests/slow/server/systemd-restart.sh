#!/bin/bash
# Servers restart themselves under both units, and systemd notices nothing. `systemd-boot.sh` runs this.
set -euo pipefail
trap 'echo "failed at line $LINENO: $BASH_COMMAND"' ERR

eventually() {
  local end=$((SECONDS + 120))
  until "$@" >/dev/null 2>&1; do
    [ $SECONDS -lt $end ]
    sleep 0.1
  done
}
install_release() { ln -sf "/run/$1/rubellite" /usr/local/bin/rubellite && ln -sf "/run/$1/rubellite" /usr/bin/rubellite; }
replies() { [ "$(rubellite cli -p "$1" "${@:3}" | tail -n 1)" = "$2" ]; }
state() { systemctl show -p MainPID -p NRestarts -p InvocationID -p ActiveState -p SubState "$@"; }
runs_new() { [ "$(readlink "/proc/$(systemctl show -p MainPID --value "$1")/exe")" = /run/new/rubellite ]; }
stops_cleanly() { systemctl stop "$1" && [ "$(systemctl show -p Result --value "$1")" = success ]; }

cp /run/units/systemd/rubellite.service /run/units/debian/rubellite@.service /run/units/loaded
for user in rubellite redis; do
  id $user >/dev/null 2>&1 || useradd --system --user-group $user
done
mkdir -p /etc/rubellite /etc/redis
install_release old
eventually test -S /run/systemd/private
eventually systemctl is-active basic.target
systemctl daemon-reload

echo "A single server under rubellite.service"
conf=/etc/rubellite/rubellite.conf
printf 'port 6379\nlogfile /var/lib/rubellite/log\nunixsocket /run/rubellite/socket\n' >$conf
systemctl start rubellite
replies 6379 OK SET key value
before=$(state rubellite)
install_release new
echo 'maxclient 777' >>$conf
[[ $(rubellite cli SHUTDOWN RESTART) = *'line 4 of the configuration file'* ]]
sed -i s/maxclient/maxclients/ $conf
rubellite cli SHUTDOWN RESTART
eventually replies 6379 value GET key
replies 6379 777 CONFIG GET maxclients
runs_new rubellite
[ "$(state rubellite)" = "$before" ]
stops_cleanly rubellite

echo "A group under the Debian package's unit"
install_release old
ports=(7001 7002 7003)
units=("${ports[@]/#/rubellite@}")
for port in "${ports[@]}"; do
  printf 'port %s\nlogfile log\nthreads 1\ngroup shop %s\n' "$port" "${ports[*]/#/127.0.0.1:}" >"/etc/redis/$port.conf"
done
systemctl start "${units[@]}"
rubellite group wait 127.0.0.1:7001
replies 17001 OK SET key value
before=$(state "${units[@]}")
install_release new
echo 'maxclients 777' | tee -a /etc/redis/700?.conf >/dev/null
rubellite restart 127.0.0.1:7001 --dir /tmp/records --within 120 --apply
replies 17001 value GET key
[ "$(state "${units[@]}")" = "$before" ]
for port in "${ports[@]}"; do
  replies "$port" 777 CONFIG GET maxclients
  runs_new "rubellite@$port"
done
for unit in "${units[@]}"; do
  stops_cleanly "$unit"
done
echo "All units have stopped"
