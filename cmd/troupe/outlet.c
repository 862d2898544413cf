/* outlet.c - troupe outlet: adds, lists and controls the outlets that publish events to Kafka and
 * to webhooks. */
#include "cmd/troupe/outlet.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

#include "actors/module/outlet_url.h"
#include "actors/system/consumer_table.h"
#include "cmd/json_names.h"
#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/table.h"
#include "proto/consumers.pb-c.h"
#include "proto/pack.h"
#include "proto/troupe.pb-c.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"
#include "runtime/base/text.h"

#define COMPACTED  "its topic is compacted, so Kafka keeps only the last event of each key"
#define ONE_COPY   "its topic has one replica, so a broker's crash can lose or repeat events"
#define READ_MS    300u /* by then a new outlet knows whether events are waiting */
#define LOOK_MS    50u
/* how long to wait for a node to take a new outlet; nodes look for new outlets every second */
#define NO_NODE_MS 3000u

/* Calls the consumer service about outlets. The caller frees *out, which is NULL on failure. */
static enum tr_exit outlet_call(const struct tr_options *options, const char *name,
	const char *command, Troupe__Consumers__Ask *ask, Troupe__Consumers__Listing **out)
{
	ask->kind = cmd_text_field("outlet");
	const struct rt_bytes payload = pr_pack(&ask->base);
	struct troupe_call call =
		tr_json_call(strcmp(command, "List") == 0 ? TROUPE_QUERY : TROUPE_COMMAND,
			AC_CONSUMERS_TYPE, name, command, payload);
	struct troupe_answer answer;
	call.json = false;
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	*out = code == TR_DONE ? pr_validate_unpack_large(&troupe__consumers__listing__descriptor,
					 NULL, tr_payload(&answer))
			       : NULL;
	if (code == TR_REFUSED) {
		tr_terminal_error("refused: %s", answer.error);
	}
	troupe_answer_free(&answer);
	rt_bytes_free(payload);
	return code == TR_DONE && *out == NULL ? tr_client_malformed() : code;
}

/* ---- printing ---- */

void tr_outlet_add_detail(struct pr_buffer *out, const char *label, const char *text)
{
	if (text[0] != '\0') {
		tr_escape_printf(out, "  %-11s %s", label, text);
		pr_buffer_str(out, "\n");
	}
}

void tr_outlet_add_names(struct pr_buffer *out, const char *label, char **names, size_t count)
{
	struct pr_buffer list = {0};
	for (size_t i = 0; i < count; i++) {
		pr_buffer_printf(&list, "%s%s", i > 0 ? ", " : "", names[i]);
	}
	pr_buffer_add(&list, "", 1);
	tr_outlet_add_detail(out, label, list.data);
	pr_buffer_clear(&list);
}

static const struct tr_column outlet_columns[] = {{"OUTLET", 20, TR_COLUMN_FIXED},
	{"STATE", 15, TR_COLUMN_STATE | TR_COLUMN_FIXED | TR_COLUMN_TIGHT},
	{"DONE", 14, TR_COLUMN_NUMBER | TR_COLUMN_TIGHT | TR_COLUMN_SPARE},
	{"WAITING", 10, TR_COLUMN_NUMBER | TR_COLUMN_TIGHT},
	{"OLDEST", 10, TR_COLUMN_NUMBER | TR_COLUMN_TIGHT}, {"TO", 0, TR_COLUMN_WRAP}, {0}};

