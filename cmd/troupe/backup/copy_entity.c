/* copy_entity.c - sends the events of one entity from a backup to a running cluster. */
#include "cmd/troupe/backup/copy_entity.h"

#include <inttypes.h>

#include "actors/call/call.h"
#include "actors/call/copy_command.h"
#include "actors/call/owners.h"
#include "cmd/troupe/backup/call_group.h"
#include "cmd/troupe/backup/list.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/terminal.h"
#include "persistence/events.h"
#include "runtime/base/assert.h"
#include "runtime/base/instant.h"
#include "runtime/base/shell.h"
#include "sharding/shard.h"

#define CALL_GROUP_CALLS 128u
#define CALL_GROUP_BYTES (2u * 1024u * 1024u)

/* One copy command. Its id is derived from its events, so an interrupted copy can be run again. */
struct piece {
	struct troupe_call call;
	uint64_t id[2];
	bool done;
};

struct copying {
	uint64_t begins; /* the entity has no records before this offset */
	const struct tr_options *options;
	struct tr_point *point;
	struct tr_erasures *erasures;
	struct troupe_client *client; /* NULL in the first pass, which only counts the events */
	struct tr_entity target;
	struct rt_bytes pid;
	uint32_t shard;
	uint64_t events, time_ms; /* events read so far, and the time of the last one */
	uint64_t expired;         /* events that retention had removed; included in `events` */
	struct piece pieces[CALL_GROUP_CALLS];
	uint32_t piece_count;
	struct rt_arena arena; /* holds the payloads of `pieces` */
	enum tr_exit code;
	rt_err err;
	struct rt_errinfo info;
};

static const char *copying_target(const struct copying *copying)
{
	const struct tr_options *options = copying->options;
	return options->backup.as != NULL ? options->backup.as : options->backup.only;
}

static void copying_hear(void *arg, uint32_t index, const struct troupe_answer *answer)
{
	((struct copying *)arg)->pieces[index].done = answer->code == TROUPE_OK;
}

static enum tr_exit copying_send_alone(struct copying *copying, const struct troupe_call *call)
{
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call(copying->options, copying->client, call, &answer);
	if (answer.code == TROUPE_CONFLICT) {
		tr_terminal_error("%s has %" PRIu64 " events, and from event %" PRId64
				  " on they differ from the backup; name a new entity with --as",
			copying_target(copying), answer.seq, call->expected + 1);
	}
	if (answer.code == TROUPE_NOT_FOUND && answer.seq > 0) {
		tr_terminal_error("to undo the deletion, run `troupe sweep --free %s` first",
			RT_SHELL_QUOTE(copying_target(copying)));
	}
	troupe_answer_free(&answer);
	return code;
}

/* Sends the pending commands concurrently. Retries may reorder them, so those that failed are then
 * sent again one by one. */
static void copying_send(struct copying *copying)
{
	struct tr_call_group group;
	tr_call_group_begin(&group, copying_hear, copying);
	for (uint32_t i = 0; i < copying->piece_count; i++) {
		tr_call_group_send(&group, copying->client, &copying->pieces[i].call, i);
	}
	tr_call_group_end(&group);
	for (uint32_t i = 0; copying->code == TR_DONE && i < copying->piece_count; i++) {
		if (!copying->pieces[i].done) {
			copying->code = copying_send_alone(copying, &copying->pieces[i].call);
		}
	}
	copying->piece_count = 0;
	rt_arena_reset(&copying->arena);
}

static void copying_add(
	struct copying *copying, const struct ps_record *head, const struct ps_event_out *events)
{
	size_t size = ps_record_size(head, events);
	if (size > PR_PAYLOAD_MAX) {
		copying->err = rt_errinfo_set(&copying->info, RT_E_INVAL,
			"event %" PRIu64 " of %s has %zu bytes, but --only can copy at most %u: "
			"restore with --data instead",
			head->first_seq, copying->options->backup.only, size, PR_PAYLOAD_MAX);
	}
	if (copying->err != RT_OK || copying->code != TR_DONE || copying->client == NULL) {
		return;
	}
	struct piece *piece = &copying->pieces[copying->piece_count++];
	uint8_t *bytes = RT_MUST(rt_arena_alloc(&copying->arena, size));
	ps_record_encode(bytes, head, events);
	*piece = (struct piece){.id = {rt_hash(bytes, size), head->first_seq},
		.call = {.type = copying->target.type,
			.id = copying->target.id,
			.name = AC_COPY_COMMAND,
			.payload = bytes,
			.payload_size = size,
			.command_id = piece->id,
			.command_id_size = sizeof(piece->id),
			.expected = (int64_t)head->first_seq - 1}};
	/* The first command is sent alone, to prove that the target is empty: the expected sequence
	 * number of a later command could also match an entity with other events. */
	if (head->first_seq == 1 || copying->piece_count == CALL_GROUP_CALLS ||
		copying->arena.used_bytes >= CALL_GROUP_BYTES) {
		copying_send(copying);
	}
}

