/* inlet.c - troupe inlet: adds, lists and controls the inlets, and their parked messages. */
#include <inttypes.h>
#include <uv.h>

#include "actors/inlets/rules.h"
#include "cmd/text.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/format.h"
#include "cmd/troupe/map_option.h"
#include "cmd/troupe/outlet.h"
#include "cmd/troupe/sweep/sweep.h"
#include "cmd/troupe/table.h"
#include "proto/pack.h"
#include "proto/validate.h"
#include "runtime/base/clock.h"
#include "runtime/base/instant.h"

#define LOOK_MS    50u
#define NO_NODE_MS 3000u /* nodes look for new inlets every second */

/* Calls the service, and replaces *listing with its response, or with NULL. */
static enum tr_exit inlet_call(const struct tr_options *options, const char *name,
	const Troupe__Inlets__Ask *ask, Troupe__Inlets__Listing **listing)
{
	const struct rt_bytes payload = pr_pack(&ask->base);
	const bool reads = strcmp(name, "List") == 0 || strcmp(name, "Parked") == 0;
	struct troupe_call call = tr_json_call(reads ? TROUPE_QUERY : TROUPE_COMMAND,
		AC_INLETS_TYPE, options->word_count > 0 ? options->words[0] : "all", name, payload);
	struct troupe_answer answer;
	call.json = false;
	const enum tr_exit code = tr_client_call_once(options, &call, &answer);
	troupe__inlets__listing__free_unpacked(*listing, NULL);
	*listing = code == TR_DONE ? pr_validate_unpack_large(&troupe__inlets__listing__descriptor,
					     NULL, tr_payload(&answer))
				   : NULL;
	if (code == TR_REFUSED) {
		tr_terminal_error("refused: %s", answer.error);
	}
	troupe_answer_free(&answer);
	rt_bytes_free(payload);
	return code == TR_DONE && *listing == NULL ? tr_client_malformed() : code;
}

/* ---- printing ---- */

static const struct tr_column inlet_columns[] = {{"INLET", 20, TR_COLUMN_FIXED},
	{"STATE", 8, TR_COLUMN_STATE | TR_COLUMN_FIXED | TR_COLUMN_TIGHT},
	{"DONE", 14, TR_COLUMN_NUMBER | TR_COLUMN_TIGHT | TR_COLUMN_SPARE},
	{"WAITING", 10, TR_COLUMN_NUMBER | TR_COLUMN_TIGHT},
	{"PARKED", 8, TR_COLUMN_NUMBER | TR_COLUMN_TIGHT}, {"FROM", 0, TR_COLUMN_WRAP}, {0}};
static const struct tr_column parked_message_columns[] = {
	{"MESSAGE", 0, 0}, {"PARKED", 0, TR_COLUMN_SPARE}, {"ERROR", 0, TR_COLUMN_WRAP}, {0}};

static const char *inlet_problem(const Troupe__Inlets__Status *one)
{
	return one->node[0] != '\0'              ? one->error
	       : ac_inlet_is_webhook(one->inlet) ? "no member of the cluster has --inlet-secrets"
						 : "no member of the cluster has --effects-allow";
}

static void inlet_add_row(struct tr_table *table, const Troupe__Inlets__Status *one, bool details)
{
	struct pr_buffer offsets = {0};
	tr_table_text(table, one->name);
	tr_table_text(table, one->state);
	tr_table_count(table, one->done);
	tr_table_count(table, one->lag_events);
	tr_table_count(table, one->parked);
	tr_table_text(table, one->inlet->from);
	struct pr_buffer *out = tr_table_below(table);
	tr_outlet_add_detail(out, "error", inlet_problem(one));
	tr_outlet_add_detail(
		out, "unsigned", one->rejected > 0 ? tr_format_integer(one->rejected).text : "");
	tr_outlet_add_detail(
		out, "refused", one->refused > 0 ? tr_format_integer(one->refused).text : "");
	if (!details) {
		return;
	}
	for (size_t i = 0; one->position != NULL && i < one->position->n_partitions; i++) {
		pr_buffer_printf(&offsets, "%s%zu:%" PRIu64, i > 0 ? " " : "", i,
			one->position->partitions[i]->next);
	}
	pr_buffer_add(&offsets, "", 1);
	tr_outlet_add_detail(out, "map", one->inlet->map);
	tr_outlet_add_detail(out, "mapper", one->inlet->mapper);
	tr_outlet_add_names(out, "types", one->inlet->types, one->inlet->n_types);
	tr_outlet_add_detail(out, "outcomes", one->inlet->outcomes);
	tr_outlet_add_detail(out, "runs on", one->node);
	tr_outlet_add_detail(out, "position", offsets.data);
	pr_buffer_clear(&offsets);
}