static void outlet_add_row(
	struct tr_table *table, const Troupe__Consumers__Consumer *outlet, bool details)
{
	const bool is_well = strcmp(outlet->state, "running") == 0 && outlet->connected;
	tr_table_text(table, outlet->name);
	tr_table_text(table, strcmp(outlet->state, "no worker") == 0 ? "no node" : outlet->state);
	tr_table_count(table, outlet->done);
	tr_table_count(table, outlet->lag_events);
	tr_table_text(table,
		outlet->lag_events > 0 ? tr_format_time((double)outlet->lag_ms * 1000).text : "-");
	tr_table_text(table, outlet->url);
	struct pr_buffer *out = tr_table_below(table);
	tr_outlet_add_detail(out, "at", outlet->stopped_event);
	tr_outlet_add_detail(
		out, is_well ? "last error" : "error", details || !is_well ? outlet->error : "");
	tr_outlet_add_detail(out, "warning", details && outlet->compacted ? COMPACTED : "");
	tr_outlet_add_detail(out, "warning", details && outlet->unreplicated ? ONE_COPY : "");
	if (details && outlet->outlet != NULL) {
		tr_outlet_add_detail(out, "mapper", outlet->outlet->mapper);
		tr_outlet_add_detail(out, "batch", outlet->outlet->single ? "single events" : "");
		tr_outlet_add_detail(out, "leaves out",
			outlet->outlet->without_personal ? "personal fields" : "");
		tr_outlet_add_detail(
			out, "leaves out", outlet->outlet->skip_imported ? "imported events" : "");
	}
	if (details) {
		tr_outlet_add_names(out, "types", outlet->types, outlet->n_types);
		tr_outlet_add_names(out, "events", outlet->events, outlet->n_events);
		tr_outlet_add_detail(out, "tag", outlet->tag);
		tr_outlet_add_detail(out, "format", outlet->cloudevents ? "CloudEvents" : "");
		for (size_t i = 0; i < outlet->n_owners; i++) {
			tr_outlet_add_detail(out,
				outlet->owners[i]->shards > 0 ? "runs on" : "standby",
				outlet->owners[i]->worker);
		}
		tr_outlet_add_detail(out, "position", outlet->position);
	}
}

void tr_outlet_add_json(struct pr_buffer *out, const ProtobufCMessage *message)
{
	struct pr_buffer text = {0};
	pr_json_print_message(message, &text);
	json_t *given = cmd_json_take(&text), *named = cmd_json_camel_case(given);
	char *line = json_dumps(named, JSON_COMPACT);
	pr_buffer_printf(out, "%s\n", cmd_text_field(line));
	free(line);
	json_decref(named);
	json_decref(given);
}

static void outlet_print(
	const struct tr_options *options, const Troupe__Consumers__Listing *listing, bool details)
{
	struct pr_buffer out = {0};
	struct tr_table table = {.columns = outlet_columns, .noun = "outlets"};
	for (size_t i = 0; i < listing->n_consumers; i++) {
		if (options->json) {
			tr_outlet_add_json(&out, &listing->consumers[i]->base);
		} else {
			outlet_add_row(&table, listing->consumers[i], details);
		}
	}
	if (!options->json) {
		tr_table_end(&table, &out);
	}
	(void)tr_print_text(&out);
}

/* ---- add ---- */

void tr_outlet_split(const struct tr_texts *texts, char ***names, size_t *count)
{
	for (uint32_t i = 0; i < texts->count; i++) {
		const char *list = texts->at[i];
		for (struct rt_bytes item; rt_text_next_item(&list, &item);) {
			item = rt_text_trim(item);
			*names = RT_MUST(realloc(*names, (*count + 1) * sizeof(**names)));
			(*names)[(*count)++] = RT_MUST(strndup(rt_bytes_chars(item), item.size));
		}
	}
}

void tr_outlet_free_names(char **names, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		free(names[i]);
	}
	free(names);
}

static bool outlet_lists(char *const *names, size_t count, const char *name)
{
	while (count > 0 && strcmp(names[count - 1], name) != 0) {
		count--;
	}
	return count > 0;
}

/* Returns true if `type` is declared, or if one of the outlet's types declares `event`. Pass NULL
 * for the argument that is not to be checked. */
static bool outlet_is_declared(const Troupe__Consumers__Outlet *outlet,
	const Troupe__TypeList *declared, const char *type, const char *event)
{
	bool found = false;
	for (size_t i = 0; !found && i < declared->n_types; i++) {
		const Troupe__AggregateType *one = declared->types[i];
		const bool followed = outlet->n_types == 0 ||
				      outlet_lists(outlet->types, outlet->n_types, one->name);
		found = type != NULL && strcmp(one->name, type) == 0;
		for (size_t k = 0; event != NULL && followed && k < one->n_events; k++) {
			found = found || strcmp(one->events[k]->name, event) == 0;
		}
	}
	return found;
}

/* Checks that the filter's types and events exist. With a misspelled filter, the outlet would
 * publish nothing and raise no alert. */
