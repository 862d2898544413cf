/* transfer.c - splits each entity's sorted events into pieces that fit into one call, and sends the
 * pieces of many entities concurrently. */
#include "cmd/troupe/import/transfer.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "actors/call/copy_command.h"
#include "actors/call/sweep_calls.h"
#include "cmd/troupe/backup/call_group.h"
#include "proto/field.h"
#include "proto/shard_offsets.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/assert.h"
#include "runtime/base/clock.h"
#include "runtime/base/hash.h"

#define CAUSES_MAX         16u
#define PAGE_REST_BYTES    128u /* for the fields that a trial adds to a piece */
#define ROUND_PIECES       4096u
#define ROUND_BYTES        (4u * 1024u * 1024u)
/* A read of an entity's stored events shares a message with other calls only if the imported events
 * that it is compared with have at most this size. That bounds the response. */
#define BATCHED_READ_BYTES (16u * 1024u)

/* A piece: consecutive events of one entity that fit into one call. Pieces are sent in rounds of
 * concurrent calls, and a round has at most one piece of each entity. Otherwise, if the cluster
 * already has different events in place of the first piece, the second piece could still pass its
 * check of the expected sequence number. */
struct transfer_piece {
	char type[PR_TYPE_MAX + 1], id[PR_ID_MAX + 1];
	struct rt_bytes rest; /* the events that are not handled yet, as an EventPage */
	uint32_t count;       /* the number of events in `rest` */
	uint64_t next_seq;    /* the sequence number of the first event in `rest` */
	uint64_t stored_seq;  /* the cluster has stored at least this many events of the entity */
	uint64_t first_seq;   /* that of the entity's first event in the input */
	size_t entity_bytes;  /* the size of the entity's pieces so far */
	bool ends_deleted;
	/* True if the imported history may start at next_seq instead of 1: the source of the import
	 * has removed the earlier events, and the cluster has none of the entity's events. */
	bool skips;
	bool refused; /* the entity's further events are refused too */
	/* In a dry run: the cluster lacks this piece's events, so the entity's later events count
	 * as new too. In a trial: the later events are not tried out. */
	bool is_new;
};

struct tr_transfer {
	struct tr_transfer_options is;
	char trial_name[48];
	bool has_more; /* the entity of the last piece has more events */
	/* The last place of each recent type, newest first. A consumer that follows only some types
	 * would not see the order in a chain that runs through the others. */
	struct transfer_cause {
		uint64_t type;
		struct pr_shard_offset place;
	} causes[CAUSES_MAX];
	char depends_on[PR_SHARD_OFFSETS_BYTES];
	uint8_t request[PR_PAYLOAD_MAX]; /* the payload of the call that is being made */
	struct transfer_piece pieces[ROUND_PIECES];
	uint32_t piece_count;
	/* a copy of the last item of `pieces` in the previous round of calls */
	struct transfer_piece last;
	size_t size;
	uint8_t bytes[ROUND_BYTES];

	/* The outcome of the calls that were last sent together, one for each item of `pieces`.
	 * `progressed` is true if at least one did not fail. */
	bool progressed;
	uint32_t failed; /* index in `pieces` of a batch of events whose call has failed */
	int code;        /* the error code of the call for pieces[failed] */
	char error[RT_ERRINFO_TEXT];
};

struct tr_transfer *tr_transfer_new(const struct tr_transfer_options *given)
{
	struct tr_transfer *transfer = RT_MUST(calloc(1, sizeof(*transfer)));
	transfer->is = *given;
	snprintf(transfer->trial_name, sizeof(transfer->trial_name), "%" PRIu64 ".%d",
		rt_clock_now_ns(), (int)getpid());
	return transfer;
}

void tr_transfer_free(struct tr_transfer *transfer)
{
	free(transfer);
}

/* ---- pieces ---- */

/* Returns the event with this sequence number from the piece (one call's worth of an entity's
 * events). If the piece lacks it, returns the piece's first unhandled event. */
static struct pr_event transfer_event_at(const struct transfer_piece *piece, uint64_t seq)
{
	struct rt_bytes rest = piece->rest;
	struct pr_event event;
	seq = seq >= piece->next_seq && seq < piece->next_seq + piece->count ? seq
									     : piece->next_seq;
	while (pr_page_next(&rest, &event) == 1 && event.seq < seq) {
	}
	event.type = rt_bytes_str(piece->type);
	event.id = rt_bytes_str(piece->id);
	return event;
}

