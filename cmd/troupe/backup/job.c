/* job.c - asks a cluster where its logs end, and copies their records into a backup. */
#include "cmd/troupe/backup/job.h"

#include <inttypes.h>
#include <unistd.h>

#include "actors/access/access.h"
#include "cmd/troupe/backup/call_group.h"
#include "cmd/troupe/backup/keep.h"
#include "cmd/troupe/backup/list.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/terminal.h"
#include "persistence/record.h"
#include "proto/field.h"
#include "proto/validate.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "sharding/region/log.pb-c.h"
#include "sharding/region/log_calls.h"
#include "sharding/shard.h"

#define TICK_MS       2u  /* longer than one tick of the records' timestamps */
#define PAGE_ATTEMPTS 30u /* each lasts for --timeout */
#define SAY_MS        1000u
#define PAGE_RECORD   1u /* field numbers of the message Page */
#define PAGE_BUSY     2u
#define PAGE_PAGES    3u
#define PAGE_SWEEP    4u
/* A backup adds another part if a sweep removed records while it was copying them. This is the most
 * parts that it adds. */
#define PARTS_MAX     4u

static struct troupe_call backup_job_call(
	const struct tr_backup_job *job, uint32_t log, char id[16])
{
	snprintf(id, 16, "%u", log);
	return (struct troupe_call){.kind = TROUPE_QUERY,
		.type = SH_LOG_TYPE,
		.id = log > 0 && log == job->shards ? SH_LOG_META : id,
		.name = SH_LOG_END,
		.payload = SH_LOG_AGAIN,
		.payload_size = job->is_audited ? strlen(SH_LOG_AGAIN) : 0,
		.expected = -1};
}

static enum tr_exit backup_job_ask(
	struct tr_backup_job *job, const struct troupe_call *call, struct troupe_answer *out)
{
	if (troupe_client_call(job->client, call, out) == TROUPE_NOT_FOUND) {
		return TR_FAIL(TR_UNAVAILABLE,
			"a node's version does not support backups: upgrade all nodes first, or "
			"copy the data directory of a stopped node");
	}
	return tr_client_report(job->options, out);
}

/* ---- where the logs end ---- */

/* Stores a log's end. The first response also sets the cluster's id and its number of shards. */
static void backup_job_hear_end(void *arg, uint32_t log, const struct troupe_answer *answer)
{
	struct tr_backup_job *job = arg;
	Troupe__Log__End *end = answer->code != TROUPE_OK
					? NULL
					: pr_validate_unpack(&troupe__log__end__descriptor, NULL,
						  tr_payload(answer));
	if (end != NULL && job->shards == 0 && end->shards > 0 && end->shards <= SH_SHARDS_MAX) {
		snprintf(job->cluster, sizeof(job->cluster), "%s", end->cluster);
		job->shards = end->shards;
	}
	if (end != NULL && end->shards == job->shards && strcmp(end->cluster, job->cluster) == 0) {
		job->asked[log].offset = end->offset;
		job->asked[log].known = true;
		job->time_ms = end->time_ms > job->time_ms ? end->time_ms : job->time_ms;
	}
	troupe__log__end__free_unpacked(end, NULL);
}

/* Says why backup_job_hear_end has not stored a successful response. */
static enum tr_exit backup_job_reject_end(
	const struct tr_backup_job *job, const struct troupe_answer *answer)
{
	Troupe__Log__End *end =
		pr_validate_unpack(&troupe__log__end__descriptor, NULL, tr_payload(answer));
	enum tr_exit code;
	if (end == NULL || job->shards == 0 || strcmp(end->cluster, job->cluster) == 0) {
		code = tr_client_malformed();
	} else {
		code = TR_FAIL(TR_USAGE,
			"a node at %s belongs to cluster %s, but this backup began with "
			"cluster %s. A restored or recovered cluster counts as a new one, and "
			"needs a new directory, file or prefix; otherwise check --url",
			job->options->url, end->cluster, job->cluster);
	}
	troupe__log__end__free_unpacked(end, NULL);
	return code;
}

