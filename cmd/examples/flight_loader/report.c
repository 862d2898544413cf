/* report.c - formats the state and the diagnostics of a load as JSON. */
#include "cmd/examples/flight_loader/report.h"

static void add_what(struct pr_buffer *out, const struct flight_diagnostic *diagnostic)
{
	enum flight_code code = diagnostic->code;
	struct pr_buffer message = {0};
	pr_buffer_printf(out, "{\"code\":\"%s\",\"severity\":\"%s\",\"file\":\"%s\",\"line\":%u",
		flight_code_name(code),
		flight_code_severity(code) == FLIGHT_WARNING ? "warning" : "error",
		ld_plan_of_assignment(code) ? "assignment" : "ssim", diagnostic->line);
	if (diagnostic->column > 0) {
		pr_buffer_printf(out, ",\"column\":%u", diagnostic->column);
	}
	if (diagnostic->name != NULL) {
		pr_json_text(out, "name", diagnostic->name);
	}
	if (ld_kind_found(diagnostic)) {
		pr_json_text(out, "found", diagnostic->found);
	}
	ld_kind_message(&message, diagnostic);
	pr_json_bytes(out, "message", rt_bytes_of(message.data, message.size));
	pr_buffer_clear(&message);
}

/* Leaves out the assignment rows that matched no leg; add_unmatched lists those separately. */
void ld_report_diagnostics(struct pr_buffer *out, const struct ld_plan *plan)
{
	const char *comma = "";
	pr_buffer_str(out, "[");
	for (uint32_t i = 0; i < plan->diagnostic_count && i < LD_DIAGNOSTICS_MAX; i++) {
		if (plan->diagnostics[i].code != FLIGHT_W_UNMATCHED) {
			pr_buffer_str(out, comma);
			add_what(out, &plan->diagnostics[i]);
			pr_buffer_str(out, "}");
			comma = ",";
		}
	}
	pr_buffer_str(out, "]");
}

static void add_unmatched(struct pr_buffer *out, const struct ld_plan *plan)
{
	const char *comma = "";
	pr_buffer_str(out, "\"unmatchedLines\":[");
	for (uint32_t i = 0; i < plan->diagnostic_count && i < LD_DIAGNOSTICS_MAX; i++) {
		if (plan->diagnostics[i].code == FLIGHT_W_UNMATCHED) {
			pr_buffer_printf(out, "%s%u", comma, plan->diagnostics[i].line);
			comma = ",";
		}
	}
	pr_buffer_str(out, "],");
}

/* Appends each kind of diagnostic once, with its count. */
static void add_kinds(struct pr_buffer *out, const struct ld_kinds *kinds)
{
	pr_buffer_str(out, "\"kinds\":[");
	for (uint32_t i = 0; i < kinds->count; i++) {
		pr_buffer_str(out, i > 0 ? "," : "");
		add_what(out, &kinds->list[i].first);
		pr_buffer_printf(out, ",\"count\":%u}", kinds->list[i].count);
	}
	pr_buffer_str(out, "],");
}

void ld_report(struct pr_buffer *out, const char *state, const struct ld_plan *plan,
	const struct ld_counters *counters, const char *why)
{
	pr_buffer_printf(out,
		"{\"state\":\"%s\",\"type3Records\":%u,\"datedLegs\":%u,\"rows\":%u,"
		"\"unmatched\":%u,\"unassigned\":%u,\"rotations\":%u,\"accepted\":%u,"
		"\"rejectedOverlap\":%u,\"refused\":%u,\"commands\":%u,\"seconds\":%.3f,",
		state, plan->leg_records, plan->leg_count, plan->asked, plan->unmatched,
		ld_plan_unassigned(plan), plan->rotation_count, counters->accepted,
		counters->rejected, counters->refused, counters->commands, counters->seconds);
	if (why != NULL || counters->refused > 0) {
		pr_json_text(out, "error", why != NULL ? why : counters->refusal);
		pr_buffer_str(out, ",");
	}
	if (plan->unmatched > 0) {
		add_unmatched(out, plan);
	}
	pr_buffer_printf(out, "\"wrongRecords\":%u,\"wrongRows\":%u,", plan->wrong_records,
		plan->wrong_rows);
	add_kinds(out, &plan->kinds);
	pr_buffer_str(out, "\"diagnostics\":");
	ld_report_diagnostics(out, plan);
	pr_buffer_str(out, "}");
}
