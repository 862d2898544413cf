#!/bin/sh
# protocol.sh DIRECTORY copies the public .proto files and the conformance suite to share/troupe of an installation or
# of the archive. A package for another language is written and tested with these.
set -eu
umask 022
suite=$1/conformance
mkdir -p "$suite"
sh packaging/protos.sh "$1"
(cd tests/conformance && find . -name __pycache__ -prune -o -type f -print) | while read -r file; do
	install -D -m 644 "tests/conformance/$file" "$suite/$file"
done
install -m 644 tests/client/troupe_client.py tests/integration/node.py tests/integration/safe.py "$suite"
chmod 755 "$suite/run.py"
sed -i 's|\[\([^]]*\)](\.\./\.\./\(docs/[^)]*\))|\1 (\2)|g' "$suite/README.md"