static enum tr_exit backup_job_ask_end(struct tr_backup_job *job, uint32_t log)
{
	char id[16];
	const struct troupe_call call = backup_job_call(job, log, id);
	struct troupe_answer answer;
	enum tr_exit code = backup_job_ask(job, &call, &answer);
	backup_job_hear_end(job, log, &answer);
	if (code == TR_DONE && !job->asked[log].known) {
		code = backup_job_reject_end(job, &answer);
	}
	troupe_answer_free(&answer);
	return code;
}

/* Requests the ends of the logs 0 to count - 1 concurrently. A request that fails is repeated
 * alone, which reports the reason. */
static enum tr_exit backup_job_ask_ends(struct tr_backup_job *job, uint32_t count)
{
	struct tr_call_group group;
	enum tr_exit code = TR_DONE;
	memset(job->asked, 0, count * sizeof(*job->asked));
	tr_call_group_begin(&group, backup_job_hear_end, job);
	for (uint32_t log = 0; log < count; log++) {
		char id[16];
		const struct troupe_call call = backup_job_call(job, log, id);
		tr_call_group_send(&group, job->client, &call, log);
	}
	tr_call_group_end(&group);
	for (uint32_t log = 0; code == TR_DONE && log < count; log++) {
		code = job->asked[log].known ? code : backup_job_ask_end(job, log);
	}
	return code;
}

/* Fetches the end offsets of the logs in three rounds (struct ps_backup_end). The meta log stores
 * the progress of process managers without naming the commands that this progress depends on, so
 * the caller fetches the meta log's end before all others. The last round fetches that end again,
 * so that the backup includes the newest tokens and catalog. */
static enum tr_exit backup_job_ask_thrice(struct tr_backup_job *job, uint64_t *out_time_ms)
{
	struct ps_backup_end *ends = job->ends;
	uint32_t shards = job->shards;
	enum tr_exit code = TR_DONE;
	for (uint32_t round = 0; code == TR_DONE && round < 3; round++) {
		code = backup_job_ask_ends(job, round < 2 ? shards : shards + 1);
		for (uint32_t i = 0; i <= shards; i++) {
			*(round == 0         ? &ends[i].first_asked
				: round == 1 ? &ends[i].second_asked
					     : &ends[i].offset) = job->asked[i].offset;
		}
		if (round == 0) {
			*out_time_ms = job->time_ms;
			uv_sleep(TICK_MS);
		}
	}
	for (uint32_t i = 0; code == TR_DONE && i <= shards; i++) {
		if (ends[i].first_asked > ends[i].second_asked ||
			ends[i].second_asked > ends[i].offset) {
			code = tr_client_malformed();
		}
	}
	return code;
}

/* ---- throttling ---- */

static void backup_job_rest(struct tr_backup_job *job, uint64_t began_ns)
{
	/* A continuous backup must keep pace with the cluster, however busy that is. */
	if (job->follower != 0 && !job->plan.full) {
		return;
	}
	uint64_t now_ms = rt_clock_now_ms();
	if (now_ms >= job->said_ms + SAY_MS && isatty(STDERR_FILENO)) {
		tr_terminal_progress("%" PRIu64 " records to go", job->left);
		(void)tr_terminal_control(stderr, rt_bytes_str("\r"));
		job->said_ms = now_ms;
	}
	const unsigned pause_ms =
		tr_throttle_pause_ms(&job->throttle, rt_clock_now_ns() - began_ns);
	if (pause_ms > 0 && !job->options->backup.no_throttle) {
		uv_sleep(pause_ms);
	}
}

/* ---- records ---- */

static enum tr_exit backup_job_other_future(
	const struct tr_backup_job *job, uint32_t log, uint64_t offset)
{
	return TR_FAIL(TR_USAGE,
		"%s has a different history than this cluster, whose data was replaced by an older "
		"copy: they differ at %u:%" PRIu64 ". Back up to a new directory, file or prefix",
		job->backup->path, log, offset);
}

