#!/bin/bash
# `boot-systemd.sh NAME` runs a machine whose init is a real systemd. It prints `booted`, and cuts the power when its input ends.
#
# The caller provides the network namespace, and this script the others. That systemd cannot reach the machine of the test:
#   files     its root is an overlay, whose changes go to $MACHINES/NAME/files
#   services  it has its own /run and cgroup, and none of the installed units or generators
#   devices   its /dev has only null, zero, full, random, urandom and tty
#   kernel    /sys and the settings in /proc are read-only, and it lacks the capabilities for the clock, modules and the kernel's log
set -euo pipefail
home=$MACHINES/$1
root=$home/root

case ${STAGE:-outside} in
outside)
  [ "$(readlink /proc/self/ns/net)" != "$(readlink /proc/$PPID/ns/net)" ] || { echo "it needs its own network" >&2; exit 1; }
  # In a cgroup namespace, mounting cgroup2 does not change the options of the machine's hierarchy.
  STAGE=cgroup exec unshare --mount --cgroup --uts --ipc "$0" "$@"
  ;;
cgroup)
  mount -t tmpfs -o mode=755 tmpfs /run
  mkdir /run/cgroup
  mount -t cgroup2 cgroup2 /run/cgroup
  own=/run/cgroup/rubellite-test-$$
  mkdir $own
  (
    echo $BASHPID >$own/cgroup.procs
    STAGE=init exec setpriv --pdeathsig KILL unshare --mount --cgroup --pid --fork --kill-child "$0" "$@"
  ) </dev/null &
  disown
  power_off() {
    kill -KILL $! || true
    until grep -q 'populated 0' $own/cgroup.events; do sleep 0.02; done
    find $own -depth -type d -delete
  }
  trap power_off EXIT
  read -r _ || true
  ;;
init)
  [ $$ = 1 ]
  # /proc is still the test's, so this is the process ID that the test sees.
  read -r pid _ </proc/self/stat
  echo "$pid" >"$home/pid"
  hostname "$1"
  [ -d "$root" ] && is_new= || is_new=yes
  mkdir -p "$root" "$home/work"
  mount -t overlay overlay -o "lowerdir=/,upperdir=$home/files,workdir=$home/work" "$root"
  mount -t proc proc "$root/proc"
  for path in "$root"/proc/{sys,sysrq-trigger,irq,bus,fs}; do
    [ ! -e "$path" ] || mount -o bind,ro "$path" "$path"
  done
  mount -t sysfs -o ro sysfs "$root/sys"
  mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
  for directory in dev run; do mount -t tmpfs -o mode=755 tmpfs "$root/$directory"; done
  for directory in tmp var/tmp; do mount -t tmpfs tmpfs "$root/$directory"; done
  cp -a /dev/{null,zero,full,random,urandom,tty} "$root/dev"
  mkdir "$root"/dev/{pts,shm}
  mount -t devpts -o newinstance devpts "$root/dev/pts"
  ln -s pts/ptmx "$root/dev/ptmx"
  ln -s /proc/self/fd "$root/dev/fd"
  cat /proc/sys/kernel/random/uuid >"$root/run/boot_id"
  mount -o bind,ro "$root/run/boot_id" "$root/proc/sys/kernel/random/boot_id"
  mount -o bind,ro "$MACHINES/packages" "$root/srv"
  cp "${0%/*}/bin/sudo" "$root/run"
  PATH=/usr/sbin:/usr/bin
  cd "$root"
  pivot_root . mnt
  umount --lazy /mnt
  cd /
  # Only from here on can no path or link lead out of the overlay.
  if [ -n "$is_new" ]; then
    # A fresh host, on which packages may start services.
    rm -rf {/etc,/usr/lib,/usr/local/lib}/systemd/system{,-generators,-environment-generators,.conf,.conf.d} \
      {/etc,/var/lib}/{rubellite,redis,valkey} /usr/local/bin/{rubellite,redis-*,valkey-*} /usr/sbin/policy-rc.d
    install /run/sudo /usr/local/bin
    units=/usr/lib/systemd/system
    mkdir -p $units/service.d /etc/systemd/system
    for target in sysinit basic multi-user; do echo '[Unit]' >$units/$target.target; done
    printf '[Service]\nStandardOutput=append:/var/log/services.log\n' >$units/service.d/test.conf
    env | sed -n 's/^AWS_/Environment=&/p' >>$units/service.d/test.conf
  fi
  # systemd's own messages go to the same log.
  mkfifo /dev/kmsg
  cat <>/dev/kmsg >>/var/log/services.log &
  (
    until systemctl start sysinit.target 2>/dev/null; do sleep 0.05; done
    echo booted
  ) &
  exec env -i container=test \
    setpriv --bounding-set -sys_boot,-sys_module,-sys_time,-sys_rawio,-syslog,-wake_alarm,-audit_control,-sys_tty_config,-mknod \
    /lib/systemd/systemd --system --unit=multi-user.target --log-target=kmsg
  ;;
esac