static enum tr_exit outlet_check_filter(
	const struct tr_options *options, const Troupe__Consumers__Outlet *outlet)
{
	const struct troupe_call call = {.kind = TROUPE_TYPES, .expected = -1};
	struct troupe_answer answer;
	enum tr_exit code = tr_client_call_once(options, &call, &answer);
	Troupe__TypeList *declared =
		code == TR_DONE ? pr_validate_unpack_large(
					  &troupe__type_list__descriptor, NULL, tr_payload(&answer))
				: NULL;
	troupe_answer_free(&answer);
	if (declared == NULL) {
		return code == TR_DONE ? tr_client_malformed() : code;
	}
	for (size_t i = 0; code == TR_DONE && i < outlet->n_types; i++) {
		if (!outlet_is_declared(outlet, declared, outlet->types[i], NULL)) {
			code = TR_FAIL(TR_USAGE,
				"there is no type \"%s\"; see troupe types, or add --force if it "
				"will be "
				"deployed later",
				outlet->types[i]);
		}
	}
	for (size_t i = 0; code == TR_DONE && i < outlet->n_events; i++) {
		if (!outlet_is_declared(outlet, declared, NULL, outlet->events[i])) {
			code = TR_FAIL(TR_USAGE,
				"none of the outlet's types has an event \"%s\"; see troupe "
				"describe TYPE, "
				"or add --force if it will be deployed later",
				outlet->events[i]);
		}
	}
	if (code == TR_DONE && outlet->mapper[0] != '\0' &&
		!outlet_is_declared(outlet, declared, outlet->mapper, NULL)) {
		code = TR_FAIL(TR_USAGE,
			"there is no mapper \"%s\"; start its worker, or add --force",
			outlet->mapper);
	}
	troupe__type_list__free_unpacked(declared, NULL);
	return code;
}

/* Returns true if the destination is reached, or has nothing to be tried with. A webhook counts as
 * connected after a delivery without events, for which no request is sent. */
static bool outlet_is_tried(const Troupe__Consumers__Consumer *outlet, uint64_t connected_ms)
{
	return outlet->connected && (outlet->done > 0 || ac_outlet_url_is_kafka(outlet->url) ||
					    (outlet->lag_events == 0 && outlet->in_flight == 0 &&
						    connected_ms >= READ_MS));
}

/* Waits until a node has tried the new outlet's destination. Reports a failure, and returns false. */
static bool outlet_await_connection(
	const struct tr_options *options, Troupe__Consumers__Listing **listing)
{
	const uint64_t since_ms = rt_clock_now_ms();
	Troupe__Consumers__Ask ask = TROUPE__CONSUMERS__ASK__INIT;
	for (uint64_t connected_ms = 0; (*listing)->n_consumers > 0;) {
		const Troupe__Consumers__Consumer *outlet = (*listing)->consumers[0];
		const uint64_t waited_ms = rt_clock_now_ms() - since_ms;
		Troupe__Consumers__Listing *next = NULL;
		if (outlet->compacted) {
			tr_terminal_error("warning: " COMPACTED);
		}
		if (outlet->unreplicated) {
			tr_terminal_error("warning: " ONE_COPY);
		}
		if (outlet_is_tried(outlet, connected_ms) || strcmp(outlet->state, "paused") == 0) {
			return true;
		}
		if (outlet->error[0] != '\0' ||
			waited_ms >= (outlet->n_owners == 0 ? NO_NODE_MS : options->timeout_ms)) {
			tr_terminal_error("the outlet is added, but does not publish yet: %s",
				outlet->error[0] != '\0' ? outlet->error
				: outlet->n_owners == 0 ? "no node has the role effects; start one "
							  "with --effects-allow"
							: "its destination has not responded");
			return false;
		}
		connected_ms += outlet->connected ? LOOK_MS : 0;
		uv_sleep(LOOK_MS);
		if (outlet_call(options, options->words[0], "List", &ask, &next) != TR_DONE) {
			return false;
		}
		troupe__consumers__listing__free_unpacked(*listing, NULL);
		*listing = next;
	}
	return false;
}

