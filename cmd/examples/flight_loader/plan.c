/* plan.c - reads a schedule and an assignment, and matches them into a plan. */
#include "cmd/examples/flight_loader/plan.h"

#include <stdlib.h>
#include <string.h>

#include "cmd/examples/flight/flight.h"
#include "cmd/examples/flight/ssim.h"
#include "cmd/examples/flight_loader/assignment.h"
#include "cmd/examples/flight_loader/search.h"
#include "runtime/base/array.h"

#define PIECE_BYTES 16384u

/* The state that is needed while a plan is built. */
struct making {
	struct ld_plan *plan;
	struct ld_index index;
	struct ld_names rotations, airplanes;
	/* capacities of the arrays */
	uint32_t leg_cap, row_cap, rotation_cap, airplane_cap, pair_cap;
	bool no_memory;
};

static void plan_note(struct ld_plan *plan, const struct flight_diagnostic *diagnostic)
{
	if (plan->diagnostic_count < LD_DIAGNOSTICS_MAX) {
		plan->diagnostics[plan->diagnostic_count] = *diagnostic;
	}
	plan->diagnostic_count++;
	enum flight_severity severity = flight_code_severity(diagnostic->code);
	plan->severe[severity]++;
	if (severity == FLIGHT_RECORD_REJECTED) {
		*(ld_plan_of_assignment(diagnostic->code) ? &plan->wrong_rows
							  : &plan->wrong_records) += 1;
	}
	ld_kinds_add(&plan->kinds, diagnostic);
}

/* ---- the schedule --------------------------------------------------------------------------- */

static void on_leg(void *arg, const struct flight_dated_leg *leg)
{
	struct making *making = arg;
	struct ld_plan *plan = making->plan;
	if (making->no_memory ||
		!RT_ARRAY_RESERVE(plan->legs, making->leg_cap, plan->leg_count + 1)) {
		making->no_memory = true;
		return;
	}
	plan->legs[plan->leg_count++] = *leg;
}

static void on_diagnostic(void *arg, const struct flight_diagnostic *diagnostic)
{
	struct making *making = arg;
	plan_note(making->plan, diagnostic);
}

static rt_err read_pieces(
	struct cmd_text_file *source, struct flight_ssim *ssim, struct rt_errinfo *info)
{
	char piece[PIECE_BYTES];
	size_t size;
	bool more = true;
	while (more && (size = cmd_text_file_read(source, piece, sizeof(piece))) > 0) {
		more = flight_ssim_read(ssim, piece, size);
	}
	rt_err err = cmd_text_file_check(source, info);
	if (err == RT_E_TOOLARGE || (more && err != RT_OK)) {
		return err;
	}
	flight_ssim_end(ssim);
	return RT_OK;
}

static rt_err read_schedule(
	struct making *making, const struct ld_files *files, struct rt_errinfo *info)
{
	const struct flight_sink sink = {.arg = making, .leg = on_leg, .diagnostic = on_diagnostic};
	struct cmd_text_file *source = NULL;
	RT_TRY(cmd_text_file_open(files->schedule, true, &source, info));
	struct flight_ssim *ssim = RT_MUST(calloc(1, sizeof(*ssim)));
	flight_ssim_init(ssim, &sink, files->horizon);
	rt_err err = read_pieces(source, ssim, info);
	making->plan->leg_records = ssim->leg_records;
	free(ssim);
	cmd_text_file_close(source);
	return err;
}

/* ---- the assignment ------------------------------------------------------------------------- */

static void note_unmatched(
	struct ld_plan *plan, uint32_t line, const struct flight_dated_leg *asked)
{
	char text[LD_ROW_CHARS];
	struct flight_diagnostic fault = {.code = FLIGHT_W_UNMATCHED, .line = line};
	ld_row_print(asked, text);
	ld_fault_set(&fault, NULL, NULL, text);
	plan_note(plan, &fault);
	plan->unmatched++;
}

/* Reserves space for all that one row can add. Returns false if memory is exhausted. */
static bool plan_reserve_row(struct making *making)
{
	struct ld_plan *plan = making->plan;
	return RT_ARRAY_RESERVE(plan->rows, making->row_cap, plan->row_count + 1) &&
	       RT_ARRAY_RESERVE(plan->rotations, making->rotation_cap, plan->rotation_count + 1) &&
	       RT_ARRAY_RESERVE(plan->airplanes, making->airplane_cap, plan->airplane_count + 1) &&
	       RT_ARRAY_RESERVE(plan->pairs, making->pair_cap, plan->pair_count + 1);
}

static uint32_t find_rotation(struct making *making, const char *label)
{
	struct ld_plan *plan = making->plan;
	uint32_t number = ld_names_put(&making->rotations, label, plan->rotation_count);
	if (number == plan->rotation_count) {
		plan->rotations[plan->rotation_count++] =
			(struct ld_rotation){.label = RT_MUST(strdup(label)),
				.first = LD_NONE,
				.last = LD_NONE,
				.airplane = LD_NONE};
	}
	return number;
}

static uint32_t find_airplane(struct making *making, const char *registration)
{
	char capitals[FLIGHT_LABEL_MAX + 1]; /* Registrations are case-insensitive. */
	struct ld_plan *plan = making->plan;
	(void)flight_registration_capitals(registration, capitals);
	uint32_t number = ld_names_put(&making->airplanes, capitals, plan->airplane_count);
	if (number == plan->airplane_count) {
		plan->airplanes[plan->airplane_count++] =
			(struct ld_airplane){.registration = RT_MUST(strdup(registration)),
				.first = LD_NONE,
				.last = LD_NONE};
	}
	return number;
}