/* Removes the next `count` events from `piece`, one entity's batch of events, and adds their number
 * to *counter. */
static void transfer_pass(struct transfer_piece *piece, uint64_t count, uint64_t *counter)
{
	struct rt_bytes item;
	count = count < piece->count ? count : piece->count;
	piece->count -= (uint32_t)count;
	piece->next_seq += count;
	*counter += count;
	for (uint64_t i = 0; piece->count > 0 && i < count; i++) {
		(void)pr_item_next(&piece->rest, 1, &item);
	}
}

static void transfer_offer(struct tr_transfer *transfer, const struct transfer_piece *piece)
{
	if (transfer->is.replacement != NULL && piece->first_seq == 1) {
		const struct pr_event event = transfer_event_at(piece, 0);
		tr_replacement_offer(transfer->is.replacement, &event);
	}
}

static void transfer_note_cause(struct tr_transfer *transfer, const struct transfer_piece *piece,
	struct pr_shard_offset place)
{
	struct transfer_cause *causes = transfer->causes;
	const uint64_t type = rt_hash(piece->type, strlen(piece->type));
	size_t old = 0, size = 0;
	if (transfer->is.mode != TR_TRANSFER_CHAINS) {
		return;
	}
	while (old + 1 < CAUSES_MAX && causes[old].type != type) {
		old++;
	}
	memmove(causes + 1, causes, old * sizeof(*causes));
	causes[0] = (struct transfer_cause){type, place};
	for (size_t i = 0; i < CAUSES_MAX && causes[i].place.offset != 0; i++) {
		size_t first = 0; /* The newest place in a shard stands for the earlier ones. */
		while (causes[first].place.shard != causes[i].place.shard) {
			first++;
		}
		size += first < i ? 0
				  : (size_t)snprintf(transfer->depends_on + size,
					    sizeof(transfer->depends_on) - size, "%s%u:%" PRIu64,
					    i > 0 ? "," : "", causes[i].place.shard,
					    causes[i].place.offset);
	}
}

static void transfer_refuse(
	struct tr_transfer *transfer, struct transfer_piece *piece, uint64_t seq, const char *why)
{
	tr_diagnostics_problem(transfer->is.report, transfer_event_at(piece, seq).offset,
		"%s/%s: %s", piece->type, piece->id, why);
	transfer_offer(transfer, piece);
	piece->refused = true;
	transfer_pass(piece, piece->count, &transfer->is.counts->refused);
}

static bool transfer_is_reading(const struct transfer_piece *piece)
{
	return piece->next_seq <= piece->stored_seq;
}

/* ---- responses ---- */

/* Compares a page of stored events with the piece. Returns false if it is malformed or empty. */
static bool transfer_compare(
	struct tr_transfer *transfer, struct transfer_piece *piece, struct rt_bytes page)
{
	const uint32_t before = piece->count;
	struct pr_event stored;
	char why[RT_ERRINFO_TEXT];
	while (piece->count > 0 && pr_page_next(&page, &stored) == 1 &&
		stored.seq >= piece->next_seq) {
		transfer_pass(piece, stored.seq - piece->next_seq, &transfer->is.counts->removed);
		if (piece->count == 0) {
			break;
		}
		const struct pr_event given = transfer_event_at(piece, piece->next_seq);
		const char *column = tr_types_compare(transfer->is.types, &given, &stored);
		if (column == NULL) {
			transfer_note_cause(transfer, piece,
				(struct pr_shard_offset){stored.shard, stored.offset});
			transfer_pass(piece, 1, &transfer->is.counts->present);
			continue;
		}
		snprintf(why, sizeof(why),
			"the cluster has another event %" PRIu64
			", which differs in %s; see `troupe events "
			"%s/%s --from %" PRIu64 "`%s",
			stored.seq, column, piece->type, piece->id, stored.seq,
			transfer->is.options->import.replace
				? piece->first_seq > 1 ? ". --replace needs the whole history" : ""
				: ". If that was imported by mistake, import the whole history "
				  "with --replace");
		transfer_refuse(transfer, piece, stored.seq, why);
	}
	return piece->count < before;
}

/* Handles a sequence number conflict. A new entity's history may lack its first events only if the
 * source has removed them: it then starts with a carry command, whose events alone give the state,
 * or ends with a tombstone. */
