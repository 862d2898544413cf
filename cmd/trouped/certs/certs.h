/*
 * certs.h - the certificate of a node and what belongs to it, kept up to date while it runs.
 *
 * It comes from files of the operator, from the cluster's authority, whose key every member holds,
 * or, for a node of the view role alone, from a member. docs/tls.md names the files of DATA/tls/.
 *
 * Threads:  open, use, stop, leave and free from one; the rest from any. It has one of its own.
 * Blocking: open reads and writes files; stop waits for a question to the cluster.
 */
#ifndef CMD_TROUPED_CERTS_CERTS_H
#define CMD_TROUPED_CERTS_CERTS_H

#include "cmd/trouped/config.h"
#include "sharding/node/node.h"

struct td_certs; /* NULL is those of a node without TLS */

/* The config and feed, the URLs of members with commas, are borrowed until free. There may be no
 * certificate yet afterwards. */
RT_NODISCARD rt_err td_certs_open(const struct td_config *config, const char *feed,
	struct td_certs **out, struct rt_errinfo *info);
struct rt_tls *td_certs_tls(const struct td_certs *certs);
struct sh_node_keys td_certs_for_node(struct td_certs *certs);
/* Answers CLUSTER "authority" and "certify", and says "tls" in STATUS. */
struct sh_node_hooks td_certs_hooks(struct td_certs *certs);
/* The same for a node of the view role alone: `take` answers all that is not about the keys, and
 * STATUS from inside. */
void td_certs_dispatch(struct td_certs *certs, struct ac_call *call,
	void (*take)(void *arg, struct ac_call *call), void *arg);
/* The node has started; it is used until stop. */
void td_certs_attach(struct td_certs *certs, struct sh_node *node);
/* RT_OK: it has a certificate, and the cluster knows what it has to. RT_E_AGAIN: not yet.
 * RT_E_VERSION: not before other nodes are upgraded. RT_E_INVAL: refused, and why. */
RT_NODISCARD rt_err td_certs_ready(struct td_certs *certs, struct rt_errinfo *info);
/* Of the authority; false: there is no certificate yet. */
bool td_certs_fingerprint(struct td_certs *certs, char out[RT_TLS_FINGERPRINT]);

void td_certs_stop(struct td_certs *certs);
/* After stop: the node has left its cluster, and deletes the authority's key. */
void td_certs_leave(struct td_certs *certs);
void td_certs_free(struct td_certs *certs);

#endif
