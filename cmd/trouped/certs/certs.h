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

struct td_keys; /* NULL is those of a node without TLS */

/* The config and feed, the URLs of members with commas, are borrowed until free. There may be no
 * certificate yet afterwards. */
RT_NODISCARD rt_err td_keys_open(const struct td_config *config, const char *feed,
	struct td_keys **out, struct rt_errinfo *info);
struct rt_tls *td_keys_tls(const struct td_keys *keys);
struct sh_node_keys td_keys_of_node(struct td_keys *keys);
/* Answers CLUSTER "authority" and "certify", and says "tls" in STATUS. */
struct sh_node_desk td_keys_desk(struct td_keys *keys);
/* The same for a node of the view role alone: `take` answers all that is not about the keys, and
 * STATUS from inside. */
void td_keys_take(struct td_keys *keys, struct ac_call *call,
	void (*take)(void *arg, struct ac_call *call), void *arg);
/* The node has started; it is used until stop. */
void td_keys_use(struct td_keys *keys, struct sh_node *node);
/* RT_OK: it has a certificate, and the cluster knows what it has to. RT_E_AGAIN: not yet.
 * RT_E_VERSION: not before other nodes are upgraded. RT_E_INVAL: refused, and why. */
RT_NODISCARD rt_err td_keys_settled(struct td_keys *keys, struct rt_errinfo *info);
/* Of the authority; false: there is no certificate yet. */
bool td_keys_fingerprint(struct td_keys *keys, char out[RT_TLS_FINGERPRINT]);

void td_keys_stop(struct td_keys *keys);
/* After stop: the node has left its cluster, and deletes the authority's key. */
void td_keys_leave(struct td_keys *keys);
void td_keys_free(struct td_keys *keys);

#endif
