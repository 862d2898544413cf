#include "cmd/trouped/alerts/peer_rules.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/trouped/alerts/sustained_rules.h"

#define DOWN_LOOKS     5u
#define EXPECTED_LOOKS 60u /* of a node that was stopped on purpose, or may be starting still */
#define STALE_LOOKS    10u
#define FALLING_LOOKS  6u
#define LAG_RECORDS    10000u
#define OFF_LOOKS      3u
#define OFF_MS         2000
#define TOLD_OF_A_KIND 4u

/* ---- who they are ---- */

static struct td_neighbour *neighbours_find(struct td_neighbours *neighbours, uint64_t node)
{
	for (uint32_t i = 0; i < neighbours->count; i++) {
		if (neighbours->all[i].node == node) {
			return &neighbours->all[i];
		}
	}
	return NULL;
}

static void neighbour_hear(struct td_neighbour *neighbour, const struct sh_bulletin *bulletin)
{
	json_t *said = bulletin->text.size == 0 ? NULL
						: json_loadb((const char *)bulletin->text.data,
							  bulletin->text.size, 0, NULL);
	memcpy(neighbour->name, bulletin->name, sizeof(neighbour->name));
	neighbour->linked = bulletin->linked;
	neighbour->dead = bulletin->dead;
	(void)td_spell_lasts(&neighbour->unheard, said == NULL, STALE_LOOKS);
	if (said != NULL) {
		json_decref(neighbour->said);
		neighbour->said = said;
		neighbour->ahead_ms = bulletin->ahead_ms;
	}
}

/* Its name, unless that could be taken for another node, a number or an option. */
static void neighbours_word(const struct sh_bulletin *all, uint32_t count,
	const struct sh_bulletin *one, char out[TD_NODE_WORD])
{
	struct td_word word;
	td_word_of(one->name, &word);
	bool good = isalpha((unsigned char)word.text[0]) != 0;
	for (uint32_t i = 0; i < count; i++) {
		good = good && (all + i == one || strcmp(all[i].name, one->name) != 0);
	}
	if (good) {
		memcpy(out, one->name, sizeof(one->name));
	} else {
		snprintf(out, TD_NODE_WORD, "%" PRIu64, one->node);
	}
}

static void neighbours_describe(const struct td_neighbours *neighbours, struct td_subject *subject)
{
	subject->nodes = neighbours->count + 1;
	subject->on[0] = subject->cut_off[0] = '\0';
	if (neighbours->count > 0) {
		snprintf(subject->on, sizeof(subject->on), "On %s: ", subject->name);
	}
	for (uint32_t i = 0; i < neighbours->count; i++) {
		size_t at = strlen(subject->cut_off);
		if (!neighbours->all[i].linked) {
			snprintf(subject->cut_off + at, sizeof(subject->cut_off) - at, "%s%s",
				at > 0 ? ", " : "", neighbours->all[i].name);
		}
	}
}

void td_neighbours_hear(struct td_neighbours *neighbours, const struct sh_bulletin *bulletins,
	uint32_t count, struct td_subject *subject)
{
	struct td_neighbours before = *neighbours;
	neighbours->self = subject->node;
	neighbours->count = 0;
	for (const struct sh_bulletin *one = bulletins; one < bulletins + count; one++) {
		if (one->node == subject->node) {
			memcpy(subject->name, one->name, sizeof(one->name));
			neighbours_word(bulletins, count, one, subject->word);
		} else if (neighbours->count < TD_NEIGHBOURS_MAX) {
			struct td_neighbour *now = &neighbours->all[neighbours->count++];
			const struct td_neighbour *known = neighbours_find(&before, one->node);
			*now = known != NULL ? *known : (struct td_neighbour){.node = one->node};
			json_incref(now->said);
			neighbour_hear(now, one);
			neighbours_word(bulletins, count, one, now->word);
		}
	}
	td_neighbours_done(&before);
	neighbours_describe(neighbours, subject);
}

/* NULL: nothing that is still to be believed. */
static const json_t *neighbour_says(const struct td_neighbour *neighbour, const char *what)
{
	bool fresh = neighbour->linked && neighbour->unheard < STALE_LOOKS;
	return fresh ? json_object_get(neighbour->said, what) : NULL;
}

