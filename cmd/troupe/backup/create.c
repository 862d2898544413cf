/* troupe backup: reads what is new in the logs of a running cluster, and adds it as a part. Nothing is
 * held up for a cut: which records make one is worked out when it is restored (cut.h). */
#include <inttypes.h>
#include <unistd.h>

#include "actors/access/access.h"
#include "actors/access/access.pb-c.h"
#include "cmd/troupe/backup/call_group.h"
#include "cmd/troupe/backup/list.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "proto/field.h"
#include "proto/guard.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"
#include "sharding/region/log.pb-c.h"
#include "sharding/region/log_calls.h"
#include "sharding/shard.h"

#define TICK_MS     2u /* more than a step of the clock of records */
#define SAY_MS      1000u
#define LOOK_MS     100u /* so long the node's CPU time is watched, at least */
#define REST_MOST   7.0  /* times as long as it has worked, while the node is busy */
#define BUSY_SHARE  0.2  /* of its cores, from which on a node is */
#define SENT_COSTS  1.6  /* times what it costs the node to read a page */
#define REST_MAX_MS 1000u
#define PAGE_RECORD 1u /* fields of a Page */
#define PAGE_BUSY   2u
#define PAGE_PAGES  3u

/* What a page says of its node. */
struct look {
	uint64_t node, busy_us, pages_us, at_ns;
};

struct pace {
	struct look last;
	double rest; /* for each second of work */
	double owed_ms;
};

struct taking {
	const struct tr_options *options;
	const char *path;
	struct troupe_client *client;
	struct ps_backup *backup;
	char cluster[PS_BACKUP_CLUSTER + 1];
	uint32_t shards;
	struct ps_backup_end *ends;
	struct {
		uint64_t offset;
		bool known;
	} * asked; /* of each log, in this round */
	uint64_t time_ms;
	uint64_t left, said_ms; /* records */
	struct pace pace;
};

static struct troupe_call taking_call(const struct taking *taking, uint32_t log, char id[16])
{
	snprintf(id, 16, "%u", log);
	return (struct troupe_call){.kind = TROUPE_QUERY,
		.type = SH_LOG_TYPE,
		.id = log > 0 && log == taking->shards ? SH_LOG_META : id,
		.name = SH_LOG_END,
		.expected = -1};
}

static enum tr_exit taking_ask(
	struct taking *taking, const struct troupe_call *call, struct troupe_answer *out)
{
	out->code = troupe_client_call(taking->client, call, out);
	if (out->code == TROUPE_NOT_FOUND) {
		fprintf(stderr, "troupe: a node is of a release without backups: upgrade all nodes "
				"first, or copy the folder of a stopped one\n");
		return TR_UNAVAILABLE;
	}
	return tr_client_told(taking->options, taking->client, call, out);
}

static enum tr_exit taking_unreadable(void)
{
	fprintf(stderr, "troupe: an answer of the node cannot be read\n");
	return TR_UNAVAILABLE;
}

/* ---- where the logs end ---- */

/* The first answer says which cluster it is. */
static void taking_hear_end(void *arg, uint32_t log, const struct troupe_answer *answer)
{
	struct taking *taking = arg;
	Troupe__Log__End *end =
		answer->code != TROUPE_OK
			? NULL
			: pr_guard_unpack(&troupe__log__end__descriptor, NULL,
				  rt_bytes_of(answer->payload, answer->payload_size));
	if (end != NULL && taking->shards == 0 && end->shards > 0 && end->shards <= SH_SHARDS_MAX) {
		snprintf(taking->cluster, sizeof(taking->cluster), "%s", end->cluster);
		taking->shards = end->shards;
	}
	if (end != NULL && end->shards == taking->shards &&
		strcmp(end->cluster, taking->cluster) == 0) {
		taking->asked[log].offset = end->offset;
		taking->asked[log].known = true;
		taking->time_ms = end->time_ms > taking->time_ms ? end->time_ms : taking->time_ms;
	}
	troupe__log__end__free_unpacked(end, NULL);
}

