/* memory_shares.c - divides the memory for leased effects between destinations, and tells leaders
 * which effects to skip. */
#include "cmd/trouped/effects/memory_shares.h"

#include <stdlib.h>
#include <string.h>

#include "actors/call/timer_calls.h"
#include "cmd/trouped/effects/effects.h"
#include "proto/validate.h"
#include "proto/wire.h"
#include "runtime/base/array.h"
#include "runtime/base/container.h"

/* The node stops polling at three quarters of TD_EFFECTS_BYTES. The limits on the memory that
 * destinations share (the pools) are well below that, which leaves memory for the first effects of
 * destinations that hold nothing. */
#define GUARANTEED_BYTES      (32u * 1024u)
#define POOL_BYTES            (TD_EFFECTS_BYTES / 8 * 2)
#define POOL_RESPONSIVE_BYTES (TD_EFFECTS_BYTES / 8 * 5)
#define PROBE_BYTES           (TD_EFFECTS_BYTES / 8)

#define VALID_MS        1000u
#define VALID_MOVING_MS 50u
#define PREFETCH_MS     (VALID_MS + 200u)

/* Upper bounds on the encoded size of a Take, the request with which this node polls a leader for
 * effects. TAKE_* is for its fixed fields, HOLD_* for each lease that it renews, and SKIP_* for
 * each URL for which it wants no effects. A leader rejects a Take that is too large. */
#define TAKE_BYTES  32u
#define TAKE_FIELDS 3u
#define HOLD_BYTES  11u
/* bytes for one URL to skip, without the text of its destination and path */
#define SKIP_BYTES  13u
#define SKIP_FIELDS 5u

static bool shares_is_used_up(const struct td_destination *destination)
{
	if (destination->bytes < GUARANTEED_BYTES) {
		return false;
	}
	uint64_t pool =
		td_destination_is_responsive(destination) ? POOL_RESPONSIVE_BYTES : POOL_BYTES;
	return destination->all->bytes + 4 * destination->bytes >= pool;
}

bool td_shares_probes_wait(const struct td_destinations *all)
{
	return all->probe_bytes >= PROBE_BYTES;
}

/* Returns true if the node should lease no effect for this URL prefix now. While the prefix's
 * circuit breaker is open, the node leases only one effect, as the probe request. It may lease that
 * effect early_ms before the backoff ends. */
static bool shares_path_refuses(
	const struct td_destinations *all, const struct td_path *path, uint64_t early_ms)
{
	return path->stalled ||
	       (td_breaker_is_open(&path->breaker) &&
		       (path->tasks > 0 || td_shares_probes_wait(all) ||
			       uv_now(all->loop) + early_ms < path->breaker.probe_ms));
}

bool td_shares_accept(struct td_destinations *all, const Troupe__Timers__Task *given)
{
	struct td_destination *destination = td_destinations_find(all, given->destination);
	if (destination == NULL) {
		return true;
	}
	const struct td_path *path = td_path_find(
		&all->paths, &destination->root, ac_effect_path(rt_bytes_str(given->effect->url)));
	if (given->left_ms == 0 && td_path_is_open(path)) {
		/* The effect's deadline has passed, so accept it only to have it parked
		 * (dead-lettered) at once. */
		return true;
	}
	while (path != NULL && !shares_path_refuses(all, path, PREFETCH_MS)) {
		path = path->parent;
	}
	return path == NULL && !shares_is_used_up(destination);
}

bool td_shares_is_surplus(const struct td_task *task)
{
	const struct td_path *path = task->path;
	while (path != NULL && !path->stalled &&
		!(td_breaker_is_open(&path->breaker) && (path->tasks > 1 || !task->probe))) {
		path = path->parent;
	}
	return path != NULL;
}

/* Adds this URL prefix to the next poll (the message Take), so that the leader skips its effects.
 * If the poll has no space left, does nothing: the leader then offers those effects, and this node
 * refuses them. */
static void skips_add(struct td_skips *skips, struct td_path *path, uint32_t valid_ms)
{
	struct td_destination *destination =
		RT_CONTAINER(td_path_root_of(path), struct td_destination, root);
	skips->valid_ms = valid_ms < skips->valid_ms ? valid_ms : skips->valid_ms;
	size_t bytes = skips->bytes + SKIP_BYTES + strlen(destination->name) + strlen(path->text);
	if (bytes > PR_PAYLOAD_MAX || skips->fields + SKIP_FIELDS > PR_FIELDS_MAX) {
		return;
	}
	skips->bytes = bytes;
	skips->fields += SKIP_FIELDS;
	RT_ARRAY_GROW(skips->items, skips->cap, skips->count + 1);
	Troupe__Timers__Skip *skip = &skips->items[skips->count++];
	troupe__timers__skip__init(skip);
	skip->destination = destination->name;
	skip->path = (char *)(uintptr_t)path->text; /* protobuf-c only reads what it packs. */
	skip->exact = path->exact;
	skip->breaker_open = td_breaker_is_open(&path->breaker);
}

void td_skips_init(
	struct td_skips *skips, struct td_destinations *all, uint32_t shard, size_t holds)
{
	struct td_destination *destination;
	struct td_path *path;
	*skips = (struct td_skips){.bytes = TAKE_BYTES + holds * HOLD_BYTES,
		.fields = TAKE_FIELDS + holds,
		.valid_ms = UINT32_MAX};
	TAILQ_FOREACH (destination, &all->list, list) {
		if (shares_is_used_up(destination)) {
			/* Reconsider this skip sooner if the destination has recently become busy
			 * or has recently responded, since its share of memory may be freed
			 * soon. */
			bool moving = uv_now(all->loop) - destination->root.progress_ms < VALID_MS;
			skips_add(skips, &destination->root, moving ? VALID_MOVING_MS : VALID_MS);
		}
	}
	/* An open circuit breaker needs one effect as its probe. The shard that supplied the last
	 * effect for the URL path is asked first. If it has another, the other shards need not read
	 * their effects. */
	LIST_FOREACH (path, &all->paths.restricted, restricted) {
		if (shares_path_refuses(all, path, path->shard == shard ? PREFETCH_MS : 0)) {
			skips_add(skips, path, VALID_MS);
		}
	}
	if (skips->count > 0) {
		skips->pointers = RT_MUST(calloc(skips->count, sizeof(Troupe__Timers__Skip *)));
	}
	for (size_t i = 0; i < skips->count; i++) {
		skips->pointers[i] = &skips->items[i];
	}
}

void td_skips_done(struct td_skips *skips)
{
	free(skips->items);
	free(skips->pointers);
}