void td_neighbours_done(struct td_neighbours *neighbours)
{
	for (uint32_t i = 0; i < neighbours->count; i++) {
		json_decref(neighbours->all[i].said);
	}
	neighbours->count = 0;
}

/* ---- down ---- */

/* A node that has just started does not know how long another one has been away. */
static bool neighbours_miss(const struct td_neighbours *neighbours, uint64_t node)
{
	for (uint32_t i = 0; i < neighbours->count; i++) {
		const json_t *down = neighbour_says(&neighbours->all[i], "down");
		for (size_t k = 0; k < json_array_size(down); k++) {
			if ((uint64_t)json_integer_value(json_array_get(down, k)) == node) {
				return true;
			}
		}
	}
	return false;
}

static void neighbours_judge_link(const struct td_neighbours *neighbours, struct td_neighbour *one,
	const struct td_subject *subject, struct td_findings *out)
{
	bool expected = one->said == NULL || td_flag_of(one->said, "leaving");
	one->down = td_spell_lasts(
		&one->unlinked, !one->linked, expected ? EXPECTED_LOOKS : DOWN_LOOKS);
	if (!one->down && (one->linked || !(one->dead || neighbours_miss(neighbours, one->node)))) {
		return;
	}
	if (one->dead) {
		td_findings_add(out, TD_NODE_DOWN,
			"The node %s has been away so long that it counts as dead; start it, or if "
			"it "
			"is gone for good, give it up and let a new one join: troupe cluster "
			"remove %s",
			one->name, one->word);
	} else {
		td_findings_add(out, TD_NODE_DOWN,
			"The node %s cannot be reached from %s, so its shards have a replica less; "
			"mend "
			"the network, or on its machine: systemctl start trouped",
			one->name, subject->name);
	}
}

/* ---- behind ---- */

static unsigned long long neighbours_lag(const json_t *workers, uint64_t node)
{
	unsigned long long lag = 0;
	for (size_t i = 0; i < json_array_size(workers); i++) {
		const json_t *followers = json_object_get(json_array_get(workers, i), "followers");
		for (size_t k = 0; k < json_array_size(followers); k++) {
			const json_t *one = json_array_get(followers, k);
			lag += td_count_of(one, "node") == node
				       ? td_count_of(one, "voterLagRecords")
				       : 0;
		}
	}
	return lag;
}

/* One that is far behind but catches up is no trouble. */
void td_neighbours_lagging(
	struct td_neighbours *neighbours, const json_t *workers, struct td_findings *out)
{
	for (uint32_t i = 0; i < neighbours->count; i++) {
		struct td_neighbour *one = &neighbours->all[i];
		unsigned long long lag = neighbours_lag(workers, one->node);
		bool said = one->falling >= FALLING_LOOKS;
		bool falls =
			one->linked && lag >= LAG_RECORDS && lag + (said ? lag / 16 : 0) > one->lag;
		one->lag = lag;
		if (td_spell_lasts(&one->falling, falls, FALLING_LOOKS)) {
			td_findings_add(out, TD_NODE_SLOW,
				"The node %s falls further and further behind, so its replicas are "
				"no help "
				"when another node fails; see to its disk, cores and "
				"network, " TD_DRAIN "%s",
				one->name, one->word);
		}
	}
}

/* ---- clocks ---- */

/* Each of two nodes knows by how much the other's clock is ahead at least. Of what is between the two
 * bounds this is the nearest to 0, so a bulletin that was long under way is no wrong clock. False:
 * not known. */
static bool neighbour_offset(const struct td_neighbour *one, uint64_t self, int64_t *out_ms)
{
	char key[24];
	snprintf(key, sizeof(key), "%" PRIu64, self);
	const json_t *theirs = json_object_get(neighbour_says(one, "ahead"), key);
	int64_t behind_ms = json_integer_value(theirs);
	*out_ms = one->ahead_ms > 0 ? one->ahead_ms : behind_ms > 0 ? -behind_ms : 0;
	return json_is_integer(theirs) && behind_ms < INT64_C(1) << 48;
}

static int neighbours_by_size(const void *one, const void *other)
{
	int64_t a = *(const int64_t *)one, b = *(const int64_t *)other;
	return (a > b) - (a < b);
}

