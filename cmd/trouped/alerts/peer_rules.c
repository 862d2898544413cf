/* peer_rules.c - tracks the other nodes' health gossip, and raises alerts for nodes that are down,
 * lag behind or have a wrong clock. */
#include "cmd/trouped/alerts/peer_rules.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/text.h"
#include "cmd/trouped/alerts/sustained_rules.h"
#include "proto/status_fields.h"
#include "runtime/base/shell.h"

#define DOWN_CHECKS     5u
/* How many checks, one a second, a node may be unreachable or silent before an alert, if it was
 * stopped on purpose or may still be starting. Other nodes get DOWN_CHECKS and STALE_CHECKS. */
#define EXPECTED_CHECKS 60u
#define RELAYED_CHECKS  2u
#define STALE_CHECKS    10u
#define FALLING_CHECKS  6u
#define LAG_RECORDS     10000u
#define OFF_CHECKS      3u
#define OFF_MS          2000
#define SLOW_CHECKS     3u
#define SLOWER_TIMES    4u
#define SLOWER_MS       100u
#define TOLD_OF_A_KIND  4u
#define CALM_CHECKS     3u
/* Gossip must stay fresh even if its sender pauses for as long as a dead node goes unreported. */
#define GOSSIP_ROUNDS   (STALE_CHECKS / 2)

/* ---- membership ---- */

static struct td_peer_health *peer_rules_find(struct td_peer_rules *peers, uint64_t node)
{
	for (uint32_t i = 0; i < peers->count; i++) {
		if (peers->all[i].node == node) {
			return &peers->all[i];
		}
	}
	return NULL;
}

static void peer_health_hear(struct td_peer_health *peer, const struct sh_health *bulletin)
{
	json_t *gossip = json_loadb(rt_bytes_chars(bulletin->text), bulletin->text.size, 0, NULL);
	memcpy(peer->name, bulletin->name, sizeof(peer->name));
	peer->linked = bulletin->linked;
	peer->via = bulletin->via;
	peer->dead = bulletin->dead;
	(void)td_sustained_for(&peer->unheard, gossip == NULL, STALE_CHECKS);
	if (gossip != NULL) {
		json_decref(peer->gossip);
		peer->gossip = gossip;
		peer->ahead_ms = bulletin->ahead_ms;
	}
}

/* Writes the node's name, or its number if the name is ambiguous or does not start with a
 * letter. */
static void peer_rules_word(const struct sh_health *all, uint32_t count,
	const struct sh_health *one, char out[TD_NODE_ARG_BYTES])
{
	struct rt_shell_word word;
	rt_shell_quote(one->name, &word);
	bool good = isalpha((unsigned char)word.text[0]) != 0;
	for (uint32_t i = 0; i < count; i++) {
		good = good && (all + i == one || strcmp(all[i].name, one->name) != 0);
	}
	if (good) {
		memcpy(out, one->name, sizeof(one->name));
	} else {
		snprintf(out, TD_NODE_ARG_BYTES, "%" PRIu64, one->node);
	}
}

static void peer_rules_describe(const struct td_peer_rules *peers, struct td_alert_subject *subject)
{
	subject->nodes = peers->count + 1;
	subject->on[0] = subject->cut_off[0] = '\0';
	if (peers->count > 0) {
		snprintf(subject->on, sizeof(subject->on), "On %s: ", subject->name);
	}
	for (uint32_t i = 0; i < peers->count; i++) {
		size_t at = strlen(subject->cut_off);
		if (!peers->all[i].linked) {
			snprintf(subject->cut_off + at, sizeof(subject->cut_off) - at, "%s%s",
				at > 0 ? ", " : "", peers->all[i].name);
		}
	}
}

