/* succession.c - records in the registry which process manager has started after which. */
#include "actors/consumer/front.h"
#include "actors/system/progress.h"

static bool succession_has(const Troupe__Consumer__Registration *entry, uint32_t key)
{
	size_t at = 0;
	while (at < entry->n_predecessors && entry->predecessors[at] != key) {
		at++;
	}
	return at < entry->n_predecessors;
}

static void succession_add(Troupe__Consumer__Registration *entry, uint32_t key)
{
	if (!succession_has(entry, key)) {
		entry->predecessors = RT_MUST(
			realloc(entry->predecessors, (entry->n_predecessors + 1) * sizeof(key)));
		entry->predecessors[entry->n_predecessors++] = key;
	}
}

void ac_succession_record(struct ac_consumer *consumer, const char *name)
{
	Troupe__Consumer__Registration *entry = consumer->entry;
	const Troupe__Consumer__Registration *old = ac_claims_find_process(consumer->host, name);
	succession_add(entry, ac_process_key(name));
	for (size_t i = 0; old != NULL && i < old->n_predecessors; i++) {
		succession_add(entry, old->predecessors[i]);
	}
	entry->renames =
		1 + (old != NULL && old->renames > entry->renames ? old->renames : entry->renames);
}

/* Returns `other` if it is a later successor of `entry` than `best` is, and otherwise `best`. */
static const Troupe__Consumer__Registration *succession_prefer(
	const Troupe__Consumer__Registration *entry, const Troupe__Consumer__Registration *best,
	const Troupe__Consumer__Registration *other)
{
	const bool is_later = other->renames > best->renames && other->copy_of[0] == '\0';
	return is_later && succession_has(other, ac_process_key(entry->name)) ? other : best;
}

const Troupe__Consumer__Registration *ac_succession_find(const struct ac_consumer *consumer)
{
	const struct ac_consumers *host = consumer->host;
	const Troupe__Consumer__Registration *entry = consumer->entry, *best = entry;
	const struct ac_consumer *other;
	TAILQ_FOREACH (other, &host->consumers, in_host) {
		best = succession_prefer(entry, best, other->entry);
	}
	for (size_t i = 0; i < host->registry.other_count; i++) {
		best = succession_prefer(entry, best, host->registry.others[i]);
	}
	return best != entry ? best : NULL;
}