static enum tr_exit taking_ask_end(struct taking *taking, uint32_t log)
{
	char id[16];
	const struct troupe_call call = taking_call(taking, log, id);
	struct troupe_answer answer;
	enum tr_exit code = taking_ask(taking, &call, &answer);
	taking_hear_end(taking, log, &answer);
	troupe_answer_free(&answer);
	if (code == TR_DONE && !taking->asked[log].known) {
		fprintf(stderr, "troupe: the nodes at %s are not of one cluster\n",
			taking->options->url);
		return TR_USAGE;
	}
	return code;
}

/* Of the logs 0 to count - 1 at once. One that fails is asked alone, which says why. */
static enum tr_exit taking_ask_ends(struct taking *taking, uint32_t count)
{
	struct tr_burst burst;
	enum tr_exit code = TR_DONE;
	memset(taking->asked, 0, count * sizeof(*taking->asked));
	tr_burst_begin(&burst, taking_hear_end, taking);
	for (uint32_t log = 0; log < count; log++) {
		char id[16];
		const struct troupe_call call = taking_call(taking, log, id);
		tr_burst_send(&burst, taking->client, &call, log);
	}
	tr_burst_end(&burst);
	for (uint32_t log = 0; code == TR_DONE && log < count; log++) {
		code = taking->asked[log].known ? code : taking_ask_end(taking, log);
	}
	return code;
}

/* The cluster's own log says how far process managers are, and names none of the orders that this
 * rests on: so it is asked before all others. Its last asking is for tokens and the catalog. */
static enum tr_exit taking_ask_thrice(struct taking *taking, uint64_t *out_time_ms)
{
	struct ps_backup_end *ends = taking->ends;
	uint32_t shards = taking->shards;
	enum tr_exit code = TR_DONE;
	for (uint32_t round = 0; code == TR_DONE && round < 3; round++) {
		code = taking_ask_ends(taking, round < 2 ? shards : shards + 1);
		for (uint32_t i = 0; i <= shards; i++) {
			*(round == 0         ? &ends[i].first_asked
				: round == 1 ? &ends[i].second_asked
					     : &ends[i].offset) = taking->asked[i].offset;
		}
		if (round == 0) {
			*out_time_ms = taking->time_ms;
			uv_sleep(TICK_MS);
		}
	}
	for (uint32_t i = 0; code == TR_DONE && i <= shards; i++) {
		if (ends[i].first_asked > ends[i].second_asked ||
			ends[i].second_asked > ends[i].offset) {
			code = taking_unreadable();
		}
	}
	return code;
}

/* ---- the pace ---- */

static void pace_look(struct pace *pace, const struct look *now)
{
	const struct look *last = &pace->last;
	bool same = last->at_ns != 0 && now->node == last->node && now->busy_us >= last->busy_us;
	if (same && now->at_ns - last->at_ns < LOOK_MS * RT_NS_PER_MS) {
		return;
	}
	if (same) {
		double others_us = (double)(now->busy_us - last->busy_us) -
				   SENT_COSTS * ((double)now->pages_us - (double)last->pages_us);
		double share = others_us * 1e3 / (double)(now->at_ns - last->at_ns) / BUSY_SHARE;
		pace->rest = REST_MOST * (share < 0 ? 0 : share < 1 ? share * share : 1);
	}
	pace->last = *now;
}

static void taking_rest(struct taking *taking, uint64_t began_ns)
{
	struct pace *pace = &taking->pace;
	uint64_t now_ms = rt_clock_now_ms();
	if (now_ms >= taking->said_ms + SAY_MS && isatty(STDERR_FILENO)) {
		tr_terminal_progress("%" PRIu64 " records to go", taking->left);
		(void)tr_terminal_control(stderr, rt_bytes_str("\r"));
		taking->said_ms = now_ms;
	}
	pace->owed_ms += pace->rest * (double)(rt_clock_now_ns() - began_ns) / 1e6;
	if (pace->owed_ms >= 1 && !taking->options->backup.hurry) {
		uv_sleep(pace->owed_ms < REST_MAX_MS ? (unsigned)pace->owed_ms : REST_MAX_MS);
		pace->owed_ms = 0;
	}
}

