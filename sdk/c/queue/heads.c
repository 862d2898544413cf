/* heads.c - the table of recently active entities, and the schedule of their announcements. */
#include "sdk/c/queue/heads.h"

#include <stdlib.h>

#include "proto/wire.h"
#include "runtime/base/assert.h"

struct pr_headed {
	struct pr_headed *chain;
	TAILQ_ENTRY(pr_headed) link;
	struct pr_headed_list *list;
	uint64_t hash, seq, due_ms;
	uint8_t type_size, id_size;
	char name[]; /* the type, followed by the id */
};

void pr_heads_init(struct pr_heads *h, uint32_t entities_max, uint32_t interval_ms)
{
	uint64_t slots = 64;
	while (slots < entities_max) {
		slots *= 2;
	}
	*h = (struct pr_heads){
		.slot_mask = slots - 1, .entities_max = entities_max, .interval_ms = interval_ms};
	for (uint32_t i = 0; i < PR_HEADS_STAGES; i++) {
		TAILQ_INIT(&h->stages[i].all);
	}
	TAILQ_INIT(&h->again.all);
	TAILQ_INIT(&h->quiet.all);
	h->slots = RT_MUST(calloc(slots, sizeof(struct pr_headed *)));
}

void pr_heads_done(struct pr_heads *h)
{
	for (uint64_t i = 0; h->slots != NULL && i <= h->slot_mask; i++) {
		while (h->slots[i] != NULL) {
			struct pr_headed *e = h->slots[i];
			h->slots[i] = e->chain;
			free(e);
		}
	}
	free(h->slots);
	*h = (struct pr_heads){.slots = NULL};
}

uint32_t pr_heads_space(const struct pr_heads *h)
{
	return h->entities_max - h->count + h->quiet.count;
}

static void heads_list_remove(struct pr_headed *e)
{
	TAILQ_REMOVE(&e->list->all, e, link);
	e->list->count--;
	e->list = NULL;
}

static void list_push(struct pr_headed_list *list, struct pr_headed *e)
{
	TAILQ_INSERT_TAIL(&list->all, e, link);
	list->count++;
	e->list = list;
}

/* Schedules the entity's next head announcement by appending the entity to the list of `stage`, the
 * number of announcements made so far. All entities in one list have the same delay, so the list
 * stays sorted by due time. */
static void heads_enter(struct pr_heads *h, struct pr_headed *e, uint32_t stage, uint64_t now_ms)
{
	if (e->list != NULL) {
		heads_list_remove(e);
	}
	e->due_ms = now_ms + (h->interval_ms << (stage < PR_HEADS_STAGES ? stage : 0));
	list_push(stage < PR_HEADS_STAGES ? &h->stages[stage] : &h->quiet, e);
}

static bool is_named(const struct pr_headed *e, struct rt_bytes type, struct rt_bytes id)
{
	return e->type_size == type.size && e->id_size == id.size &&
	       memcmp(e->name, type.data, type.size) == 0 &&
	       memcmp(e->name + type.size, id.data, id.size) == 0;
}

static void heads_forget(struct pr_heads *h, struct pr_headed *e)
{
	struct pr_headed **link = &h->slots[e->hash & h->slot_mask];
	while (*link != e) {
		link = &(*link)->chain;
	}
	*link = e->chain;
	heads_list_remove(e);
	h->count--;
	free(e);
}

static struct pr_headed *heads_add(struct pr_heads *h, struct rt_bytes type, struct rt_bytes id)
{
	if (h->count >= h->entities_max && h->quiet.count > 0) {
		heads_forget(h, TAILQ_FIRST(&h->quiet.all));
	}
	if (h->count >= h->entities_max || type.size > PR_TYPE_MAX || id.size > PR_ID_MAX) {
		return NULL;
	}
	struct pr_headed *e = RT_MUST(calloc(1, sizeof(*e) + type.size + id.size));
	e->type_size = (uint8_t)type.size;
	e->id_size = (uint8_t)id.size;
	memcpy(e->name, type.data, type.size);
	memcpy(e->name + type.size, id.data, id.size);
	e->hash = pr_entity_hash(type, id);
	e->chain = h->slots[e->hash & h->slot_mask];
	h->slots[e->hash & h->slot_mask] = e;
	h->count++;
	return e;
}

bool pr_heads_note(
	struct pr_heads *h, struct rt_bytes type, struct rt_bytes id, uint64_t seq, uint64_t now_ms)
{
	uint64_t hash = pr_entity_hash(type, id);
	struct pr_headed *e = h->slots[hash & h->slot_mask];
	while (e != NULL && !(e->hash == hash && is_named(e, type, id))) {
		e = e->chain;
	}
	if (e == NULL && (e = heads_add(h, type, id)) == NULL) {
		return false;
	}
	e->seq = seq > e->seq ? seq : e->seq;
	heads_enter(h, e, 0, now_ms);
	return true;
}

static void move_all(struct pr_headed_list *from, struct pr_headed_list *to)
{
	struct pr_headed *e;
	while ((e = TAILQ_FIRST(&from->all)) != NULL) {
		heads_list_remove(e);
		list_push(to, e);
	}
}

void pr_heads_again(struct pr_heads *h)
{
	for (uint32_t i = 0; i < PR_HEADS_STAGES; i++) {
		move_all(&h->stages[i], &h->again);
	}
	move_all(&h->quiet, &h->again);
}

/* Returns an entity whose latest sequence number is due to be announced, or NULL. Sets *next to the
 * stage that the entity then enters: the number of announcements made since its schedule of repeats
 * began. */
static struct pr_headed *next_due(struct pr_heads *h, uint64_t now_ms, uint32_t *next)
{
	*next = 0;
	if (h->again.count > 0) {
		return TAILQ_FIRST(&h->again.all);
	}
	for (*next = 1; *next <= PR_HEADS_STAGES; ++*next) {
		struct pr_headed *e = TAILQ_FIRST(&h->stages[*next - 1].all);
		if (e != NULL && e->due_ms <= now_ms) {
			return e;
		}
	}
	return NULL;
}

bool pr_heads_due(struct pr_heads *h, uint64_t now_ms, struct pr_head *out)
{
	uint32_t next;
	struct pr_headed *e = next_due(h, now_ms, &next);
	if (e == NULL) {
		return false;
	}
	heads_enter(h, e, next, now_ms);
	out->type = rt_bytes_of(e->name, e->type_size);
	out->id = rt_bytes_of(e->name + e->type_size, e->id_size);
	out->seq = e->seq;
	return true;
}

uint64_t pr_heads_due_ms(const struct pr_heads *h)
{
	uint64_t due = h->again.count > 0 ? 0 : UINT64_MAX;
	for (uint32_t i = 0; i < PR_HEADS_STAGES; i++) {
		const struct pr_headed *e = TAILQ_FIRST(&h->stages[i].all);
		due = e != NULL && e->due_ms < due ? e->due_ms : due;
	}
	return due;
}