/* Returns true if the record matches the hash of the log's last record in the previous part. A
 * record that a later sweep has changed cannot be compared, and is accepted. */
static bool backup_job_continues(
	const struct tr_backup_job *job, const struct ps_backup_end *known, struct rt_bytes bytes)
{
	struct ps_record record;
	return ps_backup_hash(ps_backup_last(job->backup), bytes) == known->hash ||
	       (ps_record_decode(bytes, &record) == RT_OK && record.needs_sweep > known->offset);
}

/* Adds a page of records to the backup, and advances *at past them. The record at known->offset
 * ended the previous backup run (part), and is checked against the hash stored then. Only a full
 * backup adds that record again. */
static enum tr_exit backup_job_add_page(struct tr_backup_job *job, uint32_t log,
	const struct ps_backup_end *known, const struct troupe_answer *answer, uint64_t *at)
{
	struct rt_bytes rest = tr_payload(answer);
	const uint8_t *begin = rest.data, *end = begin;
	struct rt_errinfo info = {0};
	struct pr_field field;
	struct tr_load_sample load_sample = {.node = answer->node, .at_ns = rt_clock_now_ns()};
	uint64_t from = *at;
	while (pr_field_next(&rest, &field) == 1) {
		bool is_record = field.number == PAGE_RECORD && field.wire == PR_WIRE_BYTES;
		if (is_record && *at == known->offset) {
			if (!backup_job_continues(job, known, field.bytes)) {
				return backup_job_other_future(job, log, *at);
			}
			begin = job->plan.full ? begin : rest.data;
		}
		load_sample.busy_us = field.number == PAGE_BUSY ? field.value : load_sample.busy_us;
		load_sample.pages_us =
			field.number == PAGE_PAGES ? field.value : load_sample.pages_us;
		/* A sweep since the backup began may have removed records that are not copied yet.
		 * That does not matter for the meta group, whose log is usable even if the backup
		 * lacks the records that describe its sweeps. */
		job->overtaken =
			job->overtaken ||
			(field.number == PAGE_SWEEP && field.value > job->ends[log].first_asked &&
				log < job->shards);
		end = is_record ? rest.data : end;
		job->left -= is_record && (job->plan.full || *at != known->offset);
		*at += is_record;
	}
	if (rest.size > 0 || *at == from || *at > job->ends[log].offset + 1) {
		return tr_client_malformed();
	}
	tr_throttle_look(&job->throttle, &load_sample);
	return tr_backup_end(
		ps_backup_add(job->backup, log, rt_bytes_of(begin, (size_t)(end - begin)), &info),
		&info);
}

/* The full backup of a continuous one waits for the cluster, because it would have to begin again. */
static enum tr_exit backup_job_ask_page(
	struct tr_backup_job *job, const struct troupe_call *call, struct troupe_answer *out)
{
	enum tr_exit code = backup_job_ask(job, call, out);
	for (uint32_t i = 1; code == TR_UNAVAILABLE && job->plan.full && job->stop != NULL &&
			     !*job->stop && i < PAGE_ATTEMPTS;
		i++) {
		troupe_answer_free(out);
		code = backup_job_ask(job, call, out);
	}
	return code;
}

static enum tr_exit backup_job_copy_log(
	struct tr_backup_job *job, uint32_t log, const struct ps_backup_end *known)
{
	Troupe__Log__Read read = TROUPE__LOG__READ__INIT;
	enum tr_exit code = TR_DONE;
	read.from = job->plan.full || known->offset == 0 ? 1 : known->offset;
	read.upto = job->ends[log].offset;
	read.sweeps = true;
	while (code == TR_DONE && read.from <= read.upto) {
		if (job->plan.full && job->stop != NULL && *job->stop) {
			return TR_FAIL(TR_UNAVAILABLE, "the full backup is interrupted, and begins "
						       "again at the next start");
		}
		char id[16];
		uint8_t packed[32];
		struct troupe_answer answer;
		struct troupe_call call = backup_job_call(job, log, id);
		uint64_t began_ns = rt_clock_now_ns();
		call.name = SH_LOG_READ;
		call.payload = packed;
		call.payload_size = troupe__log__read__pack(&read, packed);
		code = backup_job_ask_page(job, &call, &answer);
		code = code == TR_DONE ? backup_job_add_page(job, log, known, &answer, &read.from)
				       : code;
		troupe_answer_free(&answer);
		backup_job_rest(job, began_ns);
	}
	return code;
}

