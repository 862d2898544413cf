/* status.c - completes a node's status for a client of the RPC or the HTTP server. */
#include "cmd/trouped/rpc/rpc_server.h"
#include "proto/status_fields.h"

/* The conventional names of status fields; docs/upgrade.md has the same table. The old names in
 * proto/status_fields.h are public, and nodes and tools of earlier versions read them. So the code
 * keeps those, and the new names are added last, after redaction. */
static const struct {
	const char *old, *usual;
} names[] = {
	{PR_FIELD(troubles), "alerts"},
	{PR_FIELD(callsUnderWay), "callsInFlight"},
	{PR_FIELD(messagesUnderWay), "messagesInFlight"},
	{PR_FIELD(underWay), "inFlight"},
	{PR_FIELD(orders), "commands"},
	{PR_FIELD(behindMs), "lagMs"},
	{PR_FIELD(triesAgain), "retryReason"},
	{PR_FIELD(tries), "attempts"},
	{PR_FIELD(verdict), "result"},
	{PR_FIELD(verdicts), "decisions"},
	{PR_FIELD(spotPages), "inlinePages"},
	{PR_FIELD(woken), "wakeups"},
	{PR_FIELD(handOvers), "leaderTransfers"},
	{PR_FIELD(handOversFailed), "leaderTransfersFailed"},
	{PR_FIELD(ailment), "diskFault"},
};

/* Appends the JSON, adding a copy of each renamed field under its new name. The text is copied, not
 * parsed and printed, so that the old fields keep their order and their digits. */
/* NOLINTNEXTLINE(misc-no-recursion): only "tries" contains a renamed field, and that is a string */
static void status_names_copy(struct rt_bytes json, struct pr_buffer *out)
{
	size_t copied = 0;
	for (size_t at = 0; at < json.size; at++) {
		if (json.data[at] != '"') {
			continue;
		}
		const size_t begin = ++at;
		while (at < json.size && json.data[at] != '"') {
			at += json.data[at] == '\\' ? 2 : 1;
		}
		if (at + 2 >= json.size || json.data[at + 1] != ':') {
			continue;
		}
		const struct rt_bytes key = rt_bytes_of(json.data + begin, at - begin);
		const char *usual = NULL;
		for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
			usual = rt_bytes_is(key, names[i].old) ? names[i].usual : usual;
		}
		/* Copy "releases" unchanged: its keys are users' type names, which must not be
		 * renamed. */
		if (usual == NULL && !rt_bytes_is(key, PR_FIELD(releases))) {
			continue;
		}
		struct rt_bytes value = rt_bytes_of(json.data + at + 2, json.size - at - 2);
		value.size = pr_json_part_size(value);
		at += 1 + value.size;
		pr_buffer_add(out, (const char *)json.data + copied, at + 1 - copied);
		copied = at + 1;
		if (usual != NULL) {
			pr_json_key(out, usual);
			status_names_copy(value, out);
		}
	}
	pr_buffer_add(out, rt_bytes_chars(json) + copied, json.size - copied);
}

void td_status_complete(struct pr_buffer *status, const struct td_view_hooks *views,
	struct td_alerts *alerts, const struct td_caller *caller)
{
	if (views->status != NULL && status->size > 2) {
		status->size--; /* removes the closing brace */
		pr_json_key(status, PR_FIELD(projections));
		views->status(views->arg, status);
		pr_buffer_str(status, "}");
	}
	struct pr_buffer with_alerts = {.failed = status->failed};
	td_alerts_add_to_status(alerts, rt_bytes_of(status->data, status->size), &with_alerts);
	td_auth_redact_status(caller, &with_alerts);
	pr_buffer_clear(status);
	status->failed = with_alerts.failed;
	status_names_copy(rt_bytes_of(with_alerts.data, with_alerts.size), status);
	pr_buffer_clear(&with_alerts);
}