static void inlet_print(
	const struct tr_options *options, const Troupe__Inlets__Listing *listing, bool details)
{
	struct tr_table table = {.columns = inlet_columns, .noun = "inlets"};
	struct pr_buffer out = {0};
	for (size_t i = 0; i < listing->n_inlets; i++) {
		if (tr_is_for_people(options)) {
			inlet_add_row(&table, listing->inlets[i], details);
		} else {
			tr_outlet_add_json(&out, &listing->inlets[i]->base);
		}
	}
	if (tr_is_for_people(options)) {
		tr_table_end(&table, &out);
	}
	(void)tr_print_text(&out);
}

static void inlet_print_parked(const struct tr_options *options,
	const Troupe__Inlets__Message *message, struct tr_table *table)
{
	struct pr_buffer line = {0};
	struct rt_arena arena;
	char time[RT_INSTANT_CHARS];
	if (tr_is_for_people(options)) {
		rt_instant_print(message->parked_ms, time);
		tr_table_text(table, message->id);
		tr_table_text(table, time);
		tr_table_cell(
			table, "%s%s", message->error, message->cut ? " (too large to keep)" : "");
		return;
	}
	rt_arena_init(&arena, 0, 0);
	pr_buffer_str(&line, "{");
	ac_inlet_add_message(message, &arena, &line);
	pr_json_text(&line, "error", message->error);
	pr_json_uint(&line, "parkedMs", message->parked_ms);
	pr_json_bool(&line, "cut", message->cut);
	pr_buffer_str(&line, "}");
	(void)tr_print_line(&line);
	rt_arena_done(&arena);
}

/* Counts the parked messages with this id, or all for "". Prints them if there is a table. */
static enum tr_exit inlet_read_parked(const struct tr_options *options, const char *id,
	struct tr_table *table, uint64_t *out_count)
{
	Troupe__Inlets__Ask ask = TROUPE__INLETS__ASK__INIT;
	Troupe__Inlets__Listing *page = NULL;
	enum tr_exit code;
	do {
		code = inlet_call(options, "Parked", &ask, &page);
		for (size_t i = 0; page != NULL && i < page->n_parked; i++) {
			*out_count += id[0] == '\0' || strcmp(id, page->parked[i]->id) == 0;
			if (table != NULL) {
				inlet_print_parked(options, page->parked[i], table);
			}
		}
		ask.after = page != NULL ? page->next : 0;
	} while (ask.after != 0);
	troupe__inlets__listing__free_unpacked(page, NULL);
	return code;
}

enum tr_exit tr_inlet_parked(const struct tr_options *options)
{
	struct tr_table table = {.columns = parked_message_columns, .noun = "parked messages"};
	uint64_t count = 0;
	const enum tr_exit code = inlet_read_parked(options, "", &table, &count);
	if (tr_is_for_people(options) && (code == TR_DONE || count > 0)) {
		tr_table_print(&table);
	}
	return code;
}

/* ---- changes ---- */

/* Waits until the nodes have acted on a change, or the time is up. */
static enum tr_exit inlet_await(
	const struct tr_options *options, bool redrives, Troupe__Inlets__Listing **listing)
{
	const Troupe__Inlets__Ask ask = TROUPE__INLETS__ASK__INIT;
	const uint64_t since_ms = rt_clock_now_ms();
	enum tr_exit code = TR_DONE;
	while (*listing != NULL && (*listing)->n_inlets == 1) {
		const Troupe__Inlets__Status *one = (*listing)->inlets[0];
		const bool has_node = one->node[0] != '\0';
		if ((has_node && !one->changing && strcmp(one->state, "starting") != 0 &&
			    !(redrives && one->redriving > 0)) ||
			rt_clock_now_ms() - since_ms >=
				(has_node ? options->timeout_ms : NO_NODE_MS)) {
			break;
		}
		uv_sleep(LOOK_MS);
		code = inlet_call(options, "List", &ask, listing);
	}
	return code;
}