static void neighbours_judge_clock(
	const char *name, uint32_t *looks, int64_t off_ms, bool two, struct td_findings *out)
{
	if (td_spell_lasts(looks, llabs(off_ms) >= OFF_MS, OFF_LOOKS)) {
		td_findings_add(out, TD_CLOCK_OFF,
			"The clock of %s is %lld s %s that of the other node%s, and the times of "
			"events, "
			"tokens and certificates are off with it; on %s: timedatectl set-ntp true",
			name, (llabs(off_ms) + 500) / 1000, off_ms > 0 ? "ahead of" : "behind",
			two ? "" : "s", two ? "both machines" : "its machine");
	}
}

/* The clock in the middle counts as right. */
static void neighbours_judge_clocks(
	struct td_neighbours *neighbours, const struct td_subject *subject, struct td_findings *out)
{
	int64_t sorted[TD_NEIGHBOURS_MAX + 1] = {0}, ms = 0;
	uint32_t count = 1;
	for (uint32_t i = 0; i < neighbours->count; i++) {
		if (neighbour_offset(&neighbours->all[i], neighbours->self, &ms)) {
			sorted[count++] = ms;
		}
	}
	qsort(sorted, count, sizeof(*sorted), neighbours_by_size);
	int64_t right_ms = sorted[(count - 1) / 2];
	neighbours_judge_clock(subject->name, &neighbours->off, -right_ms, count == 2, out);
	for (uint32_t i = 0; i < neighbours->count; i++) {
		struct td_neighbour *one = &neighbours->all[i];
		bool known = neighbour_offset(one, neighbours->self, &ms);
		neighbours_judge_clock(
			one->name, &one->off, known ? ms - right_ms : 0, count == 2, out);
	}
}

void td_neighbours_judge(
	struct td_neighbours *neighbours, const struct td_subject *subject, struct td_findings *out)
{
	for (uint32_t i = 0; i < neighbours->count; i++) {
		td_findings_read(out, neighbour_says(&neighbours->all[i], "troubles"));
		neighbours_judge_link(neighbours, &neighbours->all[i], subject, out);
	}
	neighbours_judge_clocks(neighbours, subject, out);
}

/* ---- what is said of them ---- */

void td_neighbours_bulletin(const struct td_neighbours *neighbours, const struct td_findings *own,
	bool leaving, struct pr_text *out)
{
	const char *comma = "";
	pr_text_printf(out, "{\"leaving\":%s,\"troubles\":", leaving ? "true" : "false");
	td_findings_print(own, false, TOLD_OF_A_KIND, out);
	pr_text_str(out, ",\"down\":[");
	for (uint32_t i = 0; i < neighbours->count; i++) {
		if (neighbours->all[i].down) {
			pr_text_printf(out, "%s%" PRIu64, comma, neighbours->all[i].node);
			comma = ",";
		}
	}
	pr_text_str(out, "],\"ahead\":{");
	comma = "";
	for (uint32_t i = 0; i < neighbours->count; i++) {
		const struct td_neighbour *one = &neighbours->all[i];
		if (neighbour_says(one, "ahead") != NULL) {
			pr_text_printf(
				out, "%s\"%" PRIu64 "\":%" PRId64, comma, one->node, one->ahead_ms);
			comma = ",";
		}
	}
	pr_text_str(out, "}}");
}

void td_neighbours_print(const struct td_neighbours *neighbours, struct pr_text *out)
{
	for (uint32_t i = 0; i < neighbours->count; i++) {
		const struct td_neighbour *one = &neighbours->all[i];
		int64_t ms = 0;
		pr_text_printf(out,
			"%s{\"node\":%" PRIu64 ",\"name\":", i == 0 ? "\"peers\":[" : ",",
			one->node);
		pr_text_json_string(out, rt_bytes_str(one->name));
		pr_text_printf(out, ",\"linked\":%s", one->linked ? "true" : "false");
		if (neighbour_offset(one, neighbours->self, &ms)) {
			pr_text_printf(out, ",\"clockOffsetMs\":%" PRId64, ms);
		}
		pr_text_str(out, i + 1 < neighbours->count ? "}" : "}],");
	}
}