/* ---- records ---- */

static enum tr_exit taking_other_future(const struct taking *taking, uint32_t log, uint64_t offset)
{
	fprintf(stderr,
		"troupe: %s has another history than this cluster, whose data was put back from a "
		"copy: they differ at %u:%" PRIu64 ". Back up to a new folder or file\n",
		taking->backup->path, log, offset);
	return TR_USAGE;
}

/* known: the first record is the last of the part before. *at moves behind the page. */
static enum tr_exit taking_add_page(struct taking *taking, uint32_t log,
	const struct ps_backup_end *known, const struct troupe_answer *answer, uint64_t *at)
{
	struct rt_bytes rest = rt_bytes_of(answer->payload, answer->payload_size);
	const uint8_t *begin = rest.data, *end = begin;
	struct rt_errinfo info = {0};
	struct pr_field field;
	struct look look = {.node = answer->node, .at_ns = rt_clock_now_ns()};
	uint64_t from = *at;
	while (pr_field_next(&rest, &field) == 1) {
		bool is_record = field.number == PAGE_RECORD && field.wire == PR_WIRE_BYTES;
		if (is_record && *at == known->offset) {
			if (rt_hash(field.bytes.data, field.bytes.size) != known->hash) {
				return taking_other_future(taking, log, *at);
			}
			begin = rest.data;
		}
		look.busy_us = field.number == PAGE_BUSY ? field.value : look.busy_us;
		look.pages_us = field.number == PAGE_PAGES ? field.value : look.pages_us;
		end = is_record ? rest.data : end;
		taking->left -= is_record && *at != known->offset;
		*at += is_record;
	}
	if (rest.size > 0 || *at == from || *at > taking->ends[log].offset + 1) {
		return taking_unreadable();
	}
	pace_look(&taking->pace, &look);
	return tr_backup_end(ps_backup_add(taking->backup, log,
				     rt_bytes_of(begin, (size_t)(end - begin)), &info),
		&info);
}

static enum tr_exit taking_copy_log(
	struct taking *taking, uint32_t log, const struct ps_backup_end *known)
{
	Troupe__Log__Read read = TROUPE__LOG__READ__INIT;
	enum tr_exit code = TR_DONE;
	read.from = known->offset > 0 ? known->offset : 1;
	read.upto = taking->ends[log].offset;
	while (code == TR_DONE && read.from <= read.upto) {
		char id[16];
		uint8_t packed[24];
		struct troupe_answer answer;
		struct troupe_call call = taking_call(taking, log, id);
		uint64_t began_ns = rt_clock_now_ns();
		call.name = SH_LOG_READ;
		call.payload = packed;
		call.payload_size = troupe__log__read__pack(&read, packed);
		code = taking_ask(taking, &call, &answer);
		code = code == TR_DONE ? taking_add_page(taking, log, known, &answer, &read.from)
				       : code;
		troupe_answer_free(&answer);
		taking_rest(taking, began_ns);
	}
	return code;
}

static const struct ps_backup_end *taking_known(const struct taking *taking, uint32_t log)
{
	static const struct ps_backup_end nothing;
	const struct ps_backup *backup = taking->backup;
	return backup->part_count > 0 ? &backup->parts[backup->part_count - 1].ends[log] : &nothing;
}

static enum tr_exit taking_add_part(struct taking *taking)
{
	struct rt_errinfo info = {0};
	uint64_t time_ms = 0;
	enum tr_exit code = taking_ask_thrice(taking, &time_ms);
	for (uint32_t log = 0; code == TR_DONE && log <= taking->shards; log++) {
		uint64_t known = taking_known(taking, log)->offset;
		taking->left += taking->ends[log].offset - known;
		code = known > taking->ends[log].first_asked
			       ? taking_other_future(taking, log, known)
			       : code;
	}
	if (code == TR_DONE) {
		code = tr_backup_end(
			ps_backup_begin(taking->backup, taking->cluster, taking->shards + 1, &info),
			&info);
	}
	for (uint32_t log = 0; code == TR_DONE && log <= taking->shards; log++) {
		code = taking_copy_log(taking, log, taking_known(taking, log));
	}
	return code != TR_DONE ? code
			       : tr_backup_end(ps_backup_finish(taking->backup, time_ms,
						       taking->ends, &info),
					 &info);
}