void td_peer_rules_update(struct td_peer_rules *peers, const struct sh_health *bulletins,
	uint32_t count, struct td_alert_subject *subject)
{
	struct td_peer_rules before = *peers;
	peers->self = subject->node;
	peers->count = 0;
	for (const struct sh_health *one = bulletins; one < bulletins + count; one++) {
		if (one->node == subject->node) {
			memcpy(subject->name, one->name, sizeof(one->name));
			peer_rules_word(bulletins, count, one, subject->word);
		} else if (peers->count < TD_PEER_RULES_MAX) {
			struct td_peer_health *now = &peers->all[peers->count++];
			const struct td_peer_health *known = peer_rules_find(&before, one->node);
			*now = known != NULL ? *known : (struct td_peer_health){.node = one->node};
			json_incref(now->gossip);
			peer_health_hear(now, one);
			peer_rules_word(bulletins, count, one, now->word);
		}
	}
	td_peer_rules_done(&before);
	peer_rules_describe(peers, subject);
}

/* Returns a field of the peer's last gossip, or NULL if that gossip is stale. */
static const json_t *peer_health_says(const struct td_peer_health *peer, const char *what)
{
	bool fresh = peer->linked && peer->unheard < STALE_CHECKS;
	return fresh ? json_object_get(peer->gossip, what) : NULL;
}

void td_peer_rules_done(struct td_peer_rules *peers)
{
	for (uint32_t i = 0; i < peers->count; i++) {
		json_decref(peers->all[i].gossip);
	}
	peers->count = 0;
}

/* ---- down ---- */

/* Returns true if a peer reports `node` as down. If this node has just started, it cannot tell by
 * itself how long `node` has been unreachable. */
static bool peer_rules_miss(const struct td_peer_rules *peers, uint64_t node)
{
	for (uint32_t i = 0; i < peers->count; i++) {
		const json_t *down = peer_health_says(&peers->all[i], "down");
		for (size_t k = 0; k < json_array_size(down); k++) {
			if ((uint64_t)json_integer_value(json_array_get(down, k)) == node) {
				return true;
			}
		}
	}
	return false;
}

static void peer_rules_check_link(const struct td_peer_rules *peers, struct td_peer_health *one,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	bool expected = one->gossip == NULL || cmd_flag_of(one->gossip, "leaving");
	one->down = td_sustained_for(
		&one->unlinked, !one->linked, expected ? EXPECTED_CHECKS : DOWN_CHECKS);
	/* A node that waits for a repair before it can start is connected, but sends no health
	 * gossip. Nodes of old Troupe versions never send any, so alert only if the node has sent
	 * gossip before, or counts as dead. */
	if (td_sustained_for(&one->mute, one->linked && one->unheard > 0,
		    expected ? EXPECTED_CHECKS : STALE_CHECKS) &&
		(one->gossip != NULL || one->dead)) {
		td_alert_list_add(out, TD_NODE_DOWN,
			"The node %s is connected but does not serve, so its shards are missing a "
			"replica; to see what it waits for, run on its machine: journalctl -e -u "
			"trouped",
			one->name);
	}
	if (!one->down && (one->linked || !(one->dead || peer_rules_miss(peers, one->node)))) {
		return;
	}
	if (one->dead) {
		td_alert_list_add(out, TD_NODE_DOWN,
			"The node %s has been unreachable for so long that it counts as dead; "
			"run systemctl start trouped on its machine, or only if it is gone for "
			"good, remove it and let a new node join: troupe cluster remove %s",
			one->name, one->word);
	} else {
		td_alert_list_add(out, TD_NODE_DOWN,
			"The node %s cannot be reached from %s, so its shards are missing a "
			"replica; fix the network, or run on its machine: systemctl start trouped",
			one->name, subject->name);
	}
}

void td_peer_rules_check_relayed(struct td_peer_rules *peers,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	for (uint32_t i = 0; i < peers->count; i++) {
		struct td_peer_health *one = &peers->all[i];
		const struct td_peer_health *via = peer_rules_find(peers, one->via);
		if (td_sustained_for(&one->relayed, via != NULL, RELAYED_CHECKS) && via != NULL) {
			td_alert_list_add(out, TD_NODE_DOWN,
				"The link from %s to %s is broken, so %s relays its traffic and "
				"must "
				"keep running; fix the network between the two, and look for the "
				"cause in the log of %s: journalctl -e -u trouped",
				subject->name, one->name, via->name, subject->name);
		}
	}
}

/* ---- replication lag ---- */

