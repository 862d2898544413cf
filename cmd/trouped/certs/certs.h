/*
 * certs.h - the node's TLS certificate and key, which are renewed or reloaded while the node runs.
 *
 * The certificate has one of three sources: the operator's files (--tls-cert); the cluster's own
 * CA, whose key every member holds (--tls auto); or, on a node without the write role, a member
 * that signs it. docs/tls.md lists the files in DATA/tls/.
 *
 * Threads:  call open, attach, stop, leave and free from one thread, and the rest from any. Renewal
 *           runs on a thread of its own.
 * Blocking: open reads and writes files; stop waits for a call to the cluster that is in flight.
 */
#ifndef CMD_TROUPED_CERTS_CERTS_H
#define CMD_TROUPED_CERTS_CERTS_H

#include "cmd/trouped/config/config.h"
#include "sharding/node/node.h"

struct td_certs; /* a NULL pointer stands for a node without TLS */

/* Loads or creates the certificate and starts the renewal thread. Sets *out to NULL if TLS is off.
 * `feed` holds the comma-separated URLs of members; it and `config` are borrowed until
 * td_certs_free. A joining node may still have no certificate when this returns. */
rt_err td_certs_open(const struct td_config *config, const char *feed, struct td_certs **out,
	struct rt_errinfo *info);
struct rt_tls *td_certs_tls(const struct td_certs *certs);
struct sh_node_keys td_certs_for_node(struct td_certs *certs);
/* Sets the response of the CLUSTER calls "authority" and "certify", without completing the call.
 * Returns false if the call has another name. */
bool td_certs_answer(struct td_certs *certs, struct ac_call *call);
/* Appends the status field "tls" and a comma to `fields`, and the certificate's alerts, as JSON
 * strings separated by commas, to `attention`. */
void td_certs_status(struct td_certs *certs, struct pr_buffer *fields, struct pr_buffer *attention);
/* Gives the module the started node, through which it announces the certificate's CA to the
 * cluster. The module uses the node until td_certs_stop. */
void td_certs_attach(struct td_certs *certs, struct sh_node *node);
/* Returns RT_OK if the node has a certificate and, if it has the write role, has announced that
 * certificate's CA to the cluster. Returns RT_E_AGAIN if that is still in progress, RT_E_VERSION if
 * other nodes must be upgraded first, and RT_E_INVAL, with the reason in `info`, if the cluster
 * refused. */
rt_err td_certs_ready(struct td_certs *certs, struct rt_errinfo *info);
/* Copies the fingerprint of the CA certificate to `out`. Returns false if the node has no
 * certificate yet. */
bool td_certs_fingerprint(struct td_certs *certs, char out[RT_TLS_FINGERPRINT]);

void td_certs_stop(struct td_certs *certs);
/* Deletes the CA's private key from the disk. Call it after td_certs_stop, when the node has left
 * its cluster. */
void td_certs_leave(struct td_certs *certs);
void td_certs_free(struct td_certs *certs);

#endif
