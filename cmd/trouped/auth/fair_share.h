/*
 * fair_share.h - divides what all callers use, so that one token cannot take it all.
 *
 * A token may hold seven eighths of what the other tokens leave of a resource. So a lone token gets
 * nearly everything, and something is always left for the next one. Shares are only counted where
 * tokens are required: elsewhere a caller could simply leave its token out.
 *
 * Threads: any. Takers that race may each pass the limit by their own amount.
 */
#ifndef CMD_TROUPED_AUTH_FAIR_SHARE_H
#define CMD_TROUPED_AUTH_FAIR_SHARE_H

#include "cmd/trouped/auth/auth.h"

/* The text of a rejection; its arguments are the token's name and the resource. */
#define TD_SHARE_EXCEEDED \
	"the token %s has its share of this node's %s; the rest is for other tokens"

enum td_share {
	TD_SHARE_RPC_CONNECTIONS,
	TD_SHARE_HTTP_CONNECTIONS,
	TD_SHARE_STREAMS,    /* each of these three is a descriptor too */
	TD_SHARE_WS_CLIENTS, /* these are RPC connections as well */
	TD_SHARE_UPLOADS,
	TD_SHARE_BODY_BYTES,
	TD_SHARE_POLLS,
	TD_SHARE_CALLS,
	TD_SHARE_MESSAGE_BYTES,
	TD_SHARES
};

/* Returns the token that the caller's use is counted for, or NULL. The functions below accept NULL,
 * and then count nothing and allow everything. */
struct td_principal *td_share_owner(const struct td_caller *caller);
/* Counts `amount` more, of a resource that has `capacity` in all. Returns false, and counts nothing,
 * if that would exceed the token's share. A token that holds nothing is never rejected. */
RT_NODISCARD bool td_share_take(
	struct td_principal *owner, enum td_share share, uint64_t amount, uint64_t capacity);
/* Counts `amount` more, whatever the token's share is. */
void td_share_add(struct td_principal *owner, enum td_share share, uint64_t amount);
void td_share_release(struct td_principal *owner, enum td_share share, uint64_t amount);
/* Tells whether the token may have one more connection of any protocol, if clients may use the
 * descriptors below `ceiling`. */
bool td_share_has_descriptor(const struct td_principal *owner, uint64_t ceiling);

#endif
