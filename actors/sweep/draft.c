/* draft.c - collects the changed records of one entity, and builds its Patch. */
#include <inttypes.h>

#include "actors/call/call.h"
#include "actors/call/copy_command.h"
#include "actors/call/owners.h"
#include "actors/sweep/draft_core.h"
#include "proto/buffer_fields.h"
#include "runtime/base/array.h"

#define PATCH_BYTES (512u << 10) /* limit for a patch's records and sequence numbers */
#define NAMES_BYTES (256u << 10) /* limit for a patch's subjects and field names */
#define SEQ_BYTES   20u
#define SWEEP_SPACE 64 /* bytes by which sweeps may make a patched record longer */

enum {
	PATCH_RECORD = 1,
	PATCH_SUBJECT,
	PATCH_NOTICE,
	PATCH_FOLLOWS_DELETION,
	PATCH_ERASURE,
	PATCH_EVENTS
};

struct ac_draft *ac_draft_new(struct ac_plan *plan, struct rt_bytes pid, uint64_t offset)
{
	struct ac_draft *draft = RT_MUST(calloc(1, sizeof(*draft)));
	struct rt_bytes type, id;
	ac_pid_split(pid, &type, &id);
	const struct ac_marked_type marked = ac_marks_of(&plan->subjects.marks, type);
	draft->pid = pid;
	draft->id_hash = ac_id_hash(id);
	draft->plan = plan;
	/* No two records in the cluster give the same number. */
	draft->number = offset * plan->shard_count + plan->shard;
	draft->type = marked.type;
	if (plan->request->redaction == NULL) {
		draft->personal = marked.personal;
	}
	draft->owners = RT_MUST(calloc(draft->personal.count + 1, sizeof(*draft->owners)));
	draft->texts.entry_size = sizeof(struct draft_text);
	draft->names.entry_size = sizeof(struct draft_name);
	return draft;
}

static void draft_drop_oldest(struct ac_draft *draft)
{
	struct draft_record *oldest = &draft->records[draft->first++];
	draft->bytes -= oldest->packed.size + (size_t)oldest->events * SEQ_BYTES;
	rt_bytes_free(oldest->packed);
	pr_buffer_clear(&oldest->seqs);
}

void ac_draft_forget_records(struct ac_draft *draft)
{
	while (draft->first < draft->count) {
		draft_drop_oldest(draft);
	}
	draft->first = draft->count = 0;
	ac_splices_done(&draft->splices);
}

void ac_draft_free(struct ac_draft *draft)
{
	if (draft == NULL) {
		return;
	}
	ac_draft_forget_records(draft);
	ps_pid_table_clear(&draft->texts);
	ps_pid_table_clear(&draft->names);
	pr_buffer_clear(&draft->old);
	pr_buffer_clear(&draft->insert);
	free(draft->records);
	free(draft->owners);
	free(draft);
}

/* ---- records ---- */

static rt_err draft_take_event(
	struct ac_draft *draft, const struct ps_event *event, struct rt_errinfo *info)
{
	const Troupe__Sweeps__Redaction *redaction = draft->plan->request->redaction;
	const struct draft_visit visit = {.draft = draft, .event = event, .info = info};
	struct ac_fields message;
	if ((redaction != NULL && redaction->seq != draft->seq) ||
		ac_event_is_deleted(event->manifest)) {
		return RT_OK;
	}
	const rt_err err =
		draft->type == NULL ||
				!ac_fields_of(draft->plan->registry, draft->type, event, &message)
			? rt_errinfo_set(info, RT_E_VERSION, "the leader does not know its fields")
			: (redaction != NULL ? ac_draft_redact : ac_draft_erase)(visit, message);
	return err == RT_OK || err == RT_E_AGAIN
		       ? err
		       : rt_errinfo_wrap(info, err, "event %" PRIu64 " (%.*s)", draft->seq,
				 RT_BYTES_ARG(event->manifest));
}

/* Takes ownership of `changed`. Returns how much longer the record gets. */
static ptrdiff_t draft_add_record(struct ac_draft *draft, uint64_t offset,
	const struct ps_record *record, struct draft_record changed)
{
	ptrdiff_t growth;
	/* Until AC_FEATURE_REMOVALS is on, an erasure drops all of the record's metadata, because
	 * older replicas cannot change single keys. */
	changed.packed = ac_splices_pack(&draft->splices, offset, record,
		draft->plan->request->redaction == NULL && !draft->plan->logs, &growth);
	ac_draft_note_kept_keys(draft);
	RT_ARRAY_GROW(draft->records, draft->cap, draft->count + 1);
	draft->records[draft->count++] = changed;
	draft->bytes += changed.packed.size + (size_t)changed.events * SEQ_BYTES;
	while (draft->bytes > PATCH_BYTES && draft->first + 1 < draft->count) {
		draft_drop_oldest(draft);
	}
	return growth;
}

static void draft_begin_record(
	struct ac_draft *draft, uint64_t offset, const struct ps_record *record)
{
	draft->plan->subjects.record_ms = ac_copy_written_ms(record);
	if (record->event_count > 0 &&
		(draft->first_offset == 0 || draft->first_offset == offset)) {
		draft->first_offset = offset;
		ac_draft_take_owners(draft, record);
	}
	if (!draft->plan->logs || draft->plan->request->redaction != NULL ||
		record->event_count == 0 ||
		pr_metadata_parse(record->metadata, &draft->metadata, NULL) != RT_OK) {
		draft->metadata.count = 0;
	}
}

