/*
 * system_ca.h - finds the file in which this machine keeps the certificates of public CAs.
 *
 * A library knows only the path of the distribution that built it. Troupe's prebuilt binaries
 * bundle their own libcurl, and run on distributions that keep the file elsewhere.
 *
 * Blocking: accesses the file system.
 */
#ifndef RUNTIME_TLS_SYSTEM_CA_H
#define RUNTIME_TLS_SYSTEM_CA_H

/* Returns `built_in`, the library's own default, if that is readable or NULL. Otherwise returns the
 * first readable file among $SSL_CERT_FILE and the paths of common distributions. If there is none,
 * returns `built_in` all the same, so that the library's error names a file. Do not free the
 * result. */
const char *rt_system_ca_file(const char *built_in);

#endif