/* Returns the malloc'd field `owners` (whose personal data a record holds) for the copy's first
 * record. If the copy has a new id, the field also gets a hash of the original entity's id, because
 * that id may identify a person whom a later erasure names. */
static struct rt_bytes copying_owners(const struct copying *copying, const struct ps_record *first)
{
	struct rt_bytes owners = rt_bytes_dup(first->owners), type, id;
	uint64_t original;
	ac_pid_split(first->pid, &type, &id);
	if (!rt_bytes_is(id, copying->target.id) && !ac_owners_get(owners, "", &original)) {
		ac_owners_set(&owners, "", ac_id_hash(id));
	}
	return owners;
}

/* Queues a record's events as one copy command, or one by one if they are too large for a call. */
static void copying_take(struct copying *copying, const struct ps_record *record)
{
	uint64_t upto = copying->point->seq != 0 ? copying->point->seq : UINT64_MAX;
	uint32_t count = upto - copying->events < record->event_count
				 ? (uint32_t)(upto - copying->events)
				 : record->event_count;
	struct ps_record head = {.kind = PS_KIND_COMMAND,
		.time_ms = record->time_ms,
		.pid = record->pid,
		.first_seq = record->first_seq,
		.metadata = record->metadata,
		.event_count = count};
	struct rt_arena arena;
	rt_arena_init(&arena, 0, 0);
	const struct ps_event_out *events = RT_MUST(ps_events_of(record, &arena));
	head.event_count = ps_record_size(&head, events) <= PR_PAYLOAD_MAX ? count : 1;
	for (uint32_t i = 0; i < count; i += head.event_count) {
		head.first_seq = record->first_seq + i - copying->expired;
		head.owners = head.first_seq == 1 ? copying_owners(copying, record)
						  : (struct rt_bytes){0};
		copying_add(copying, &head, &events[i]);
		rt_bytes_free(head.owners);
	}
	rt_arena_done(&arena);
	copying->events += count;
	copying->time_ms = record->time_ms;
}

/* Returns an error unless the record has the entity's next events. If the start of the history has
 * expired, the copy begins at the oldest carry (a record whose events hold the whole state). */
static rt_err copying_check(struct copying *copying, const struct ps_record *record)
{
	const char *source = copying->options->backup.only;
	const uint64_t upto = copying->point->seq != 0 ? copying->point->seq : UINT64_MAX;
	char time[RT_INSTANT_CHARS];
	rt_instant_print(record->time_ms, time);
	if (record->boundary == PS_BOUNDARY_ENDS &&
		upto >= record->first_seq + record->event_count - 1) {
		return rt_errinfo_set(&copying->info, RT_E_NOTFOUND,
			"%s was deleted at %s; to copy what it had before, name an earlier time "
			"with --at",
			source, time);
	}
	if (copying->events == 0 && record->boundary == PS_BOUNDARY_BEGINS &&
		record->first_seq <= upto) {
		copying->events = copying->expired = record->first_seq - 1;
	}
	return record->first_seq == copying->events + 1
		       ? RT_OK
		       : rt_errinfo_set(&copying->info, RT_E_NOTFOUND,
				 "a sweep had removed event %" PRIu64
				 " of %s before it was backed up; name an earlier set with "
				 "--backup",
				 copying->events + 1, source);
}

static bool copying_visit(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct copying *copying = arg;
	struct tr_stored stored = {.shard = copying->shard, .offset = offset, .bytes = bytes};
	bool belongs = false;
	copying->err = tr_stored_decode(&stored, &copying->info);
	if (copying->err == RT_OK) {
		copying->err = tr_point_includes(copying->point, &stored, &belongs, &copying->info);
	}
	if (copying->err == RT_OK && belongs && stored.record.event_count > 0 &&
		rt_bytes_equal(stored.record.pid, copying->pid) && offset >= copying->begins) {
		copying->err = tr_erasures_apply(copying->erasures, &stored, &copying->info);
		copying->err = copying->err == RT_OK ? copying_check(copying, &stored.record)
						     : copying->err;
		if (copying->err == RT_OK) {
			copying_take(copying, &stored.record);
		}
	}
	return belongs && copying->err == RT_OK && copying->code == TR_DONE &&
	       (copying->point->seq == 0 || copying->events < copying->point->seq);
}

