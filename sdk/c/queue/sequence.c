/*
 * sequence.c - tracks each entity's sequence number, buffers events that arrive before their
 * predecessors, and queues the missing ranges for fetching.
 */
#include "sdk/c/queue/sequence.h"

#include <stdlib.h>

#include "runtime/base/assert.h"
#include "sdk/c/queue/delivery.h"

#define EVICT_TRIES 32u /* maximum entities that one eviction examines to find an idle one */

bool pr_sequence_init(struct pr_sequence *s, uint32_t entities_max, size_t stash_bytes_max)
{
	uint64_t slots = 64;
	while (slots < entities_max) {
		slots *= 2;
	}
	*s = (struct pr_sequence){.slot_mask = slots - 1,
		.entities_max = entities_max,
		.stash_bytes_max = stash_bytes_max};
	TAILQ_INIT(&s->ages);
	TAILQ_INIT(&s->wants);
	s->slots = calloc(slots, sizeof(*s->slots));
	return s->slots != NULL;
}

static struct pr_stashed *stash_pop(struct pr_sequence *s, struct pr_entity *e)
{
	struct pr_stashed *item = e->stash;
	e->stash = item->next;
	e->stash_last = e->stash == NULL ? NULL : e->stash_last;
	e->stashed--;
	s->stash_bytes -= sizeof(*item) + item->size;
	return item;
}

static void drop_stash(struct pr_sequence *s, struct pr_entity *e)
{
	while (e->stash != NULL) {
		free(stash_pop(s, e));
	}
}

void pr_sequence_done(struct pr_sequence *s)
{
	struct pr_entity *e;
	while ((e = TAILQ_FIRST(&s->ages)) != NULL) {
		TAILQ_REMOVE(&s->ages, e, age);
		drop_stash(s, e);
		free(e);
	}
	free(s->slots);
	*s = (struct pr_sequence){.slots = NULL};
}

/* ---- the LRU list and the fetch queue ------------------------------------------------------ */

static void sequence_touch(struct pr_sequence *s, struct pr_entity *e, uint64_t now_ms)
{
	e->touched_ms = now_ms;
	if (TAILQ_NEXT(e, age) != NULL) {
		TAILQ_REMOVE(&s->ages, e, age);
		TAILQ_INSERT_TAIL(&s->ages, e, age);
	}
}

static void want_push(struct pr_sequence *s, struct pr_entity *e)
{
	TAILQ_INSERT_TAIL(&s->wants, e, want);
	s->wanted++;
	e->fetching = PR_FETCH_WANTED;
}

static void want_remove(struct pr_sequence *s, struct pr_entity *e)
{
	TAILQ_REMOVE(&s->wants, e, want);
	s->wanted--;
	e->fetching = PR_FETCH_NONE;
}

/* Adds the entity to the fetch queue if it has missing events, or removes it if it has none. Call
 * it whenever a gap in the entity's sequence numbers may open or close. */
static void sequence_update_wanted(struct pr_sequence *s, struct pr_entity *e)
{
	RT_ASSERT(e->head >= e->current);
	bool missing = e->head > e->current;
	if (missing && e->fetching == PR_FETCH_NONE) {
		want_push(s, e);
	} else if (!missing && e->fetching == PR_FETCH_WANTED) {
		want_remove(s, e); /* the missing events arrived without a fetch */
	}
	e->empty_fetches = missing ? e->empty_fetches : 0;
}

/* ---- the table ----------------------------------------------------------------------------- */

static bool sequence_is_text(const char *text, struct rt_bytes bytes)
{
	return strncmp(text, (const char *)bytes.data, bytes.size) == 0 && text[bytes.size] == '\0';
}

struct pr_entity *pr_sequence_find(struct pr_sequence *s, struct rt_bytes type, struct rt_bytes id)
{
	uint64_t hash = pr_entity_hash(type, id);
	struct pr_entity *e = s->slots[hash & s->slot_mask];
	while (e != NULL && !(e->hash == hash && sequence_is_text(e->type, type) &&
				    sequence_is_text(e->id, id))) {
		e = e->chain;
	}
	return e;
}

static bool sequence_is_idle(const struct pr_entity *e)
{
	return e->fetching == PR_FETCH_NONE && e->stash == NULL && e->head == e->current;
}

static void sequence_drop(struct pr_sequence *s, struct pr_entity *e)
{
	struct pr_entity **link = &s->slots[e->hash & s->slot_mask];
	while (*link != e) {
		link = &(*link)->chain;
	}
	*link = e->chain;
	TAILQ_REMOVE(&s->ages, e, age);
	RT_ASSERT(TAILQ_FIRST(&s->ages) != e);
	s->entities--;
	s->counts.evicted++;
	free(e);
}

static bool sequence_evict(struct pr_sequence *s)
{
	for (uint32_t i = 0; s->entities >= s->entities_max && i < EVICT_TRIES; i++) {
		struct pr_entity *e = TAILQ_FIRST(&s->ages);
		if (sequence_is_idle(e)) {
			sequence_drop(s, e);
		} else {
			sequence_touch(s, e, e->touched_ms);
		}
	}
	return s->entities < s->entities_max;
}

void pr_sequence_expire(struct pr_sequence *s, uint64_t before_ms)
{
	struct pr_entity *oldest;
	while ((oldest = TAILQ_FIRST(&s->ages)) != NULL && oldest->touched_ms < before_ms &&
		sequence_is_idle(oldest)) {
		sequence_drop(s, oldest);
	}
}

