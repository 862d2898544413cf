#!/bin/sh
# Builds the library of one Debian source package, in its directory: libraries.sh SOURCE TRIPLET SYSROOT DESTDIR.
# Debian's own builds of these three would bring two more TLS libraries, LDAP, SSH and RTMP.
set -eu
triplet=$2 root=$3
unset MAKEFLAGS MAKELEVEL
export DESTDIR="$4" CC="clang-22 --target=$triplet --sysroot=$root"
export CFLAGS="-O2 -D_FORTIFY_SOURCE=2 -fstack-protector-strong -fstack-clash-protection"
export LDFLAGS="-fuse-ld=lld-22 -s -Wl,-z,relro,-z,now,--as-needed,--allow-shlib-undefined"
export PKG_CONFIG_SYSROOT_DIR="$root" PKG_CONFIG_LIBDIR="$root/usr/lib/$triplet/pkgconfig"

with_cmake() {
	cmake -B built -DCMAKE_SYSTEM_NAME=Linux -DCMAKE_SYSROOT="$root" -DCMAKE_LIBRARY_ARCHITECTURE="$triplet" \
		-DCMAKE_FIND_ROOT_PATH_MODE_PROGRAM=NEVER -DCMAKE_FIND_ROOT_PATH_MODE_LIBRARY=ONLY \
		-DCMAKE_FIND_ROOT_PATH_MODE_INCLUDE=ONLY -DCMAKE_INSTALL_PREFIX=/usr -DCMAKE_INSTALL_LIBDIR="lib/$triplet" \
		-DCMAKE_SKIP_RPATH=ON -DBUILD_SHARED_LIBS=ON "$@"
	cmake --build built --parallel "$(nproc)" --target install
}

case $1 in
nng) # Troupe does TLS itself.
	with_cmake -DNNG_ENABLE_TLS=OFF -DNNG_TESTS=OFF -DNNG_TOOLS=OFF
	;;
curl)
	# An effect turns decoding off when it sees a header such as "Content-Encoding: UTF-8". Unlike curl 7, curl 8
	# has by then decided to fail the body.
	sed -i '/^static CURLcode error_do_write/,/^}/s/!nbytes)/!nbytes || data->set.http_ce_skip)/' lib/content_encoding.c
	grep -q 'nbytes || data->set.http_ce_skip' lib/content_encoding.c
	# librdkafka asks for versioned symbols.
	with_cmake -DHTTP_ONLY=ON -DCURL_USE_OPENSSL=ON -DCURL_LIBCURL_VERSIONED_SYMBOLS=ON -DCURL_USE_PKGCONFIG=OFF \
		-DCURL_USE_LIBPSL=OFF -DCURL_USE_LIBSSH2=OFF -DCURL_DISABLE_COOKIES=ON -DCURL_DISABLE_WEBSOCKETS=ON \
		-DCURL_CA_BUNDLE=/etc/ssl/certs/ca-certificates.crt -DCURL_CA_PATH=/etc/ssl/certs \
		-DBUILD_CURL_EXE=OFF -DBUILD_TESTING=OFF -DBUILD_EXAMPLES=OFF -DBUILD_LIBCURL_DOCS=OFF -DBUILD_MISC_DOCS=OFF
	;;
postgresql-*) # --build differs from --host, so that configure runs no program that needs the newer glibc.
	./configure --build="$(uname -m)-build-linux-gnu" --host="$triplet" --prefix=/usr --libdir="/usr/lib/$triplet" \
		--includedir=/usr/include/postgresql --sysconfdir=/etc/postgresql-common --disable-rpath \
		--with-ssl=openssl --with-gssapi --without-icu --without-readline --with-system-tzdata=/usr/share/zoneinfo
	make -j"$(nproc)" -C src/interfaces/libpq install
	cp src/include/postgres_ext.h src/include/pg_config_ext.h "$DESTDIR/usr/include/postgresql"
	;;
esac