static void transfer_take_conflict(
	struct tr_transfer *transfer, struct transfer_piece *piece, uint64_t stored_seq)
{
	char why[RT_ERRINFO_TEXT];
	piece->stored_seq = stored_seq;
	piece->skips = false;
	if (stored_seq + 1 >= piece->next_seq) {
		return;
	}
	if (stored_seq == 0 && rt_bytes_is(transfer_event_at(piece, 0).by, AC_RETENTION_BY)) {
		piece->skips = true;
	} else if (stored_seq == 0 && piece->ends_deleted) {
		transfer_pass(piece, piece->count - 1, &transfer->is.counts->removed);
		piece->skips = true;
	} else {
		snprintf(why, sizeof(why),
			"event %" PRIu64 " is missing: the cluster has %" PRIu64
			" events, and the input goes on with event %" PRIu64 "%s",
			stored_seq + 1, stored_seq, piece->next_seq,
			piece->ends_deleted
				? "; the source has deleted the entity, so use `troupe delete`"
				: "");
		transfer_refuse(transfer, piece, 0, why);
	}
}

/* Handles input events of an entity that is deleted in the cluster. Its stored events cannot be
 * read, so they cannot be compared with the input. */
static void transfer_take_deleted(struct tr_transfer *transfer, struct transfer_piece *piece,
	const struct troupe_answer *answer)
{
	if (piece->ends_deleted) {
		transfer_pass(piece, piece->count, &transfer->is.counts->present);
	} else if (piece->next_seq + piece->count <= answer->seq) {
		const struct pr_event first = transfer_event_at(piece, 0);
		if (piece->next_seq == piece->first_seq) {
			tr_diagnostics_left_out(transfer->is.report, &first);
		}
		transfer_offer(transfer, piece);
		transfer_pass(piece, piece->count, &transfer->is.counts->removed);
	} else {
		transfer_refuse(transfer, piece, answer->seq, answer->error);
	}
}

/* An entity that is deleted, or lacks the earlier events, is left to the later passes. */
static bool transfer_take_trial(struct tr_transfer *transfer, struct transfer_piece *piece,
	const struct troupe_answer *answer)
{
	if (answer->code == TROUPE_OK || answer->code == TROUPE_NOT_FOUND) {
		piece->is_new = piece->entity_bytes > AC_IMPORT_TRIAL_BYTES;
		if (piece->is_new) {
			tr_diagnostics_notice(transfer->is.report, 0,
				"%s/%s: only its first 64 MiB are tried out; run `troupe rehearse` "
				"afterwards",
				piece->type, piece->id);
		}
		piece->count = 0;
	} else if (answer->code == TROUPE_QUARANTINED || answer->code == TROUPE_INTERNAL ||
		   answer->code == TROUPE_CONFLICT) {
		const char *named = strstr(answer->error, "event ");
		const uint64_t seq =
			named != NULL ? strtoull(named + strlen("event "), NULL, 10) : 0;
		/* The writing pass refuses an entity whose stored events are at fault. */
		(seq > 0 && seq < piece->first_seq ? tr_diagnostics_notice
						   : tr_diagnostics_problem)(transfer->is.report,
			seq >= piece->next_seq ? transfer_event_at(piece, seq).offset : 0,
			"%s/%s: %s%s", piece->type, piece->id, answer->error,
			strstr(answer->error, "with its zone") != NULL &&
					transfer->is.options->import.data_time_zone == NULL
				? "; --data-time-zone names a missing one"
				: "");
		piece->refused = true;
		piece->count = 0;
	}
	return piece->count == 0;
}

/* Updates a piece (one call's worth of an entity's events) from the response to its call. Returns
 * false if the call failed and the piece is unchanged. */