struct pr_entity *pr_sequence_add(
	struct pr_sequence *s, struct rt_bytes type, struct rt_bytes id, uint64_t current)
{
	struct pr_entity *e = NULL;
	if (!sequence_evict(s) || (e = calloc(1, sizeof(*e) + type.size + id.size + 2)) == NULL) {
		return NULL;
	}
	memcpy(e->type, type.data, type.size);
	memcpy(e->type + type.size + 1, id.data, id.size);
	e->id = e->type + type.size + 1;
	e->hash = pr_entity_hash(type, id);
	e->current = e->head = current;
	e->chain = s->slots[e->hash & s->slot_mask];
	s->slots[e->hash & s->slot_mask] = e;
	TAILQ_INSERT_TAIL(&s->ages, e, age);
	s->entities++;
	return e;
}

/* ---- sequence numbers ---------------------------------------------------------------------- */

static void raise_head(struct pr_entity *e, uint64_t seq)
{
	e->head = seq > e->head ? seq : e->head;
}

/* Returns where `seq` belongs in the entity's list of early events, or NULL if the list has it. */
static struct pr_stashed **stash_place(struct pr_entity *e, uint64_t seq)
{
	if (e->stash_last != NULL && e->stash_last->seq < seq) {
		return &e->stash_last->next;
	}
	struct pr_stashed **link = &e->stash;
	while (*link != NULL && (*link)->seq < seq) {
		link = &(*link)->next;
	}
	return *link != NULL && (*link)->seq == seq ? NULL : link;
}

static void sequence_stash(
	struct pr_sequence *s, struct pr_entity *e, uint64_t seq, struct rt_bytes body)
{
	struct pr_stashed **link = stash_place(e, seq);
	if (link == NULL) {
		s->counts.duplicates++;
		return;
	}
	size_t size = sizeof(struct pr_stashed) + body.size;
	struct pr_stashed *item = NULL;
	if (e->stashed < PR_STASH_EVENTS && size <= s->stash_bytes_max - s->stash_bytes) {
		item = malloc(size);
	}
	if (item == NULL) {
		/* The event is dropped. e->head, the entity's highest known sequence number,
		 * includes it, so it is fetched later. */
		s->counts.overflows++;
		return;
	}
	*item = (struct pr_stashed){.next = *link, .seq = seq, .size = body.size};
	memcpy(item->body, body.data, body.size);
	*link = item;
	e->stash_last = item->next == NULL ? item : e->stash_last;
	e->stashed++;
	s->stash_bytes += size;
	if (s->stash_bytes > s->counts.stash_peak) {
		s->counts.stash_peak = s->stash_bytes;
	}
}

enum pr_verdict pr_sequence_event(struct pr_sequence *s, struct pr_entity *e, uint64_t seq,
	struct rt_bytes body, uint64_t now_ms)
{
	sequence_touch(s, e, now_ms);
	if (seq <= e->current) {
		s->counts.duplicates++;
		return PR_DUPLICATE;
	}
	bool complete = e->head == e->current;
	raise_head(e, seq);
	if (seq == e->current + 1) {
		e->current = seq;
		if (e->stash == NULL) {
			sequence_update_wanted(s, e);
		}
		return PR_NEXT;
	}
	s->counts.gaps += complete;
	sequence_stash(s, e, seq, body);
	sequence_update_wanted(s, e);
	return PR_GAP;
}

void pr_sequence_head(struct pr_sequence *s, struct pr_entity *e, uint64_t seq, uint64_t now_ms)
{
	if (seq <= e->head) {
		return;
	}
	sequence_touch(s, e, now_ms);
	s->counts.tails += e->head == e->current;
	raise_head(e, seq);
	sequence_update_wanted(s, e);
}

struct pr_stashed *pr_sequence_unstash(struct pr_sequence *s, struct pr_entity *e)
{
	while (e->stash != NULL && e->stash->seq <= e->current) {
		/* a second copy of this event has been delivered meanwhile */
		free(stash_pop(s, e));
		s->counts.duplicates++;
	}
	struct pr_stashed *item = NULL;
	if (e->stash != NULL && e->stash->seq == e->current + 1) {
		item = stash_pop(s, e);
		e->current = item->seq;
	}
	sequence_update_wanted(s, e);
	return item;
}

void pr_sequence_set(struct pr_sequence *s, struct pr_entity *e, uint64_t current)
{
	e->current = current;
	raise_head(e, current);
	sequence_update_wanted(s, e);
}

/* ---- fetching ------------------------------------------------------------------------------ */

struct pr_entity *pr_sequence_fetch(struct pr_sequence *s, uint64_t *from, uint32_t *limit)
{
	struct pr_entity *e = TAILQ_FIRST(&s->wants);
	if (e == NULL) {
		return NULL;
	}
	want_remove(s, e);
	e->fetching = PR_FETCH_IN_FLIGHT;
	s->in_flight++;
	uint64_t to = e->stash != NULL ? e->stash->seq - 1 : e->head;
	uint64_t count = to > e->current ? to - e->current : 1;
	*from = e->current + 1;
	*limit = count < PR_FETCH_EVENTS ? (uint32_t)count : PR_FETCH_EVENTS;
	return e;
}

void pr_sequence_fetched(
	struct pr_sequence *s, struct pr_entity *e, bool answered, uint32_t brought)
{
	RT_ASSERT(e->fetching == PR_FETCH_IN_FLIGHT);
	s->in_flight--;
	e->fetching = PR_FETCH_NONE;
	e->empty_fetches = brought > 0 ? 0 : e->empty_fetches + answered;
	if (e->empty_fetches >= PR_FETCH_GIVE_UP && e->head > e->current) {
		/* A sender announced events that the node does not have. */
		s->counts.given_up++;
		drop_stash(s, e);
		e->head = e->current;
	}
	sequence_update_wanted(s, e);
}