static const struct ps_backup_end *backup_job_known(const struct tr_backup_job *job, uint32_t log)
{
	static const struct ps_backup_end nothing;
	const struct ps_backup_part *last = ps_backup_last(job->backup);
	return last != NULL ? &last->ends[log] : &nothing;
}

static enum tr_exit backup_job_copy_logs(struct tr_backup_job *job, uint64_t time_ms)
{
	struct rt_errinfo info = {0};
	enum tr_exit code = TR_DONE;
	for (uint32_t log = 0; code == TR_DONE && log <= job->shards; log++) {
		code = backup_job_copy_log(job, log, backup_job_known(job, log));
	}
	return code != TR_DONE
		       ? code
		       : tr_backup_end(
				 ps_backup_finish(job->backup, time_ms, job->ends, &info), &info);
}

/* Plans the next part. Returns false if none is needed. A continuous backup leaves a set that is
 * merely due to a full copy, which does not hold up the increments. */
static bool backup_job_plan(struct tr_backup_job *job, uint64_t time_ms)
{
	const struct ps_backup_part *last = ps_backup_last(job->backup);
	if (job->continues) {
		job->plan.full = false;
		job->plan.adopts = (struct ps_backup_generation){0};
		return true;
	}
	job->plan = ps_retention_plan(&job->retention, last, time_ms, rt_clock_wall_ms());
	job->plan.follower = job->follower;
	if (job->follower == 0 || last == NULL) {
		return true;
	}
	job->plan.full = job->retention.full || ps_retention_changes_key(&job->retention, last);
	if (job->adopts.first > last->generation.first) {
		job->plan.adopts = job->adopts;
	}
	bool needed = last->traits.follower != job->follower || job->plan.adopts.first != 0;
	for (uint32_t log = 0; log <= job->shards; log++) {
		needed = needed || job->ends[log].offset != last->ends[log].first_asked;
	}
	return needed;
}

static enum tr_exit backup_job_add_part(struct tr_backup_job *job, uint64_t *out_time_ms)
{
	struct rt_errinfo info = {0};
	enum tr_exit code = backup_job_ask_thrice(job, out_time_ms);
	if (code != TR_DONE || !backup_job_plan(job, *out_time_ms)) {
		return code;
	}
	job->left = 0;
	for (uint32_t log = 0; code == TR_DONE && log <= job->shards; log++) {
		uint64_t known = backup_job_known(job, log)->offset;
		job->left += job->ends[log].offset - (job->plan.full ? 0 : known);
		code = known > job->ends[log].first_asked ? backup_job_other_future(job, log, known)
							  : code;
	}
	if (code == TR_DONE) {
		code = tr_backup_end(ps_backup_begin(job->backup, job->cluster, job->shards + 1,
					     &job->plan, &info),
			&info);
	}
	return code == TR_DONE ? backup_job_copy_logs(job, *out_time_ms) : code;
}

/* Adds a part (one increment) to the backup. If a sweep removes records while they are copied, that
 * part can be restored only together with the sweep's own record, so another part is added at once.
 * No older backup set expires until that part is written. */
