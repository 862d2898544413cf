/* command_sender.c - the rules that tell a retry from another sender's command with the same id. */
#include "actors/call/command_sender.h"

#include "actors/call/content_hash.h"
#include "persistence/store.h"
#include "runtime/base/hash.h"

#define PROCESS_ID_BYTES 16u

/* Stores the hash of the sender's permissions and a 64-bit fingerprint of the command in the call.
 * If a command id recurs with other permissions, the fingerprint shows whether it is a retry; the
 * 31-bit content hash is too easy to collide for that. The hash key is not secret, but depends on
 * the command id, so each id needs a new collision search. */
void ac_sender_mark(struct pr_call *in, uint32_t permissions)
{
	const uint64_t zero[2] = {0};
	const uint64_t key[2] = {rt_hash_keyed(zero, in->name.data, in->name.size),
		rt_hash(in->command_id.data, in->command_id.size)};
	in->permissions = permissions;
	in->fingerprint = rt_hash_keyed(key, in->payload.data, in->payload.size);
}

static bool sender_id_begins(struct rt_bytes id, const char *prefix)
{
	return id.size > strlen(prefix) && rt_bytes_has_prefix(id, prefix);
}

/* Returns true if the id has the form timer:SHARD:OFFSET:INDEX. */
static bool sender_is_timer_id(struct rt_bytes id)
{
	unsigned colons = 0;
	if (!sender_id_begins(id, "timer:")) {
		return false;
	}
	for (size_t i = strlen("timer:"); i < id.size; i++) {
		colons += id.data[i] == ':';
		if (id.data[i] != ':' && (id.data[i] < '0' || id.data[i] > '9')) {
			return false;
		}
	}
	return colons == 2;
}

/* Returns true if a command that has no hash of its sender's `permissions` comes from a timer, a
 * schedule, an inlet or a process manager. The missing hash does not prove that: commands sent without a
 * token, or by earlier Troupe releases, lack it too. */
static bool sender_is_derived(struct rt_bytes id, uint32_t content, struct rt_bytes depends_on)
{
	return sender_is_timer_id(id) ||
	       (content == AC_CONTENT_GIVEN &&
		       (sender_id_begins(id, "schedule:") || ps_id_is_lasting(id) ||
			       (id.size == PROCESS_ID_BYTES && depends_on.size > 0)));
}

static bool sender_is_subject(struct rt_bytes by)
{
	return by.size > 0 && memchr(by.data, '#', by.size) != NULL;
}

static enum ac_sender_match sender_compare_marked(
	const struct pr_call *in, uint32_t content, const struct ps_record *record)
{
	bool identical = in->fingerprint == record->fingerprint;
	bool same_name = rt_bytes_equal(in->by, record->by);
	bool same_content = content != 0 && content == record->content;
	/* A renewed JWT keeps its name, so this is another person and not a rotated token. */
	if (!same_name && sender_is_subject(in->by) && sender_is_subject(record->by)) {
		return AC_SENDER_OTHER;
	}
	if (in->permissions != record->permissions) {
		/* The senders' permissions differ. If another token's command was refused, this
		 * call must not count as its retry, or it would get that stored refusal. */
		return (identical && record->refusal.size == 0) || (same_name && same_content)
			       ? AC_SENDER_REPEAT
			       : AC_SENDER_OTHER;
	}
	/* If both commands came with a content hash from the caller, only those hashes count: if
	 * they differ, the commands differ even if their payloads are identical. */
	bool named = (content & record->content & AC_CONTENT_GIVEN) != 0;
	if ((identical && !named) || same_content) {
		return AC_SENDER_REPEAT;
	}
	return same_name ? AC_SENDER_REUSED : AC_SENDER_OTHER;
}

enum ac_sender_match ac_sender_compare(
	const struct pr_call *in, uint32_t content, const struct ps_record *record)
{
	if (in->permissions != 0 && record->permissions != 0) {
		return sender_compare_marked(in, content, record);
	}
	if (record->content == 0 && record->permissions == 0) {
		/* Records in the oldest format, 1, have no hash of the command to compare. */
		return AC_SENDER_REPEAT;
	}
	bool call_derived =
		in->permissions == 0 && sender_is_derived(in->command_id, content, in->depends_on);
	bool record_derived =
		record->permissions == 0 &&
		sender_is_derived(record->command_id, record->content, record->depends_on);
	/* The node's own lookups of a run's "$journal" entries use a process manager's command ids,
	 * but have no `depends_on`. They must not count as another sender's. */
	bool reads_journal = in->permissions == 0 && content == AC_CONTENT_GIVEN;
	if (call_derived ? !record_derived : record_derived && !reads_journal) {
		return AC_SENDER_OTHER;
	}
	if (content != 0 && content == record->content) {
		return AC_SENDER_REPEAT;
	}
	if (!rt_bytes_equal(in->by, record->by)) {
		return AC_SENDER_OTHER;
	}
	/* A command fingerprint that the caller supplied cannot be compared with one that the node
	 * computed. */
	bool comparable = ((content ^ record->content) & AC_CONTENT_GIVEN) == 0;
	return content == 0 || comparable ? AC_SENDER_REUSED : AC_SENDER_REPEAT;
}