static void plan_add_row(struct ld_plan *plan, uint32_t to, uint32_t leg)
{
	uint32_t row = plan->row_count++;
	plan->rows[row] = (struct ld_row){.leg = leg, .next = LD_NONE};
	struct ld_rotation *rotation = &plan->rotations[to];
	*(rotation->first == LD_NONE ? &rotation->first : &plan->rows[rotation->last].next) = row;
	rotation->last = row;
}

static void plan_add_pair(struct ld_plan *plan, uint32_t from, uint32_t to)
{
	uint32_t pair = plan->pair_count++;
	plan->pairs[pair] = (struct ld_pair){.rotation = to, .next = LD_NONE};
	struct ld_airplane *airplane = &plan->airplanes[from];
	*(airplane->first == LD_NONE ? &airplane->first : &plan->pairs[airplane->last].next) = pair;
	airplane->last = pair;
	plan->rotations[to].airplane = from;
}

static void plan_take_row(struct making *making, const struct ld_assignment *asked, uint32_t line)
{
	struct ld_plan *plan = making->plan;
	uint32_t leg = ld_index_take(&making->index, &asked->leg);
	if (leg == LD_NONE) {
		note_unmatched(plan, line, &asked->leg);
		return;
	}
	if (!plan_reserve_row(making)) {
		making->no_memory = true;
		return;
	}
	uint32_t rotation = find_rotation(making, asked->rotation);
	plan_add_row(plan, rotation, leg);
	uint32_t airplane =
		asked->airplane[0] != '\0' ? find_airplane(making, asked->airplane) : LD_NONE;
	if (airplane != LD_NONE && plan->rotations[rotation].airplane != airplane) {
		plan_add_pair(plan, airplane, rotation);
	}
}

static rt_err read_assignment(
	struct making *making, const char *path, bool lenient, struct rt_errinfo *info)
{
	struct ld_csv *table = NULL;
	struct flight_diagnostic fault;
	const char *cells[LD_COLUMNS_MAX];
	struct ld_plan *plan = making->plan;
	rt_err err = ld_csv_open(path, ld_row_columns, &table, &fault, info);
	const uint32_t header_line = fault.line;
	if (err == RT_E_INVAL && header_line > 0) {
		plan_note(plan, &fault);
		return RT_OK;
	}
	RT_TRY(err);
	for (enum ld_got got;
		(got = ld_csv_next(table, cells, &fault)) != LD_END && !making->no_memory;) {
		struct ld_assignment asked;
		plan->asked++;
		if (got == LD_ROW && ld_row_read(cells, &asked, &fault)) {
			plan_take_row(making, &asked, fault.line);
		} else {
			plan_note(plan, &fault);
		}
	}
	err = ld_csv_check(table, info);
	ld_csv_close(table);
	plan->assigned = true;
	if (plan->row_count == 0 && (lenient || plan->wrong_rows == 0)) {
		plan_note(plan,
			&(struct flight_diagnostic){.code = FLIGHT_E_NO_MATCH,
				.line = header_line,
				.expected = plan->asked == 0 ? "rows below the header" : NULL});
	}
	return err;
}

/* ---- building the plan ----------------------------------------------------------------------- */

static rt_err plan_make(
	struct making *making, const struct ld_files *files, struct rt_errinfo *info)
{
	struct ld_plan *plan = making->plan;
	rt_err err = read_schedule(making, files, info);
	if (err != RT_OK) {
		return rt_errinfo_wrap(info, err, "%s", files->schedule);
	}
	if (files->assignment != NULL && ld_plan_good(plan, files->lenient) && !making->no_memory) {
		making->no_memory = !ld_index_init(&making->index, plan->legs, plan->leg_count);
		err = making->no_memory
			      ? RT_OK
			      : read_assignment(making, files->assignment, files->lenient, info);
		if (err != RT_OK) {
			return rt_errinfo_wrap(info, err, "%s", files->assignment);
		}
	}
	return making->no_memory ? rt_errinfo_set(info, RT_E_NOMEM, "out of memory") : RT_OK;
}

rt_err ld_plan_make(const struct ld_files *files, struct ld_plan **out, struct rt_errinfo *info)
{
	struct making making = {.plan = RT_MUST(calloc(1, sizeof(*making.plan)))};
	rt_err err = plan_make(&making, files, info);
	ld_index_done(&making.index);
	ld_names_done(&making.rotations);
	ld_names_done(&making.airplanes);
	if (err != RT_OK) {
		ld_plan_free(making.plan);
		return err;
	}
	*out = making.plan;
	return RT_OK;
}

void ld_plan_free(struct ld_plan *plan)
{
	if (plan == NULL) {
		return;
	}
	for (uint32_t i = 0; i < plan->rotation_count; i++) {
		free(plan->rotations[i].label);
	}
	for (uint32_t i = 0; i < plan->airplane_count; i++) {
		free(plan->airplanes[i].registration);
	}
	free(plan->legs);
	free(plan->rows);
	free(plan->rotations);
	free(plan->airplanes);
	free(plan->pairs);
	free(plan);
}

bool ld_plan_good(const struct ld_plan *plan, bool lenient)
{
	return plan->severe[FLIGHT_FILE_REJECTED] == 0 &&
	       (lenient || plan->severe[FLIGHT_RECORD_REJECTED] == 0) &&
	       (!plan->assigned || plan->row_count > 0);
}

uint32_t ld_plan_unassigned(const struct ld_plan *plan)
{
	return plan->leg_count - plan->row_count;
}

bool ld_plan_of_assignment(enum flight_code code)
{
	return code == FLIGHT_E_ASSIGNMENT_HEADER || code == FLIGHT_E_ASSIGNMENT_ROW ||
	       code == FLIGHT_E_NO_MATCH || code == FLIGHT_W_UNMATCHED;
}