/* Finds where the last entity with this id begins, since an id may be reused after a deletion. */
static bool copying_find_beginning(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	struct copying *copying = arg;
	struct tr_stored stored = {.shard = copying->shard, .offset = offset, .bytes = bytes};
	struct rt_errinfo ignored = {0}; /* The next pass reports any error. */
	bool belongs = false;
	if (tr_stored_decode(&stored, &ignored) == RT_OK &&
		tr_point_includes(copying->point, &stored, &belongs, &ignored) == RT_OK &&
		belongs && stored.record.event_count > 0 && stored.record.first_seq == 1 &&
		rt_bytes_equal(stored.record.pid, copying->pid)) {
		copying->begins = offset;
	}
	return belongs;
}

static enum tr_exit copying_read(struct copying *copying, struct ps_backup *backup)
{
	uint64_t most = copying->point->most[copying->shard];
	copying->events = copying->expired = 0;
	rt_err err = RT_OK;
	if (copying->client == NULL) {
		err = ps_backup_read(
			backup, copying->shard, 1, copying_find_beginning, copying, &copying->info);
	}
	copying->point->most[copying->shard] = most;
	err = err == RT_OK ? ps_backup_read(backup, copying->shard, 1, copying_visit, copying,
				     &copying->info)
			   : err;
	err = err == RT_OK ? copying->err : err;
	copying->point->most[copying->shard] = most; /* undoes the change by tr_point_includes */
	if (err == RT_OK && (copying->events == 0 || copying->events < copying->point->seq)) {
		err = rt_errinfo_set(&copying->info, RT_E_NOTFOUND,
			"%s has %" PRIu64 " events in %s%s", copying->options->backup.only,
			copying->events, backup->path,
			copying->options->backup.at != NULL && copying->point->seq == 0
				? " at that moment"
				: "");
	}
	if (err == RT_OK && copying->code == TR_DONE && copying->piece_count > 0) {
		copying_send(copying);
	}
	return err != RT_OK ? tr_backup_end(err, &copying->info) : copying->code;
}

static void copying_print(const struct copying *copying)
{
	struct pr_buffer line = {0};
	char time[RT_INSTANT_CHARS];
	rt_instant_print(copying->time_ms, time);
	if (copying->options->json) {
		tr_add_json_string(&line, "{\"ok\":true,\"entity\":", copying_target(copying));
		pr_buffer_printf(&line, ",\"seq\":%" PRIu64 ",\"timeMs\":%" PRIu64 "}",
			copying->events - copying->expired, copying->time_ms);
	} else {
		pr_buffer_printf(&line, "%s has the %" PRIu64 " events that %s had at %s",
			copying_target(copying), copying->events - copying->expired,
			copying->options->backup.only, time);
	}
	(void)tr_print_line(&line);
}

/* Reads the whole history once before it writes anything, so that a damaged backup does not leave
 * half a copy. */
static enum tr_exit copying_run(struct copying *copying, struct ps_backup *backup)
{
	const struct tr_options *options = copying->options;
	char pid[PS_PID_MAX + 1];
	struct tr_entity source;
	if (!tr_entity_of(options->backup.only, &source) ||
		!tr_entity_of(copying_target(copying), &copying->target)) {
		return TR_USAGE;
	}
	if (strcmp(source.type, copying->target.type) != 0) {
		return TR_FAIL(TR_USAGE,
			"--as must name an entity of the same type, %s, but is \"%s\"", source.type,
			options->backup.as);
	}
	snprintf(pid, sizeof(pid), "%s|%s", source.type, source.id);
	copying->pid = rt_bytes_str(pid);
	copying->shard = sh_shard_of(copying->pid, backup->log_count - 1);
	enum tr_exit code = copying_read(copying, backup);
	if (code == TR_DONE) {
		copying->client = tr_client_open(options);
		code = copying->client != NULL ? copying_read(copying, backup) : TR_USAGE;
	}
	copying->pid = (struct rt_bytes){0};
	return code;
}

enum tr_exit tr_copy_entity(const struct tr_options *options, struct ps_backup *backup,
	struct tr_point *point, struct tr_erasures *erasures)
{
	struct copying *copying = RT_MUST(calloc(1, sizeof(*copying)));
	copying->options = options;
	copying->point = point;
	copying->erasures = erasures;
	rt_arena_init(&copying->arena, 0, 0);
	enum tr_exit code = copying_run(copying, backup);
	if (code == TR_DONE) {
		copying_print(copying);
	}
	troupe_client_close(copying->client);
	rt_arena_done(&copying->arena);
	free(copying);
	return code;
}