static const json_t *inlet_find_named(const json_t *list, const char *name, size_t size)
{
	for (size_t i = 0; i < json_array_size(list); i++) {
		if (rt_bytes_is(rt_bytes_of(name, size),
			    cmd_text_of(json_array_get(list, i), "name"))) {
			return json_array_get(list, i);
		}
	}
	return NULL;
}

/* `entity` begins with a type. `command` is empty or has a placeholder if it is not known. */
static enum tr_exit inlet_check_command(
	const json_t *types, const char *entity, const char *command)
{
	const size_t size = strcspn(entity, "/");
	const json_t *type = inlet_find_named(json_object_get(types, "types"), entity, size);
	if (size == 0 ||
		(type != NULL && (command[0] == '\0' || strchr(command, '{') != NULL ||
					 inlet_find_named(json_object_get(type, "commands"),
						 command, strlen(command)) != NULL))) {
		return TR_DONE;
	}
	return TR_FAIL(TR_USAGE,
		"there is no type or mapper \"%.*s\"%s%s; see troupe types, or add --force if it "
		"will be deployed later",
		(int)size, entity, type != NULL ? " with the command " : "",
		type != NULL ? command : "");
}

/* With a misspelt name, the inlet would park all its messages. */
static enum tr_exit inlet_check_names(
	const struct tr_options *options, const Troupe__Inlets__Inlet *inlet)
{
	const struct troupe_call call =
		tr_json_call(TROUPE_TYPES, NULL, NULL, NULL, (struct rt_bytes){0});
	json_t *types, *rules = json_loads(inlet->map, JSON_DECODE_INT_AS_REAL, NULL);
	enum tr_exit code = tr_client_fetch(options, NULL, &call, &types);
	code = code == TR_DONE ? inlet_check_command(types, inlet->mapper, "Map") : code;
	for (size_t i = 0; code == TR_DONE && i < inlet->n_types; i++) {
		code = inlet_check_command(types, inlet->types[i], "");
	}
	for (size_t i = 0;
		code == TR_DONE && i < (json_is_array(rules) ? json_array_size(rules) : 1); i++) {
		const json_t *rule = json_is_array(rules) ? json_array_get(rules, i) : rules;
		code = inlet_check_command(
			types, cmd_text_of(rule, "entity"), cmd_text_of(rule, "command"));
	}
	json_decref(rules);
	json_decref(types);
	return code;
}

static enum tr_exit inlet_check_retention(
	const struct tr_options *options, Troupe__Inlets__Ask *ask)
{
	const struct tr_sweep_call call = {"Rules", NULL, &troupe__sweeps__rules__descriptor};
	struct troupe_client *client = tr_client_open(options);
	Troupe__Sweeps__Rules *rules = NULL;
	const enum tr_exit code = tr_sweep_call(options, client, &call, (void **)&rules);
	troupe_client_close(client);
	ask->expires = code == TR_DONE && rules->n_rules > 0;
	troupe__sweeps__rules__free_unpacked(rules, NULL);
	return code;
}