static unsigned long long peer_rules_lag(const json_t *threads, uint64_t node)
{
	unsigned long long lag = 0;
	for (size_t i = 0; i < json_array_size(threads); i++) {
		const json_t *followers =
			json_object_get(json_array_get(threads, i), PR_FIELD(followers));
		for (size_t k = 0; k < json_array_size(followers); k++) {
			const json_t *one = json_array_get(followers, k);
			lag += td_count_of(one, PR_FIELD(node)) == node
				       ? td_count_of(one, PR_FIELD(voterLagRecords))
				       : 0;
		}
	}
	return lag;
}

/* Raises an alert about a peer only while its replication lag is large and grows. An active alert
 * lasts until the lag is no longer large, or shrinks by a sixteenth between two checks. */
void td_peer_rules_check_lag(
	struct td_peer_rules *peers, const json_t *threads, struct td_alert_list *out)
{
	for (uint32_t i = 0; i < peers->count; i++) {
		struct td_peer_health *one = &peers->all[i];
		unsigned long long lag = peer_rules_lag(threads, one->node);
		bool gossip = one->falling >= FALLING_CHECKS;
		bool falls = one->linked && lag >= LAG_RECORDS &&
			     lag + (gossip ? lag / 16 : 0) > one->lag;
		one->lag = lag;
		if (td_sustained_for(&one->falling, falls, FALLING_CHECKS)) {
			td_alert_list_add(out, TD_NODE_SLOW,
				"The node %s keeps falling behind in replication, so its replicas "
				"cannot take over if another node fails; check its disk, CPU and "
				"network, " TD_DRAIN "%s",
				one->name, one->word);
		}
	}
}

/* ---- slow reads ---- */

bool td_peer_rules_reads_are_slow(struct td_peer_rules *peers, uint64_t read_ms)
{
	uint32_t quicker = 0;
	peers->read_ms = read_ms;
	for (uint32_t i = 0; i < peers->count; i++) {
		const json_t *theirs = peer_health_says(&peers->all[i], "readMs");
		quicker +=
			json_is_integer(theirs) &&
			(uint64_t)json_integer_value(theirs) * SLOWER_TIMES + SLOWER_MS < read_ms;
	}
	return td_sustained_for(&peers->slow, 2 * quicker > peers->count, SLOW_CHECKS);
}

/* ---- clocks ---- */

/* Estimates the peer's clock offset. Each of the two nodes knows a lower bound for how far the
 * other's clock is ahead. The estimate is the value between these bounds that is nearest to 0, so a
 * delayed message does not look like a wrong clock. Returns false if the offset is unknown. */
static bool peer_health_offset(const struct td_peer_health *one, uint64_t self, int64_t *out_ms)
{
	char key[24];
	snprintf(key, sizeof(key), "%" PRIu64, self);
	const json_t *theirs = json_object_get(peer_health_says(one, "ahead"), key);
	int64_t behind_ms = json_integer_value(theirs);
	*out_ms = one->ahead_ms > 0 ? one->ahead_ms : behind_ms > 0 ? -behind_ms : 0;
	return json_is_integer(theirs) && behind_ms < INT64_C(1) << 48;
}

static int peer_rules_by_size(const void *one, const void *other)
{
	int64_t a = *(const int64_t *)one, b = *(const int64_t *)other;
	return (a > b) - (a < b);
}

static void peer_rules_check_clock(
	const char *name, uint32_t *checks, int64_t off_ms, bool two, struct td_alert_list *out)
{
	if (td_sustained_for(checks, llabs(off_ms) >= OFF_MS, OFF_CHECKS)) {
		td_alert_list_add(out, TD_CLOCK_OFF,
			"The clock of %s is %lld s %s that of the other node%s, which skews event "
			"timestamps and the expiry of tokens and certificates; run on %s: "
			"timedatectl set-ntp true",
			name, (llabs(off_ms) + 500) / 1000, off_ms > 0 ? "ahead of" : "behind",
			two ? "" : "s", two ? "both machines" : "its machine");
	}
}

