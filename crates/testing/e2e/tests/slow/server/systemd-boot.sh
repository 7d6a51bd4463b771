#!/bin/bash
# `systemd-boot.sh BINARY UTILS SCENARIO` runs a script beside a systemd that is the init of new namespaces, and exits with its status.
#
# That systemd has its own /run, /dev, /tmp and cgroup, and a read-only /proc/sys and /sys. It knows no units but those of the
# scenario. So neither it nor `systemctl` can reach the machine's init, bus or settings.
set -euo pipefail
stage=${STAGE:-outside}
export BINARY=$1 UTILS=$2

case $stage in
outside)
  STAGE=cgroup exec unshare --mount --cgroup --net --uts --ipc "$0" "$@"
  ;;
cgroup)
  mount -t tmpfs -o mode=755 tmpfs /run
  mkdir /run/cgroup
  mount -t cgroup2 cgroup2 /run/cgroup
  own=/run/cgroup/rubellite-test-$$
  mkdir $own
  mkfifo /run/status
  exec 3<>/run/status
  (
    echo $BASHPID >$own/cgroup.procs
    STAGE=init exec setpriv --pdeathsig KILL unshare --mount --cgroup --pid --fork --kill-child "$0" "$@"
  ) &
  read -rt 500 status <&3 || status=124
  disown
  kill -KILL $! || true
  until grep -q 'populated 0' $own/cgroup.events; do sleep 0.05; done
  find $own -depth -type d -delete
  exit "$status"
  ;;
init)
  trap 'echo 1 >&3' EXIT
  umount /run/cgroup
  mount -t proc proc /proc
  mount -o bind,ro /proc/sys /proc/sys
  mount -t sysfs -o ro sysfs /sys
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
  ip link set lo up
  mkdir /run/{dev,units,old,new}
  cp -a /dev/{null,zero,full,random,urandom,tty} /run/dev
  mkdir /run/dev/{pts,shm}
  mount -t devpts -o newinstance devpts /run/dev/pts
  ln -s pts/ptmx /run/dev/ptmx
  mkfifo /run/dev/kmsg
  cat <>/run/dev/kmsg 3>&- &
  mount --rbind /run/dev /dev
  for release in old new; do
    touch /run/$release/rubellite
    mount --bind "$BINARY" /run/$release/rubellite
  done
  cp -r "$UTILS"/{systemd,debian} "$3" /run/units
  for directory in /etc /usr/bin /usr/local/bin; do
    mkdir -p /run/upper$directory /run/work$directory
    mount -t overlay overlay -o "lowerdir=$directory,upperdir=/run/upper$directory,workdir=/run/work$directory" $directory
  done
  for directory in /tmp /var/tmp /var/lib /var/log; do
    mount -t tmpfs tmpfs $directory
  done
  mkdir /run/units/loaded
  for target in sysinit basic; do
    printf '[Unit]\nDefaultDependencies=no\n' >/run/units/loaded/$target.target
  done
  cd /
  (
    status=0
    bash "/run/units/${3##*/}" 3>&- || status=$?
    [ $status = 0 ] || tail -n 40 /var/lib/*/log /var/lib/*/*/log || true
    echo $status >&3
  ) &
  exec env -i container=test SYSTEMD_UNIT_PATH=/run/units/loaded SYSTEMD_GENERATOR_PATH=/run/none \
    setpriv --bounding-set -sys_boot,-sys_module,-sys_time,-sys_rawio \
    /lib/systemd/systemd --system --unit=basic.target --log-target=kmsg --default-standard-output=null 3>&-
  ;;
esac
