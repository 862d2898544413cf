/*
 * addresses.h - the nodes that a worker calls: those that it was given, and those that they name.
 *
 * Memory: no pointers, so that processes can share it. An address keeps its index.
 */
#ifndef CMD_TROUPE_WORK_ADDRESSES_H
#define CMD_TROUPE_WORK_ADDRESSES_H

#include "proto/client/url.h"

#define TR_GIVEN_MAX     16u
#define TR_ADDRESSES_MAX (TR_GIVEN_MAX + 64u)

struct tr_address {
	uint64_t node;        /* that answered there, or is said to; 0: not known */
	char url[PR_URL_MAX]; /* "": the place is free */
};

struct tr_addresses {
	uint32_t given; /* The first ones; they stay. */
	uint32_t count; /* All behind them are free. */
	bool tls;       /* A given one has it, so all that are named are called with it. */
	bool has_token; /* No address is followed that would show it to the network. */
	struct tr_address at[TR_ADDRESSES_MAX];
};

/* URLs with commas, as people write them. RT_E_INVAL says what is wrong. */
RT_NODISCARD rt_err tr_addresses_init(
	struct tr_addresses *addresses, const char *urls, struct rt_errinfo *info);
/* Follows the nodes of a packed Turns. True: an address has come or gone. */
bool tr_addresses_learn(struct tr_addresses *addresses, struct rt_bytes turns);

#endif
