#!/bin/sh
# Runs a command as process 1 of a tree, in namespaces that the caller has made (tree.py):
#
#     enter.sh FOLDER LAYERS ro|rw [SOURCE:TARGET:ro|rw]... -- COMMAND...
#
# What is written goes to FOLDER/upper. Of the machine the tree sees some devices and what is named.
set -eu
folder=$1 layers=$2 mode=$3 root=$1/root
shift 3
mkdir -p "$root" "$folder/upper" "$folder/work"
mount --make-rprivate /
mount -t overlay overlay -o "lowerdir=$layers,upperdir=$folder/upper,workdir=$folder/work" "$root"
cd "$root"
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys 2> /dev/null || mount --bind -o ro /sys sys
mount -t tmpfs -o mode=755 tmpfs dev
for name in null zero full random urandom tty; do
	touch dev/$name
	mount --bind /dev/$name dev/$name
done
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin
ln -s fd/1 dev/stdout
ln -s fd/2 dev/stderr
while [ "$1" != -- ]; do
	source=${1%%:*} rest=${1#*:}
	target=.${rest%:*}
	if [ -d "$source" ]; then mkdir -p "$target"; else touch "$target"; fi
	mount --bind -o "${rest##*:}" "$source" "$target"
	shift
done
shift
pivot_root . mnt
umount -l /mnt
mount -o "remount,bind,$mode" /
cd /
exec "$@"
