/*
 * addresses.h - the addresses of the nodes that a worker calls: those given by the user, and those
 * that the nodes report.
 *
 * Memory: the struct has no pointers, so processes can share it. An address never changes its
 *         index.
 */
#ifndef CMD_TROUPE_WORK_ADDRESSES_H
#define CMD_TROUPE_WORK_ADDRESSES_H

#include "proto/client/url.h"

#define TR_GIVEN_MAX     16u
#define TR_ADDRESSES_MAX (TR_GIVEN_MAX + 64u)

struct tr_address {
	/* The node that responded at the URL, or is reported to be there; 0 if unknown. */
	uint64_t node;
	char url[PR_URL_MAX]; /* "" if the entry is free */
};

struct tr_addresses {
	uint32_t given; /* the first `given` addresses came from the user, and are never removed */
	uint32_t count; /* all entries from this index on are free */
	bool tls; /* true if a given address uses TLS; all reported addresses then use TLS too */
	/* True if the worker has a token. Reported addresses that would expose it on the network
	 * are then ignored. */
	bool has_token;
	struct tr_address at[TR_ADDRESSES_MAX];
	/* The numbers of the cluster's nodes, including those whose addresses are ignored. */
	uint64_t members[TR_ADDRESSES_MAX];
	uint32_t member_count;
};

/* Initializes the list from comma-separated URLs. Returns RT_E_INVAL, with the reason in info, if a
 * URL is invalid. */
rt_err tr_addresses_init(struct tr_addresses *addresses, const char *urls, struct rt_errinfo *info);
/* Updates the list from the nodes named in a packed Turns message. Returns true if an address was
 * added or removed. */
bool tr_addresses_learn(struct tr_addresses *addresses, struct rt_bytes turns);

#endif
