/*
 * certs_core.h - what the sources of the keys (certs.h) share. Nobody else includes it.
 *
 *   certs.c        life, the thread, files of DATA/tls/, the identity
 *   cluster_ca.c   --tls auto: names, the authority, renewal
 *   cert_files.c  --tls-cert: the operator's files
 *   cert_rpc.c   what callers are told
 */
#ifndef CMD_TROUPED_CERTS_CERTS_CORE_H
#define CMD_TROUPED_CERTS_CERTS_CORE_H

#include <uv.h>

#include "cmd/trouped/certs/certs.h"
#include "runtime/tls/ca.h"

#define TD_CERTS_AUTHORITY "authority.pem"
#define TD_CERTS_CA        "ca.pem"
#define TD_CERTS_NODE      "node.pem"

#define TD_CERTS_WARN_BEFORE_MS (UINT64_C(21) * 86400000)
#define TD_CERTS_WARNING        1024u /* bytes of the sentence about the end of a certificate */

enum {
	TD_CERTS_CHAIN,
	TD_CERTS_KEY,
	TD_CERTS_TRUST,
	TD_CERTS_FILES
};

/* What is shown now. */
struct td_active_cert {
	char *ca; /* the certificate of the authority; NULL: there is none yet */
	char fingerprint[RT_TLS_FINGERPRINT];
	uint64_t until_ms, warn_ms; /* of the node's own certificate; Unix time */
	/* The authority above it that expires first; until_ms is UINT64_MAX if none is known. */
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
	struct rt_identity *identity; /* NULL: without the write role */
	char *join_ca;
	uv_thread_t thread;
	bool running;

	uv_mutex_t refresh_lock; /* of what follows; held while files are read and written */
	struct rt_bytes seen[TD_CERTS_FILES]; /* the operator's files at the last look; owned */
	bool taken;                           /* these are shown */
	bool fit;                             /* what is shown is good between nodes */
	struct rt_hostnames names;
	uint64_t renew_ms, warned_ms;
	char reported[RT_ERRINFO_TEXT]; /* the last trouble in the log */

	uv_mutex_t lock; /* of what follows; `tending` too, to write the first two */
	char *authority; /* with its key */
	struct td_active_cert active;
	char renewal_error[RT_ERRINFO_TEXT]; /* why what is shown was not replaced; "": no reason */
	struct sh_node *node;
	bool announced, stopping;
	struct rt_errinfo last_error; /* why it is not settled */
	uv_cond_t woken;
};

/* ---- certs.c ---- */
/* Owned, with a NUL behind it: td_certs_wipe. RT_E_NOTFOUND: there is no such file. */
RT_NODISCARD rt_err td_certs_read(const char *path, struct rt_bytes *out, struct rt_errinfo *info);
void td_certs_wipe(struct rt_bytes bytes);
/* Files of DATA/tls/. *out: rt_secret_free; NULL: there is no such file. */
RT_NODISCARD rt_err td_certs_load(
	const struct td_certs *certs, const char *name, char **out, struct rt_errinfo *info);
RT_NODISCARD rt_err td_certs_save(
	const struct td_certs *certs, const char *name, const char *text, struct rt_errinfo *info);
/* Of its own certificate; all zero: it has none. */
struct rt_certificate_info td_certs_facts(struct rt_tls *tls);
/* From now on this is shown, and it is warned of so long before its end. */
RT_NODISCARD rt_err td_certs_install(struct td_certs *certs, const struct rt_tls_settings *settings,
	uint64_t warn_before_ms, struct rt_errinfo *info);
/* The first expiry of the certificate and its authorities. Under the lock. */
uint64_t td_certs_expires_ms(const struct td_certs *certs);
/* False: no expiry is near. Under the lock. */
bool td_certs_warning(const struct td_certs *certs, char *out, size_t capacity);

/* ---- cluster_ca.c, cert_files.c: all with `tending` held ---- */
RT_NODISCARD rt_err td_cluster_ca_open(struct td_certs *certs, struct rt_errinfo *info);
RT_NODISCARD rt_err td_cluster_ca_refresh(struct td_certs *certs, struct rt_errinfo *info);
/* From a member; NULL: it is made here. */
RT_NODISCARD rt_err td_cluster_ca_adopt(
	struct td_certs *certs, const char *authority, struct rt_errinfo *info);
RT_NODISCARD rt_err td_cert_files_refresh(struct td_certs *certs, struct rt_errinfo *info);

#endif
