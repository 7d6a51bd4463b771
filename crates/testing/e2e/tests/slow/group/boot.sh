#!/bin/bash
# The first process of a machine without services: `boot.sh NAME`, in new namespaces. It ends with its input.
set -e
home=$MACHINES/$1
# /proc is still the test's, so this is the process ID that the test sees.
read -r pid _ </proc/self/stat
[ $$ != 1 ] || mount -t proc proc /proc
hostname "$1"
for directory in /etc /usr/share; do
  mkdir -p "$home/files$directory" "$home/work$directory"
  mount -t overlay overlay -o "lowerdir=$directory,upperdir=$home/files$directory,workdir=$home/work$directory" $directory
done
mkdir -p "$home/files/var/lib"
mount --bind "$home/files/var/lib" /var/lib
mount -t tmpfs tmpfs /run
cat /proc/sys/kernel/random/uuid >/run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
echo "$pid" >"$home/pid"
echo booted
read -r _