static rt_err draft_take_events(struct ac_draft *draft, const struct ps_record *record,
	struct draft_record *changed, struct rt_errinfo *info)
{
	struct rt_bytes rest = record->events;
	struct ps_event event;
	for (uint64_t seq = record->first_seq; ps_record_next_event(&rest, &event); seq++) {
		const size_t before = draft->splices.count;
		draft->seq = seq;
		RT_TRY(draft_take_event(draft, &event, info));
		if (rest.size == 0) {
			ac_draft_erase_metadata(draft, record);
		}
		if (draft->splices.count > before) {
			pr_buffer_printf(&changed->seqs, ",%" PRIu64, seq);
			changed->events++;
		}
	}
	return RT_OK;
}

rt_err ac_draft_take(
	struct ac_draft *draft, uint64_t offset, struct rt_bytes bytes, struct rt_errinfo *info)
{
	struct draft_record changed = {0};
	struct ps_record record;
	RT_TRY(ps_record_decode(bytes, &record));
	draft_begin_record(draft, offset, &record);
	const rt_err err = draft_take_events(draft, &record, &changed, info);
	if (err != RT_OK || changed.events == 0) {
		pr_buffer_clear(&changed.seqs);
		return err;
	}
	const ptrdiff_t size =
		(ptrdiff_t)bytes.size + draft_add_record(draft, offset, &record, changed);
	const char *process = ac_plan_find_reader(draft->plan, offset, &record);
	if (process != NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"process manager %s has not handled event %" PRIu64
			" yet; see `troupe process list`",
			process, record.first_seq);
	}
	const struct ac_plan_touched *entity = ps_pid_table_find(&draft->plan->touched, record.pid);
	if (entity != NULL && entity->pin != NULL && offset >= entity->pin->offset) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"process manager %s needs event %" PRIu64 " until its run %" PRIu32
			":%" PRIu64 " has ended",
			entity->pin->process, record.first_seq, entity->pin->shard,
			entity->pin->offset);
	}
	return size + SWEEP_SPACE <= PS_RECORD_MAX && draft->bytes <= PATCH_BYTES &&
			       draft->names.bytes <= NAMES_BYTES
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_TOOLARGE,
				 "the change of event %" PRIu64
				 " does not fit into a record of 1 MiB",
				 record.first_seq);
}

void ac_draft_learn(struct ac_draft *draft, uint64_t offset, const struct ps_record *before,
	const struct ps_record *after)
{
	const struct ac_registry *registry = draft->plan->registry;
	struct rt_bytes rest[2] = {before->events, after->events};
	struct ps_event events[2];
	struct ac_fields fields[2];
	draft_begin_record(draft, offset, after);
	while (draft->type != NULL && ps_record_next_event(&rest[0], &events[0]) &&
		ps_record_next_event(&rest[1], &events[1])) {
		if (!ac_event_is_deleted(events[0].manifest) &&
			ac_fields_of(registry, draft->type, &events[0], &fields[0]) &&
			ac_fields_of(registry, draft->type, &events[1], &fields[1])) {
			ac_draft_learn_event(draft, &events[0], fields[0], fields[1]);
		}
	}
}

/* ---- the patch ---- */

static void draft_put_names(const struct ac_draft *draft, bool subjects, struct pr_buffer *notice)
{
	const struct draft_name *name;
	pr_json_raw(notice, subjects ? "subjects" : "fields", "[");
	for (size_t cursor = 0; (name = ps_pid_table_next(&draft->names, &cursor)) != NULL;) {
		if (subjects ? name->is_shown : name->subject == NULL) {
			pr_json_item(notice, name->key);
		}
	}
	pr_buffer_str(notice, "]");
}

rt_err ac_draft_finish(struct ac_draft *draft, struct ac_drafted *out, struct rt_errinfo *info)
{
	const Troupe__Sweeps__Redaction *redaction = draft->plan->request->redaction;
	struct pr_buffer patch = {0}, notice = {0};
	const struct draft_name *name;
	*out = (struct ac_drafted){.seq = draft->seq, .partial = draft->first > 0};
	if (redaction != NULL && !draft->redacted) {
		return rt_errinfo_set(
			info, RT_E_NOTFOUND, "it has no event %" PRIu64, redaction->seq);
	}
	ac_draft_note_expired(draft);
	if (draft->count == 0 && draft->names.count == 0) {
		return RT_OK;
	}
	pr_buffer_str(&notice, "{\"seqs\":[");
	for (size_t i = draft->first; i < draft->count; i++) {
		const struct draft_record *record = &draft->records[i];
		const size_t comma = i == draft->first;
		pr_buffer_bytes(&patch, PATCH_RECORD, record->packed);
		pr_buffer_add(&notice, record->seqs.data + comma, record->seqs.size - comma);
		out->events += record->events;
	}
	pr_buffer_str(&notice, "]");
	draft_put_names(draft, false, &notice);
	draft_put_names(draft, true, &notice);
	pr_buffer_str(&notice, "}");
	for (size_t cursor = 0; (name = ps_pid_table_next(&draft->names, &cursor)) != NULL;) {
		if (name->subject != NULL) {
			pr_buffer_bytes(&patch, PATCH_SUBJECT,
				rt_bytes_of(name->subject->hash, sizeof(name->subject->hash)));
		}
	}
	pr_buffer_bytes(&patch, PATCH_NOTICE, rt_bytes_of(notice.data, notice.size));
	if (draft->plan->request->n_owners > 0) {
		pr_buffer_varint(&patch, PATCH_FOLLOWS_DELETION, 1);
	}
	pr_buffer_varint(&patch, PATCH_ERASURE, draft->plan->request->id);
	pr_buffer_varint(&patch, PATCH_EVENTS, out->events);
	RT_ASSERT(!patch.failed && !notice.failed);
	pr_buffer_clear(&notice);
	out->patch = rt_bytes_of(patch.data, patch.size);
	return RT_OK;
}
