/*
 * certs_core.h - the state that the sources of certs.h share. Private to this directory.
 *
 *   certs.c             life cycle, the renewal thread, the files in DATA/tls/, the node's identity
 *                       key
 *   cluster_ca.c        --tls auto: the cluster's CA, host names and renewal
 *   cert_file_reload.c  --tls-cert: reloads the operator's files
 *   cert_signing_rpc.c  the calls "authority" and "certify", and the status field "tls"
 */
#ifndef CMD_TROUPED_CERTS_CERTS_CORE_H
#define CMD_TROUPED_CERTS_CERTS_CORE_H

#include <uv.h>

#include "cmd/trouped/certs/certs.h"
#include "runtime/base/background.h"
#include "runtime/tls/ca.h"

#define TD_CERTS_AUTHORITY "authority.pem"
#define TD_CERTS_CA        "ca.pem"
#define TD_CERTS_NODE      "node.pem"

#define TD_CERTS_WARN_BEFORE_MS (UINT64_C(21) * 86400000)
#define TD_CERTS_WARNING        1024u /* buffer size for the text of an expiry warning */

enum {
	TD_CERTS_CHAIN,
	TD_CERTS_KEY,
	TD_CERTS_TRUST,
	TD_CERTS_FILES
};

/* Facts about the certificate that the node currently presents. */
struct td_active_cert {
	char *ca; /* the CA certificate as PEM; NULL if the node has no certificate yet */
	char fingerprint[RT_TLS_FINGERPRINT];
	/* When the node's certificate expires, and when to start warning; Unix time. */
	uint64_t until_ms, warn_ms;
	/* The CA in the chain that expires first. until_ms is UINT64_MAX if no CA is known. */
	struct {
		char name[128];
		uint64_t until_ms, warn_ms;
	} issuer;
};

struct td_certs {
	const struct td_config *config;
	const char *feed;
	char *dir;
	struct rt_tls *tls;
	struct rt_identity *identity; /* NULL without the write role */
	char *join_ca;

	uv_mutex_t refresh_lock; /* guards the fields up to `thread`; held during file I/O */
	/* Contents of the operator's certificate, key and CA files at the last check; owned. */
	struct rt_bytes seen[TD_CERTS_FILES];
	bool taken; /* the certificate and key in `seen` are in use */
	bool fit;   /* other nodes would accept the installed certificate */
	struct rt_hostnames names;
	uint64_t renew_ms, warned_ms;
	char reported[RT_ERRINFO_TEXT]; /* the last error that was logged */

	/* Its lock guards the fields below; writing `authority` or `active` needs refresh_lock
	 * too. */
	struct rt_background thread;
	char *authority; /* the CA certificate and its private key, as PEM */
	struct td_active_cert active;
	/* Why the last renewal or reload failed; "" if it did not. */
	char renewal_error[RT_ERRINFO_TEXT];
	struct sh_node *node;
	bool announced;
	struct rt_errinfo last_error; /* why td_certs_ready does not succeed yet */
};

/* ---- certs.c ---- */
/* Reads a whole file and adds a NUL after its contents. Release *out with td_certs_wipe. Returns
 * RT_E_NOTFOUND if the file does not exist. */
rt_err td_certs_read(const char *path, struct rt_bytes *out, struct rt_errinfo *info);
void td_certs_wipe(struct rt_bytes bytes);
/* Read and write the file `name` in DATA/tls/. Loading sets *out to NULL if the file does not
 * exist; free the text with rt_secret_free. */
rt_err td_certs_load(
	const struct td_certs *certs, const char *name, char **out, struct rt_errinfo *info);
rt_err td_certs_save(
	const struct td_certs *certs, const char *name, const char *text, struct rt_errinfo *info);
/* Describes the certificate that `tls` presents. The result is all zero if there is none. */
struct rt_certificate_info td_certs_facts(struct rt_tls *tls);
/* Makes the node present this certificate from now on. Expiry warnings start warn_before_ms before
 * the certificate expires. */
rt_err td_certs_install(struct td_certs *certs, const struct rt_tls_settings *settings,
	uint64_t warn_before_ms, struct rt_errinfo *info);
/* Returns the earliest expiry of the certificate and its CAs, in Unix milliseconds. The caller
 * holds thread.lock. */
uint64_t td_certs_expires_ms(const struct td_certs *certs);
/* Writes a warning to `out` and returns true if the certificate or one of its CAs expires soon or
 * has expired. The caller holds thread.lock. */
bool td_certs_warning(const struct td_certs *certs, char *out, size_t capacity);

/* ---- cluster_ca.c, cert_file_reload.c; the caller holds refresh_lock ---- */
rt_err td_cluster_ca_open(struct td_certs *certs, struct rt_errinfo *info);
rt_err td_cluster_ca_refresh(struct td_certs *certs, struct rt_errinfo *info);
/* Saves and starts to use the CA that a member has sent. If `authority` is NULL, creates a CA
 * unless the node already has one. */
rt_err td_cluster_ca_adopt(struct td_certs *certs, const char *authority, struct rt_errinfo *info);
rt_err td_cert_files_refresh(struct td_certs *certs, struct rt_errinfo *info);

#endif
