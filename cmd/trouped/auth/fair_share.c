/* fair_share.c - counts each token's use of connections, streams and buffers against its fair
 * share. */
#include "cmd/trouped/auth/fair_share.h"

#include "cmd/trouped/auth/auth_core.h"

#define EIGHTHS 7u

struct td_principal *td_share_owner(const struct td_caller *caller)
{
	struct td_principal *principal = caller->principal;
	return principal != NULL && !caller->local && principal->auth->options.required
		       ? principal->account
		       : NULL;
}

/* `held` is this token's use of the resource, and `total` that of all tokens, including this
 * one. */
static bool share_allows(uint64_t held, uint64_t total, uint64_t amount, uint64_t capacity)
{
	return held == 0 || (total + amount < capacity &&
				    held + amount <= EIGHTHS * (capacity - total - amount));
}

static uint64_t share_load(const _Atomic uint64_t *counter)
{
	return atomic_load_explicit(counter, memory_order_relaxed);
}

void td_share_add(struct td_principal *owner, enum td_share share, uint64_t amount)
{
	if (owner != NULL) {
		atomic_fetch_add_explicit(
			&owner->auth->shares[share], amount, memory_order_relaxed);
		/* This comes last, because an account that holds nothing may be freed. */
		atomic_fetch_add_explicit(&owner->shares[share], amount, memory_order_release);
	}
}

void td_share_release(struct td_principal *owner, enum td_share share, uint64_t amount)
{
	if (amount > 0) {
		td_share_add(owner, share, 0 - amount);
	}
}

bool td_share_take(
	struct td_principal *owner, enum td_share share, uint64_t amount, uint64_t capacity)
{
	if (owner != NULL && !share_allows(share_load(&owner->shares[share]),
				     share_load(&owner->auth->shares[share]), amount, capacity)) {
		return false;
	}
	td_share_add(owner, share, amount);
	return true;
}

bool td_share_has_descriptor(const struct td_principal *owner, uint64_t ceiling)
{
	uint64_t held = 0, total = 0;
	for (enum td_share share = 0; owner != NULL && share <= TD_SHARE_STREAMS; share++) {
		held += share_load(&owner->shares[share]);
		total += share_load(&owner->auth->shares[share]);
	}
	/* Leave an eighth of the descriptors for the node's own files and sockets. */
	return share_allows(held, total, 1, ceiling - ceiling / 8);
}
