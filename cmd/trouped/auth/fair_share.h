/*
 * fair_share.h - divides the resources that all callers share, so that one token cannot take them
 * all.
 *
 * A token may hold seven eighths of what the other tokens leave of a resource. So a lone token gets
 * nearly everything, and something is always left for the next token. Shares are counted only if
 * tokens are required, because otherwise a caller could simply omit its token.
 *
 * Threads:  any. Concurrent takers may each exceed the limit by their own amount.
 */
#ifndef CMD_TROUPED_AUTH_FAIR_SHARE_H
#define CMD_TROUPED_AUTH_FAIR_SHARE_H

#include "cmd/trouped/auth/auth.h"

/* The printf format for rejecting a token that exceeds its share. The arguments are the token's
 * name and the resource's name. */
#define TD_SHARE_EXCEEDED \
	"the token %s has its share of this node's %s; the rest is for other tokens"

enum td_share {
	TD_SHARE_RPC_CONNECTIONS,
	TD_SHARE_HTTP_CONNECTIONS,
	TD_SHARE_STREAMS,    /* This resource and the two above also count as file descriptors. */
	TD_SHARE_WS_CLIENTS, /* WebSocket clients, which also count as RPC connections */
	TD_SHARE_UPLOADS,
	TD_SHARE_BODY_BYTES,
	TD_SHARE_POLLS,
	TD_SHARE_CALLS,
	TD_SHARE_MESSAGE_BYTES,
	TD_SHARES
};

/* Returns the principal to which the caller's resource use is charged, or NULL if it is not
 * counted. The functions below accept a NULL owner, and then count nothing and allow everything. */
struct td_principal *td_share_owner(const struct td_caller *caller);
/* Charges `amount` of a resource, whose total size is `capacity`, to the owner. Returns false, and
 * charges nothing, if that would exceed the token's share. A token that holds none of the resource
 * is never rejected. */
[[nodiscard]] bool td_share_take(
	struct td_principal *owner, enum td_share share, uint64_t amount, uint64_t capacity);
/* Charges `amount` of a resource to the owner, even if that exceeds the token's share. */
void td_share_add(struct td_principal *owner, enum td_share share, uint64_t amount);
void td_share_release(struct td_principal *owner, enum td_share share, uint64_t amount);
/* Returns true if the token may open one more connection of any protocol, given that clients may
 * use only the file descriptors below `ceiling`. */
bool td_share_has_descriptor(const struct td_principal *owner, uint64_t ceiling);

#endif
