#!/bin/sh
# protos.sh DIRECTORY copies the public .proto files to share/troupe of an installation or of a download.
set -eu
umask 022
mkdir -p "$1"
for file in proto/*.proto actors/access/access.proto persistence/record.proto sdk/c/queue/queue.proto; do
	sed 's|^import "proto/|import "|' "$file" > "$1/${file##*/}"
done
