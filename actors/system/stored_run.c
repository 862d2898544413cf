/* stored_run.c - decodes Head and Op rows, and finds the entities that an operation addresses. */
#include "actors/system/stored_run.h"

#include "proto/validate.h"

bool ac_stored_row_peek(const struct ps_timer *timer, struct ac_stored_row *out)
{
	const size_t prefix = strlen(AC_RUN_PID_PREFIX);
	char text[PS_TIMER_NAME_MAX];
	*out = (struct ac_stored_row){0};
	if (!rt_bytes_has_prefix(timer->pid, AC_RUN_PID_PREFIX) ||
		!ac_run_name_parse(timer->name, &out->name) || out->name.offset == 0) {
		return false;
	}
	struct ac_run_name head = out->name;
	head.op = AC_RUN_NO_OP;
	out->run = rt_bytes_of(timer->name.data, ac_run_name_print(&head, text).size);
	out->entity = rt_bytes_of(timer->pid.data + prefix, timer->pid.size - prefix);
	return true;
}

bool ac_stored_row_unpack(const struct ps_timer *timer, struct ac_stored_row *row)
{
	if (timer->due_ms == 0) {
		return true;
	}
	if (row->name.op != AC_RUN_NO_OP) {
		row->own =
			pr_validate_unpack_large(&troupe__rows__op__descriptor, NULL, timer->what);
		row->ops = &row->own;
		row->op_count = row->own != NULL;
		return row->own != NULL;
	}
	row->head = pr_validate_unpack_large(&troupe__rows__head__descriptor, NULL, timer->what);
	if (row->head != NULL) {
		row->ops = row->head->ops;
		row->op_count = row->head->n_ops;
	}
	return row->head != NULL;
}

void ac_stored_row_done(struct ac_stored_row *row)
{
	troupe__rows__head__free_unpacked(row->head, NULL);
	troupe__rows__op__free_unpacked(row->own, NULL);
	*row = (struct ac_stored_row){0};
}

/* Adds "type|id" to the targets, unless it is too long to be any entity's persistence id. */
static void targets_add(struct ac_op_targets *targets, struct rt_bytes type, struct rt_bytes id)
{
	if (type.size + 1 + id.size <= PS_PID_MAX) {
		uint8_t *text = (uint8_t *)targets->text[targets->count];
		uint8_t *bar = rt_bytes_put(text, type);
		*bar = '|';
		targets->pids[targets->count++] =
			rt_bytes_of(text, (size_t)(rt_bytes_put(bar + 1, id) - text));
	}
}

void ac_op_find_targets(const Troupe__Rows__Op *op, struct ac_op_targets *out)
{
	struct rt_errinfo info = {0};
	struct pr_parts parts;
	out->count = 0;
	if (ac_op_is_command(op) && strcmp(op->name, PR_TOGETHER_COMMAND) == 0 &&
		pr_parts_read(rt_bytes_of(op->payload.data, op->payload.len), 1, &parts, &info) ==
			RT_OK) {
		for (uint32_t i = 0; i < parts.count; i++) {
			targets_add(out, parts.at[i].type, parts.at[i].id);
		}
	} else if (ac_op_is_command(op) || ac_op_is_wait(op)) {
		targets_add(out, rt_bytes_str(op->type), rt_bytes_of(op->id.data, op->id.len));
	}
}