enum tr_exit tr_outlet_add(const struct tr_options *options)
{
	Troupe__Consumers__Outlet outlet = TROUPE__CONSUMERS__OUTLET__INIT;
	Troupe__Consumers__Ask ask = TROUPE__CONSUMERS__ASK__INIT;
	Troupe__Consumers__Listing *listing = NULL;
	const char *start = cmd_text_field(options->outlet.start);
	if (options->to == NULL) {
		return TR_FAIL(TR_USAGE,
			"outlet add needs --to, such as --to kafka://broker:9092/events "
			"or --to https://hooks.example/events");
	}
	outlet.url = cmd_text_field(options->to);
	outlet.tag = cmd_text_field(options->tag);
	outlet.start = cmd_text_field(tr_is_beginning(start) ? ""
				      : tr_is_end(start)     ? "now"
							     : start);
	outlet.cloudevents = options->outlet.cloudevents;
	outlet.single = options->outlet.single;
	outlet.skip_imported = options->outlet.skip_imported;
	outlet.without_personal = options->outlet.without_personal;
	outlet.mapper = cmd_text_field(options->outlet.mapper);
	outlet.batch =
		options->outlet.batch < UINT32_MAX ? (uint32_t)options->outlet.batch : UINT32_MAX;
	tr_outlet_split(&options->outlet.types, &outlet.types, &outlet.n_types);
	tr_outlet_split(&options->outlet.events, &outlet.events, &outlet.n_events);
	ask.outlet = &outlet;
	enum tr_exit code =
		options->force || outlet.n_types + outlet.n_events + strlen(outlet.mapper) == 0
			? TR_DONE
			: outlet_check_filter(options, &outlet);
	bool is_on = true;
	if (code == TR_DONE && ac_outlet_is_shaped(&outlet)) {
		code = tr_client_has_feature(options, AC_FEATURE_INLETS, &is_on);
	}
	if (code == TR_DONE && !is_on) {
		code = TR_FAIL(TR_USAGE, "these settings are off " AC_INLETS_ARE_OFF);
	}
	code = code == TR_DONE ? outlet_call(options, options->words[0], "Add", &ask, &listing)
			       : code;
	if (listing != NULL) {
		code = !outlet_await_connection(options, &listing) && options->outlet.check
			       ? TR_UNAVAILABLE
			       : code;
		outlet_print(options, listing, false);
	}
	troupe__consumers__listing__free_unpacked(listing, NULL);
	tr_outlet_free_names(outlet.types, outlet.n_types);
	tr_outlet_free_names(outlet.events, outlet.n_events);
	return code;
}

/* ---- the other subcommands ---- */

enum tr_exit tr_outlet(const struct tr_options *options)
{
	static const struct {
		const char *verb, *command;
	} commands[] = {{"list", "List"}, {"status", "List"}, {"pause", "Pause"},
		{"resume", "Resume"}, {"skip", "Skip"}, {"take-over", "Order"},
		{"remove", "Remove"}};
	const char *verb = strchr(options->command->name, ' ') + 1;
	const char *name = options->word_count > 0 ? options->words[0] : "all";
	const bool details = strcmp(verb, "status") == 0;
	Troupe__Consumers__Ask ask = TROUPE__CONSUMERS__ASK__INIT;
	Troupe__Consumers__Listing *listing = NULL;
	size_t i = 0;
	while (i + 1 < sizeof(commands) / sizeof(commands[0]) &&
		strcmp(commands[i].verb, verb) != 0) {
		i++;
	}
	ask.verb = cmd_text_field(strcmp(commands[i].command, "Order") == 0 ? verb : "");
	enum tr_exit code = outlet_call(options, name, commands[i].command, &ask, &listing);
	if (listing != NULL && strcmp(verb, "remove") == 0) {
		struct pr_buffer line = {0};
		tr_add_json_string(&line, "{\"removed\":", name);
		pr_buffer_str(&line, "}");
		(void)tr_print_line(&line);
	} else if (listing != NULL && details && listing->n_consumers == 0) {
		code = TR_FAIL(TR_USAGE, "there is no outlet \"%s\"; see troupe outlet list", name);
	} else if (listing != NULL) {
		outlet_print(options, listing, details);
	}
	troupe__consumers__listing__free_unpacked(listing, NULL);
	return code;
}