static rt_err taking_lock(struct taking *taking, struct rt_errinfo *info)
{
	if (taking->options->backup.moved) {
		return ps_backup_lock_newest(taking->path, &taking->backup, info);
	}
	tr_backup_warn_of_parents(taking->path);
	return ps_backup_lock(taking->path, &taking->backup, info);
}

/* The node is asked first, so that a wrong address leaves no empty folder. */
static enum tr_exit taking_run(struct taking *taking)
{
	struct rt_errinfo info = {0};
	enum tr_exit code = taking_ask_end(taking, 0);
	if (code == TR_DONE) {
		code = tr_backup_end(taking_lock(taking, &info), &info);
	}
	if (code != TR_DONE) {
		return code;
	}
	const struct ps_backup *backup = taking->backup;
	if (backup->part_count > 0 && (strcmp(backup->cluster, taking->cluster) != 0 ||
					      backup->log_count != taking->shards + 1)) {
		fprintf(stderr,
			"troupe: %s is of cluster %s, and this is %s. Back up to a new folder or "
			"file: "
			"a cluster that was restored or recovered is another one\n",
			backup->path, backup->cluster, taking->cluster);
		return TR_USAGE;
	}
	code = taking_ask_end(taking, taking->shards);
	return code == TR_DONE ? taking_add_part(taking) : code;
}

/* Tells the cluster, which shows the time in its status. The backup is good even if this fails. */
static void taking_record(const struct taking *taking)
{
	Troupe__Access__Backup completed = TROUPE__ACCESS__BACKUP__INIT;
	uint8_t packed[16];
	struct troupe_answer answer;
	completed.time_ms = taking->backup->parts[taking->backup->part_count - 1].time_ms;
	const struct troupe_call call = {.kind = TROUPE_COMMAND,
		.type = AC_BACKUPS_TYPE,
		.id = AC_BACKUPS_ID,
		.name = "Record",
		.payload = packed,
		.payload_size = troupe__access__backup__pack(&completed, packed),
		.expected = -1};
	int code = troupe_client_call(taking->client, &call, &answer);
	if (code != TROUPE_OK) {
		bool old = code == TROUPE_NOT_FOUND || code == TROUPE_FORBIDDEN;
		fprintf(stderr,
			"troupe: the backup is complete, but the cluster could not record its "
			"time, so its "
			"status and alerts do not count it: %s\n",
			old ? "a node is older than 0.8.0" : troupe_code_name(code));
	}
	troupe_answer_free(&answer);
}

enum tr_exit tr_backup(const struct tr_options *options)
{
	char buffer[PATH_MAX];
	const char *path = tr_backup_path(options->words[0], buffer);
	if (path == NULL) {
		return TR_USAGE;
	}
	struct taking taking = {.options = options,
		.path = path,
		.client = tr_client_open(options),
		.ends = RT_MUST(calloc(SH_SHARDS_MAX + 1, sizeof(*taking.ends))),
		.asked = RT_MUST(calloc(SH_SHARDS_MAX + 1, sizeof(*taking.asked))),
		.said_ms = rt_clock_now_ms(),
		.pace.rest = REST_MOST};
	enum tr_exit code = taking.client != NULL ? taking_run(&taking) : TR_USAGE;
	if (code == TR_DONE) {
		tr_backup_print(options, taking.backup, taking.backup->part_count - 1);
		taking_record(&taking);
	}
	ps_backup_close(taking.backup);
	if (taking.client != NULL) {
		troupe_client_close(taking.client);
	}
	free(taking.ends);
	free(taking.asked);
	return code;
}