enum tr_exit tr_backup_job_add(struct tr_backup_job *job)
{
	for (uint32_t i = 0; i < PARTS_MAX; i++) {
		uint64_t time_ms = 0;
		job->continues = i > 0;
		job->overtaken = false;
		job->time_ms = 0;
		job->asked[job->shards].known = false;
		enum tr_exit code = backup_job_ask_end(job, job->shards);
		job->is_audited = job->is_audited || code == TR_DONE;
		code = code == TR_DONE ? backup_job_add_part(job, &time_ms) : code;
		if (code != TR_DONE || !job->overtaken) {
			job->complete_ms = code == TR_DONE ? time_ms : job->complete_ms;
			return code;
		}
	}
	return TR_FAIL(TR_UNAVAILABLE, "sweeps keep removing records during the backup; run it "
				       "again when `troupe sweep status` shows none");
}

/* A sweep may overtake the copy. That is harmless, because the part that adopts the copy begins
 * later, and so has the sweep's record. */
enum tr_exit tr_backup_job_copy_all(struct tr_backup_job *job)
{
	struct rt_errinfo info = {0};
	const struct ps_backup_part *last = ps_backup_last(job->backup);
	job->plan = (struct ps_backup_plan){.full = true};
	for (uint32_t log = 0; log <= job->shards; log++) {
		job->ends[log] = last->ends[log];
		job->left += last->ends[log].offset;
	}
	const rt_err err = ps_backup_begin_full_copy(job->backup, &info);
	return err == RT_OK ? backup_job_copy_logs(job, last->time_ms) : tr_backup_end(err, &info);
}

enum tr_exit tr_backup_job_check(struct tr_backup_job *job)
{
	struct rt_errinfo info = {0};
	const struct ps_backup *backup = job->backup;
	RT_ASSERT(backup != NULL);
	if (ps_backup_check_unsealed(backup, &info) != RT_OK) {
		return tr_backup_end(RT_E_EXISTS, &info);
	}
	if (backup->part_count > 0 && (strcmp(backup->cluster, job->cluster) != 0 ||
					      backup->log_count != job->shards + 1)) {
		return TR_FAIL(TR_USAGE,
			"%s belongs to cluster %s, but this is cluster %s. Back up to a new "
			"directory, file or prefix; a restored or recovered cluster counts as a "
			"new "
			"cluster",
			backup->path, backup->cluster, job->cluster);
	}
	return tr_backup_end(tr_keep_check_keys(job->backup, &job->retention, &info), &info);
}

void tr_backup_job_record(const struct tr_backup_job *job, Troupe__Access__Backup report)
{
	uint8_t packed[32];
	struct troupe_answer answer;
	report.time_ms = job->complete_ms;
	const struct troupe_call call = {.kind = TROUPE_COMMAND,
		.type = AC_BACKUPS_TYPE,
		.id = AC_BACKUPS_ID,
		.name = "Record",
		.payload = packed,
		.payload_size = troupe__access__backup__pack(&report, packed),
		.expected = -1};
	int code = troupe_client_call(job->client, &call, &answer);
	if (code != TROUPE_OK) {
		bool old = code == TROUPE_NOT_FOUND || code == TROUPE_FORBIDDEN;
		tr_terminal_error("the backup is complete, but the cluster could not record its "
				  "time, so its status and alerts do not count it: %s",
			old ? "a node is older than 0.8.0" : troupe_code_name(code));
	}
	troupe_answer_free(&answer);
}

enum tr_exit tr_backup_job_init(struct tr_backup_job *job, const struct tr_options *options,
	const char *path, const struct ps_retention *retention)
{
	*job = (struct tr_backup_job){.options = options,
		.path = path,
		.retention = *retention,
		.client = tr_client_open(options),
		.ends = RT_MUST(calloc(SH_SHARDS_MAX + 1, sizeof(*job->ends))),
		.asked = RT_MUST(calloc(SH_SHARDS_MAX + 1, sizeof(*job->asked))),
		.said_ms = rt_clock_now_ms(),
		.throttle = tr_throttle_begin()};
	return job->client != NULL ? backup_job_ask_end(job, 0) : TR_USAGE;
}

void tr_backup_job_done(struct tr_backup_job *job)
{
	ps_backup_close(job->backup);
	troupe_client_close(job->client);
	free(job->ends);
	free(job->asked);
}
