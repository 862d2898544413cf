# Replaces itself with a native program: launch.sh troupe|trouped [ARGUMENT]...
#
# It is a shell script because Node.js cannot exec. With no process in between, every signal and the
# exit code are the program's own.
name=$1 native=${0%/*}/../native
shift

if [ -x "$native/bin/$name" ]; then
	if [ -f "$native/platform" ]; then
		read -r machine glibc < "$native/platform"
		found=$(getconf GNU_LIBC_VERSION 2> /dev/null) || found="no glibc"
		minor=$(echo "$found" | cut -s -d. -f2)
		if [ "$(uname -sm)" != "Linux $machine" ] || [ "${minor:-0}" -lt "${glibc#2.}" ]; then
			echo "$name: this package needs Linux $machine with glibc $glibc or later, but this machine is" \
				"$(uname -sm) with $found. See docs/install.md for other packages and the container image." >&2
			exit 126
		fi
	fi
	exec "$native/bin/$name" "$@"
fi

# Only a compiled program will do: a launcher such as this one would start us again.
set -f
IFS=:
for directory in $PATH; do
	if [ -x "$directory/$name" ] && [ "$(head -c 4 "$directory/$name" 2> /dev/null)" = "$(printf '\177ELF')" ]; then
		exec "$directory/$name" "$@"
	fi
done

echo "$name: this installation of the package troupe has only the SDK, and no $name program is on PATH." >&2
echo "Install the tarball for your platform (\`make dist\` builds it; see docs/install.md)." >&2
if [ -f "$native/not-built.txt" ]; then
	echo "The installation could not compile the node:" >&2
	cat "$native/not-built.txt" >&2
fi
exit 127