static bool transfer_take(struct tr_transfer *transfer, struct transfer_piece *piece,
	const struct troupe_answer *answer)
{
	if (transfer->is.mode == TR_TRANSFER_RELEASES) {
		piece->is_new = answer->code == TROUPE_OK;
		piece->count = piece->is_new ? 0 : piece->count;
		return piece->is_new;
	}
	if (transfer->is.mode == TR_TRANSFER_TRIES) {
		return transfer_take_trial(transfer, piece, answer);
	}
	if (answer->code == TROUPE_OK && transfer_is_reading(piece)) {
		return transfer_compare(transfer, piece, tr_payload(answer));
	}
	if (answer->code == TROUPE_OK) {
		piece->is_new = transfer->is.mode == TR_TRANSFER_COMPARES;
		transfer_note_cause(
			transfer, piece, (struct pr_shard_offset){answer->shard, answer->offset});
		transfer_pass(piece, piece->count, &transfer->is.counts->written);
	} else if (answer->code == TROUPE_CONFLICT) {
		transfer_take_conflict(transfer, piece, answer->seq);
	} else if (answer->code == TROUPE_NOT_FOUND && answer->seq > 0) {
		transfer_take_deleted(transfer, piece, answer);
	} else if (answer->code == TROUPE_BAD_REQUEST || answer->code == TROUPE_QUARANTINED) {
		transfer_refuse(transfer, piece, answer->seq, answer->error);
	} else {
		return false;
	}
	return true;
}

static void transfer_hear(void *arg, uint32_t index, const struct troupe_answer *answer)
{
	struct tr_transfer *transfer = arg;
	if (transfer_take(transfer, &transfer->pieces[index], answer)) {
		transfer->progressed = true;
		return;
	}
	transfer->failed = index;
	transfer->code = answer->code;
	snprintf(transfer->error, sizeof(transfer->error), "%s", answer->error);
}

/* ---- rounds ---- */

/* Builds the next call for a piece (consecutive events of one entity). A dry run sends the import
 * command without its events, so that nothing is written but the response is the same. */
static struct troupe_call transfer_call(
	struct tr_transfer *transfer, const struct transfer_piece *piece)
{
	uint8_t *request = transfer->request;
	const struct tr_options *options = transfer->is.options;
	struct troupe_call call = {.type = piece->type, .id = piece->id};
	if (transfer->is.mode == TR_TRANSFER_RELEASES) {
		return (struct troupe_call){.kind = TROUPE_STATE,
			.type = piece->type,
			.id = piece->id,
			.name = AC_IMPORT_COMMAND,
			.payload = AC_IMPORT_RELEASE,
			.payload_size = 1,
			.expected = -1};
	}
	if (transfer->is.mode == TR_TRANSFER_TRIES) {
		const struct pr_page page = {.position = rt_bytes_str(transfer->trial_name),
			.next_seq = piece->first_seq,
			.more = transfer->has_more &&
				piece == &transfer->pieces[transfer->piece_count - 1] &&
				piece->entity_bytes <= AC_IMPORT_TRIAL_BYTES};
		call.kind = TROUPE_STATE;
		call.name = AC_IMPORT_COMMAND;
		call.payload = request;
		call.payload_size =
			(size_t)(pr_page_rest_put(rt_bytes_put(request, piece->rest), &page) -
				 request);
		call.expected = -1;
		return call;
	}
	if (transfer_is_reading(piece)) {
		Troupe__ReadEvents read = TROUPE__READ_EVENTS__INIT;
		read.from_seq = piece->next_seq;
		read.limit = piece->count;
		call.kind = TROUPE_EVENTS;
		call.payload = request;
		call.payload_size = troupe__read_events__pack(&read, request);
		call.expected = -1;
		return call;
	}
	call.name = options->import.react ? AC_IMPORT_AND_REACT_COMMAND : AC_IMPORT_COMMAND;
	call.payload = piece->rest.data;
	call.depends_on = transfer->is.mode == TR_TRANSFER_CHAINS ? transfer->depends_on : NULL;
	call.payload_size = transfer->is.mode == TR_TRANSFER_COMPARES ? 0 : piece->rest.size;
	call.expected = piece->skips ? 0 : (int64_t)piece->next_seq - 1;
	return call;
}

/* Makes the next call for each unfinished piece (consecutive events of one entity). Returns false
 * if all pieces are finished. */
static bool transfer_step(struct tr_transfer *transfer, bool may_batch)
{
	struct tr_call_group group;
	bool any = false;
	transfer->progressed = false;
	transfer->code = TROUPE_OK;
	tr_call_group_begin(&group, transfer_hear, transfer);
	for (uint32_t i = 0; i < transfer->piece_count; i++) {
		const struct transfer_piece *piece = &transfer->pieces[i];
		if (piece->count == 0) {
			continue;
		}
		const struct troupe_call call = transfer_call(transfer, piece);
		if (may_batch && call.kind == TROUPE_EVENTS &&
			piece->rest.size <= BATCHED_READ_BYTES) {
			tr_call_group_send_read(&group, transfer->is.client, &call, i);
		} else {
			tr_call_group_send(&group, transfer->is.client, &call, i);
		}
		any = true;
	}
	tr_call_group_end(&group);
	return any;
}

