/* lost_parts.c - finds partly restored transactions, by comparing the number of restored events of
 * each transaction with its total. */
#include "cmd/troupe/backup/lost_parts.h"

#include <inttypes.h>
#include <stdio.h>

#include "cmd/troupe/access/escape.h"
#include "persistence/together.h"

#define NAMED_MAX 10u

struct open_transaction {
	struct rt_bytes id;
	char *entity; /* TYPE/ID of the entity of the transaction's first part that was restored */
	uint64_t seq;
	uint32_t events;
};

void tr_lost_parts_take(struct tr_lost_parts *parts, const struct ps_record *record)
{
	struct ps_together together;
	if (record->event_count == 0 || !ps_together_unpack(record->together, &together)) {
		return;
	}
	const struct rt_bytes id = rt_bytes_of(together.id, sizeof(together.id));
	parts->open.entry_size = sizeof(struct open_transaction);
	struct open_transaction *open = ps_pid_table_put(&parts->open, id);
	open->events += record->event_count;
	if (open->events >= together.events) {
		free(open->entity);
		ps_pid_table_remove(&parts->open, id);
	} else if (open->entity == NULL) {
		open->entity = RT_MUST(strndup(rt_bytes_chars(record->pid), record->pid.size));
		open->entity[strcspn(open->entity, "|")] = '/';
		open->seq = record->first_seq;
	}
}

void tr_lost_parts_report(
	const struct tr_lost_parts *parts, bool has_loss, bool json, struct pr_buffer *out)
{
	const struct open_transaction *open;
	size_t count = 0;
	if (json) {
		pr_json_raw(out, "torn", "[");
	} else if (has_loss && parts->open.count > 0) {
		pr_buffer_printf(out,
			"\n%zu transactions lack a part that a sweep has removed; check these "
			"events:",
			parts->open.count);
	}
	for (size_t cursor = 0;
		has_loss && (open = ps_pid_table_next(&parts->open, &cursor)) != NULL; count++) {
		if (json) {
			pr_buffer_str(out, count > 0 ? ",{" : "{");
			pr_json_text(out, "entity", open->entity);
			pr_json_uint(out, "seq", open->seq);
			pr_buffer_str(out, "}");
		} else if (count < NAMED_MAX) {
			tr_escape_printf(out, "%s %s event %" PRIu64, count > 0 ? "," : "",
				open->entity, open->seq);
		}
	}
	pr_buffer_str(out, json ? "]" : count > NAMED_MAX ? " ... (--json lists all)" : "");
}

void tr_lost_parts_done(struct tr_lost_parts *parts)
{
	const struct open_transaction *open;
	for (size_t cursor = 0; (open = ps_pid_table_next(&parts->open, &cursor)) != NULL;) {
		free(open->entity);
	}
	ps_pid_table_clear(&parts->open);
}
