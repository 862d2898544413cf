/* system_ca.c - looks for the machine's CA certificates in the usual places. */
#include "runtime/tls/system_ca.h"

#include <stdlib.h>
#include <unistd.h>

const char *rt_system_ca_file(const char *built_in)
{
	if (built_in == NULL) {
		return NULL;
	}
	const char *const paths[] = {
		built_in,
		getenv("SSL_CERT_FILE"),
		"/etc/ssl/certs/ca-certificates.crt", /* Debian, Ubuntu, Arch, Gentoo, NixOS */
		/* Fedora, RHEL, Amazon Linux */
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
		/* older releases of Fedora, RHEL and Amazon Linux */
		"/etc/pki/tls/certs/ca-bundle.crt",
		"/etc/ssl/ca-bundle.pem", /* SUSE */
		"/etc/ssl/cert.pem",
	};
	for (size_t i = 0; i < sizeof(paths) / sizeof(*paths); i++) {
		if (paths[i] != NULL && access(paths[i], R_OK) == 0) {
			return paths[i];
		}
	}
	return built_in;
}