/* Calls that fail, as by a timeout, are retried as long as other calls succeed: a slow cluster is
 * not a failure. */
enum tr_exit tr_transfer_flush(struct tr_transfer *transfer)
{
	bool may_batch = true;
	while (transfer_step(transfer, may_batch)) {
		if (transfer->progressed) {
			continue;
		}
		/* Retry the reads of stored events one by one. Those events may be far larger than
		 * the ones being imported, and may have exceeded the size limit of a batch's
		 * response. */
		if (may_batch && transfer_is_reading(&transfer->pieces[transfer->failed])) {
			may_batch = false;
			continue;
		}
		const struct troupe_answer answer = {
			.code = transfer->code, .error = transfer->error};
		tr_diagnostics_clear_progress(transfer->is.report);
		return answer.code == TROUPE_OK ? tr_client_malformed()
						: tr_client_report(transfer->is.options, &answer);
	}
	if (transfer->piece_count > 0) {
		transfer->last = transfer->pieces[transfer->piece_count - 1];
	}
	transfer->piece_count = 0;
	transfer->size = 0;
	transfer->has_more = false;
	return transfer->is.mode == TR_TRANSFER_CHAINS && transfer->last.refused ? TR_REFUSED
										 : TR_DONE;
}

static void transfer_begin_piece(
	struct tr_transfer *transfer, const struct pr_event *event, bool goes_on)
{
	struct transfer_piece *piece = &transfer->pieces[transfer->piece_count++];
	*piece = (struct transfer_piece){.rest = rt_bytes_of(transfer->bytes + transfer->size, 0),
		.next_seq = event->seq,
		.first_seq = goes_on ? transfer->last.first_seq : event->seq,
		.entity_bytes = goes_on ? transfer->last.entity_bytes : 0,
		.stored_seq = goes_on ? transfer->last.stored_seq : 0};
	rt_bytes_put(piece->type, event->type);
	rt_bytes_put(piece->id, event->id);
	transfer->is.counts->entities += !goes_on;
}

enum tr_exit tr_transfer_add(struct tr_transfer *transfer, const struct pr_event *event)
{
	struct pr_event item = *event;
	item.type = item.id = (struct rt_bytes){0};
	const size_t size = pr_event_body_size(&item);
	const struct transfer_piece *open = transfer->piece_count > 0
						    ? &transfer->pieces[transfer->piece_count - 1]
						    : &transfer->last;
	const bool goes_on =
		rt_bytes_is(event->id, open->id) && rt_bytes_is(event->type, open->type);
	if (transfer->piece_count > 0 &&
		(goes_on ? open->count == AC_IMPORT_EVENTS_MAX ||
					open->rest.size + size + PR_EVENT_HEAD + PAGE_REST_BYTES >
						PR_PAYLOAD_MAX
			 : transfer->piece_count == ROUND_PIECES ||
					transfer->is.mode == TR_TRANSFER_CHAINS ||
					transfer->size + PR_PAYLOAD_MAX > ROUND_BYTES)) {
		transfer->has_more = goes_on;
		const enum tr_exit code = tr_transfer_flush(transfer);
		if (code != TR_DONE) {
			return code;
		}
	}
	if (goes_on && transfer->piece_count == 0 &&
		(transfer->last.refused || transfer->last.is_new)) {
		++*(transfer->last.refused ? &transfer->is.counts->refused
					   : &transfer->is.counts->written);
		return TR_DONE;
	}
	if (!goes_on || transfer->piece_count == 0) {
		transfer_begin_piece(transfer, event, goes_on);
	}
	struct transfer_piece *piece = &transfer->pieces[transfer->piece_count - 1];
	const uint8_t *end = pr_event_put(transfer->bytes + transfer->size, &item, size);
	transfer->size = (size_t)(end - transfer->bytes);
	piece->rest.size = (size_t)(end - piece->rest.data);
	piece->count++;
	piece->entity_bytes += size;
	piece->ends_deleted = ac_event_is_deleted(event->manifest);
	return TR_DONE;
}