enum tr_exit tr_inlet_add(const struct tr_options *options)
{
	Troupe__Inlets__Inlet inlet = TROUPE__INLETS__INLET__INIT;
	Troupe__Inlets__Ask ask = TROUPE__INLETS__ASK__INIT;
	Troupe__Inlets__Listing *listing = NULL;
	const char *start = cmd_text_field(options->outlet.start);
	struct rt_bytes map = rt_bytes_str("");
	struct rt_errinfo info;
	struct rt_arena arena;
	rt_arena_init(&arena, 0, 0);
	enum tr_exit code = options->map == NULL || tr_map_option_read(options->map, &arena, &map,
							    &info) == RT_OK
				    ? TR_DONE
				    : TR_FAIL(TR_USAGE, "--map: %s", info.text);
	inlet.map = RT_MUST(rt_arena_copy(&arena, map.data, map.size));
	inlet.from = cmd_text_field(options->from);
	inlet.mapper = cmd_text_field(options->outlet.mapper);
	inlet.outcomes = cmd_text_field(options->outlet.outcomes);
	inlet.start = cmd_text_field(start[0] != '\0' && tr_is_beginning(start) ? "beginning"
				     : tr_is_end(start)                         ? "now"
										: start);
	tr_outlet_split(&options->outlet.types, &inlet.types, &inlet.n_types);
	ask.inlet = &inlet;
	if (code == TR_DONE && ac_inlet_check(&inlet, &info) != RT_OK) {
		code = TR_FAIL(TR_USAGE, "%s", info.text);
	}
	code = code == TR_DONE && !options->force ? inlet_check_names(options, &inlet) : code;
	if (code == TR_DONE && !options->force && !ac_inlet_is_webhook(&inlet)) {
		code = inlet_check_retention(options, &ask);
	}
	code = code == TR_DONE ? inlet_call(options, "Add", &ask, &listing) : code;
	code = code == TR_DONE ? inlet_await(options, false, &listing) : code;
	if (listing != NULL && listing->n_inlets == 1) {
		const Troupe__Inlets__Status *one = listing->inlets[0];
		inlet_print(options, listing, false);
		if (strcmp(one->state, "running") != 0 && strcmp(one->state, "paused") != 0) {
			code = TR_FAIL(TR_UNAVAILABLE,
				"the inlet is added, but takes no messages yet: %s",
				inlet_problem(one)[0] != '\0' ? inlet_problem(one)
							      : "its source has not responded");
		}
	}
	troupe__inlets__listing__free_unpacked(listing, NULL);
	tr_outlet_free_names(inlet.types, inlet.n_types);
	rt_arena_done(&arena);
	return code;
}

enum tr_exit tr_inlet(const struct tr_options *options)
{
	const char *verb = strchr(options->command->name, ' ') + 1;
	const bool details = strcmp(verb, "status") == 0, redrives = strcmp(verb, "redrive") == 0;
	Troupe__Inlets__Ask ask = TROUPE__INLETS__ASK__INIT;
	Troupe__Inlets__Listing *listing = NULL;
	uint64_t left = 0;
	char name[16];
	snprintf(name, sizeof(name), "%s", details ? "list" : verb);
	name[0] = (char)(name[0] - 'a' + 'A');
	ask.message = cmd_text_field(options->word_count > 1 ? options->words[1] : "");
	ask.all = options->all;
	if ((options->command->flags & TR_FLAG_MESSAGES) != 0 &&
		options->all == (options->word_count > 1)) {
		return TR_FAIL(TR_USAGE, "inlet %s needs either a message's id or --all", verb);
	}
	enum tr_exit code = inlet_call(options, name, &ask, &listing);
	code = code == TR_DONE && strcmp(name, "List") != 0
		       ? inlet_await(options, redrives, &listing)
		       : code;
	if (listing != NULL && strcmp(verb, "remove") == 0) {
		struct pr_buffer line = {0};
		tr_add_json_string(&line, "{\"removed\":", options->words[0]);
		pr_buffer_str(&line, "}");
		(void)tr_print_line(&line);
	} else if (listing != NULL) {
		inlet_print(options, listing, details);
	}
	const bool waits =
		listing != NULL && listing->n_inlets == 1 && listing->inlets[0]->redriving > 0;
	troupe__inlets__listing__free_unpacked(listing, NULL);
	code = code == TR_DONE && redrives ? inlet_read_parked(options, ask.message, NULL, &left)
					   : code;
	if (code != TR_DONE || left == 0) {
		return code;
	}
	return TR_FAIL(waits ? TR_UNAVAILABLE : TR_REFUSED,
		"%s of the messages %s; see troupe inlet parked %s", tr_format_integer(left).text,
		waits ? "may still be redriven" : "stayed parked", options->words[0]);
}