/* Adds alerts for clocks that differ from the median clock, which counts as correct. */
static void peer_rules_check_clocks(struct td_peer_rules *peers,
	const struct td_alert_subject *subject, struct td_alert_list *out)
{
	int64_t sorted[TD_PEER_RULES_MAX + 1] = {0}, ms = 0;
	uint32_t count = 1;
	for (uint32_t i = 0; i < peers->count; i++) {
		if (peer_health_offset(&peers->all[i], peers->self, &ms)) {
			sorted[count++] = ms;
		}
	}
	qsort(sorted, count, sizeof(*sorted), peer_rules_by_size);
	int64_t right_ms = sorted[(count - 1) / 2];
	peer_rules_check_clock(subject->name, &peers->off, -right_ms, count == 2, out);
	for (uint32_t i = 0; i < peers->count; i++) {
		struct td_peer_health *one = &peers->all[i];
		bool known = peer_health_offset(one, peers->self, &ms);
		peer_rules_check_clock(
			one->name, &one->off, known ? ms - right_ms : 0, count == 2, out);
	}
}

void td_peer_rules_check(struct td_peer_rules *peers, const struct td_alert_subject *subject,
	struct td_alert_list *out)
{
	for (uint32_t i = 0; i < peers->count; i++) {
		td_alert_list_read(out, peer_health_says(&peers->all[i], "troubles"));
		peer_rules_check_link(peers, &peers->all[i], subject, out);
	}
	peer_rules_check_clocks(peers, subject, out);
}

/* ---- gossip and status ---- */

/* Gossip without news only shows that this node still serves. A clock that has jumped is news for
 * all, because old and new readings together would give a wrong median. */
uint32_t td_peer_rules_gossip_rounds(struct td_peer_rules *peers, const struct td_alert_list *own)
{
	bool has_news = own->count > 0 || peers->read_ms >= SLOWER_MS;
	for (const struct td_peer_health *one = peers->all; one < peers->all + peers->count;
		one++) {
		has_news = has_news || !one->linked || one->gossip == NULL ||
			   llabs(one->ahead_ms) >= OFF_MS;
	}
	return td_sustained_for(&peers->calm, !has_news, CALM_CHECKS) ? GOSSIP_ROUNDS : 1;
}

void td_peer_rules_print_gossip(const struct td_peer_rules *peers, const struct td_alert_list *own,
	bool leaving, struct pr_buffer *out)
{
	const char *comma = "";
	pr_buffer_printf(out, "{\"leaving\":%s,\"troubles\":", leaving ? "true" : "false");
	td_alert_list_print(own, false, TOLD_OF_A_KIND, out);
	pr_buffer_str(out, ",\"down\":[");
	for (uint32_t i = 0; i < peers->count; i++) {
		if (peers->all[i].down) {
			pr_buffer_printf(out, "%s%" PRIu64, comma, peers->all[i].node);
			comma = ",";
		}
	}
	pr_buffer_str(out, "],\"ahead\":{");
	comma = "";
	for (uint32_t i = 0; i < peers->count; i++) {
		const struct td_peer_health *one = &peers->all[i];
		if (peer_health_says(one, "ahead") != NULL) {
			pr_buffer_printf(
				out, "%s\"%" PRIu64 "\":%" PRId64, comma, one->node, one->ahead_ms);
			comma = ",";
		}
	}
	pr_buffer_printf(out, "},\"readMs\":%" PRIu64 "}", peers->read_ms);
}

void td_peer_rules_print(const struct td_peer_rules *peers, struct pr_buffer *out)
{
	for (uint32_t i = 0; i < peers->count; i++) {
		const struct td_peer_health *one = &peers->all[i];
		int64_t ms = 0;
		if (i == 0) {
			pr_json_raw(out, PR_FIELD(peers), "[");
		}
		pr_buffer_str(out, "{");
		pr_json_uint(out, PR_FIELD(node), one->node);
		pr_json_text(out, PR_FIELD(name), one->name);
		pr_json_bool(out, PR_FIELD(linked), one->linked && one->via == 0);
		if (peer_health_offset(one, peers->self, &ms)) {
			pr_json_key(out, PR_FIELD(clockOffsetMs));
			pr_buffer_printf(out, "%" PRId64, ms);
		}
		pr_buffer_str(out, i + 1 < peers->count ? "}," : "}],");
	}
}
