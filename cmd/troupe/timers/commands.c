/* commands.c - troupe timers, troupe schedule and troupe effects. */
#include "cmd/troupe/commands.h"

#include <inttypes.h>
#include <unistd.h>

#include "actors/call/timer_calls.h"
#include "cmd/text.h"
#include "cmd/troupe/access/escape.h"
#include "cmd/troupe/terminal.h"
#include "cmd/troupe/timers/request.h"
#include "cmd/troupe/timers/table.h"
#include "proto/json_load.h"
#include "runtime/base/assert.h"
#include "runtime/base/date.h"
#include "runtime/base/duration.h"
#include "runtime/base/text.h"

#define PAGE_ITEMS   1000u /* the limit in timers.proto */
#define TIMES_MAX    100u
#define TIMES_SHOWN  5u
/* The pause before a command is repeated that has changed nothing yet, because the due timers have
 * had no attempt. */
#define POLL_US      500000u
#define MOMENT_CHARS 33u /* width of a column such as "TIME  in 3 d" */

static void timers_print_warnings(const Troupe__Timers__Listing *listing)
{
	for (size_t i = 0; i < listing->n_items; i++) {
		for (size_t k = 0; k < listing->items[i]->n_warnings; k++) {
			tr_terminal_error("warning: %s", listing->items[i]->warnings[k]);
		}
	}
}

/* Prints all pages of a listing, up to --limit. */
static enum tr_exit timers_list(struct tr_timer_rpc *rpc, enum cmd_timer_kind kind)
{
	static const char *const queries[] = {"Timers", "Schedules", "Effects"};
	const struct tr_options *options = rpc->options;
	struct tr_timetable table = tr_timetable_of(kind, options->json);
	Troupe__Timers__Listing *last = NULL;
	uint64_t left = options->limit > 0 ? options->limit : UINT64_MAX;
	enum tr_exit code = TR_DONE;
	for (bool more = true; more;) {
		Troupe__Timers__Listing *page = NULL;
		rpc->fields.limit = left < PAGE_ITEMS ? (uint32_t)left : PAGE_ITEMS;
		rpc->fields.after = cmd_text_field(last != NULL ? last->next : NULL);
		code = tr_timer_rpc_call(rpc, TROUPE_QUERY, queries[kind], &page);
		troupe__timers__listing__free_unpacked(last, NULL);
		last = page;
		more = page != NULL && tr_timetable_print(&table, page) && page->more;
		if (more && page->n_items >= left) {
			tr_terminal_error("the list was cut off at --limit; more items exist");
			more = false;
		}
		left -= more ? page->n_items : 0;
	}
	troupe__timers__listing__free_unpacked(last, NULL);
	if (code == TR_DONE && tr_is_for_people(options) && !rpc->incomplete) {
		tr_table_print(&table.table);
	} else if (code == TR_DONE && !options->json && !table.table.headed && !rpc->incomplete) {
		tr_terminal_error("no matching items were found");
	}
	return code;
}

/* Repeats a command until the node has applied it to all items. Prints the resulting schedule if
 * `done` is NULL, and otherwise the number of changes followed by `done`. Effects that are parked
 * (dead-lettered) meanwhile are skipped, since this command may just have retried them. */
static enum tr_exit timers_order(struct tr_timer_rpc *rpc, const char *name, const char *done)
{
	struct tr_timetable table = tr_timetable_of(CMD_SCHEDULES, rpc->options->json);
	enum tr_exit code = TR_DONE;
	uint64_t changed = 0;
	for (bool more = true; more;) {
		Troupe__Timers__Listing *answer = NULL;
		code = tr_timer_rpc_call(rpc, TROUPE_COMMAND, name, &answer);
		more = answer != NULL && answer->more;
		if (answer != NULL) {
			changed += answer->changed;
			if (rpc->fields.until_ms == 0) {
				rpc->fields.until_ms = answer->now_ms;
			}
			if (done == NULL) {
				(void)tr_timetable_print(&table, answer);
			}
			if (strcmp(name, "Add") == 0) {
				timers_print_warnings(answer);
			}
			if (more && answer->changed == 0) {
				usleep(POLL_US);
			}
		}
		troupe__timers__listing__free_unpacked(answer, NULL);
	}
	if (done != NULL && (code == TR_DONE || changed > 0)) {
		if (table.json) {
			printf("{\"changed\":%" PRIu64 "}\n", changed);
		} else {
			printf("%" PRIu64 " %s\n", changed, done);
		}
	}
	return code;
}

/* ---- timers ---- */

/* Returns what is wrong with the options that clear timers, or NULL. */
static const char *timers_check_clear(const struct tr_options *options)
{
	const bool selects =
		options->type != NULL || options->timers.name != NULL || options->timers.failing;
	if (options->watch && (options->timers.release != NULL || options->timers.clear != NULL ||
				      options->timers.clear_all)) {
		return "--watch only lists timers; it cannot clear or release them";
	}
	if (options->timers.release != NULL) {
		return options->word_count == 0 || selects || options->timers.clear_all ||
				       options->timers.due != NULL || options->timers.clear != NULL
			       ? "--release needs TYPE/ID, and takes no other filter"
			       : NULL;
	}
	if (options->timers.clear != NULL) {
		return options->word_count == 0 || selects || options->timers.clear_all ||
				       options->timers.due != NULL
			       ? "--clear needs TYPE/ID, and takes no other filter; to cancel many "
				 "timers, use --clear-all with --type, --name or --failing"
			       : NULL;
	}
	if (!options->timers.clear_all) {
		return NULL;
	}
	return !selects && options->word_count == 0
		       ? "--clear-all needs TYPE/ID, --type, --name or --failing"
	       : options->limit > 0 ? "--clear-all takes no --limit"
				    : NULL;
}

static enum tr_exit timers_run(struct tr_timer_rpc *rpc)
{
	const struct tr_options *options = rpc->options;
	const char *due = options->timers.due, *clear = options->timers.clear;
	const char *wrong = timers_check_clear(options);
	struct rt_errinfo info = {0};
	if (!tr_timer_rpc_entity(rpc, options->words[0]) ||
		!tr_timer_rpc_word(rpc, "--type", options->type, &rpc->fields.type) ||
		!tr_timer_rpc_word(rpc, clear != NULL ? "--clear" : "--name",
			clear != NULL ? clear : options->timers.name, &rpc->fields.name)) {
		return TR_USAGE;
	}
	if (wrong != NULL) {
		return TR_FAIL(TR_USAGE, "%s", wrong);
	}
	if (options->timers.release != NULL) {
		return tr_timer_rpc_word(
			       rpc, "--release", options->timers.release, &rpc->fields.name)
			       ? timers_order(rpc, "Retry", "released")
			       : TR_USAGE;
	}
	const bool filters =
		options->timers.clear_all || options->type != NULL || options->timers.name != NULL;
	rpc->fields.state = cmd_text_field(options->timers.failing ? "failing"
					   : filters               ? AC_TIMERS_ANY_STATE
								   : NULL);
	rpc->fields.all = options->timers.clear_all;
	if (due != NULL && rt_duration_parse(rt_bytes_str(due), &rt_duration_long_ms,
				   &rpc->fields.within_ms, &info) != RT_OK) {
		return TR_FAIL(TR_USAGE, "--due: %s", info.text);
	}
	return clear != NULL || options->timers.clear_all ? timers_order(rpc, "Clear", "cleared")
							  : timers_list(rpc, CMD_TIMERS);
}

/* Returns the name of the subcommand's call: its second word, capitalized. */
static const char *timers_call_of(struct tr_timer_rpc *rpc)
{
	const char *verb = strchr(rpc->options->command->name, ' ') + 1;
	char *name = RT_MUST(rt_arena_copy(&rpc->words, verb, strlen(verb)));
	name[0] = (char)(name[0] - 'a' + 'A');
	return name;
}

/* ---- schedules ---- */

/* Reads the JSON argument as UTF-8 without a byte order mark, which a protobuf string can hold.
 * Prints an error and returns false on failure. */
static bool schedule_read_payload(struct tr_timer_rpc *rpc, const char *word)
{
	struct rt_bytes read = tr_read_json(word), text = read;
	if (read.data == NULL) {
		return false;
	}
	char *buffer = RT_MUST(malloc(PR_JSON_UTF8_CAPACITY(read)));
	if (rt_text_encoding(read) != RT_TEXT_NOT_UTF16) {
		text = pr_json_from_utf16(read, buffer);
	}
	text = rt_text_trim(rt_text_strip_bom(text));
	rpc->fields.payload = RT_MUST(rt_arena_copy(&rpc->words, text.data, text.size));
	size_t size = strlen(rpc->fields.payload);
	if (size < text.size) {
		tr_terminal_error("standard input is not JSON: it has a NUL at byte %zu", size + 1);
	}
	free(buffer);
	rt_bytes_free(read);
	return size == text.size;
}

static enum tr_exit schedule_add(struct tr_timer_rpc *rpc)
{
	const struct tr_options *options = rpc->options;
	Troupe__Timers__Ask *fields = &rpc->fields;
	if (!tr_timer_rpc_word(rpc, "NAME", options->words[0], &fields->name) ||
		!tr_timer_rpc_word(rpc, "RULE", options->words[1], &fields->rule) ||
		!tr_timer_rpc_word(rpc, "COMMAND", options->words[3], &fields->command) ||
		!tr_timer_rpc_word(rpc, "--missed", options->timers.missed, &fields->missed)) {
		return TR_USAGE;
	}
	if (!tr_timer_rpc_entity(rpc, options->words[2])) {
		return TR_FAIL(TR_USAGE, "a rule of several words must be in quotes: 'every 15m'");
	}
	return schedule_read_payload(rpc, options->words[4]) ? timers_order(rpc, "Add", NULL)
							     : TR_USAGE;
}

/* Appends a column such as "Mon 2027-01-04T09:00:00+01:00 Europe/Berlin". The zone is the last word
 * of a stored rule. */
static void schedule_add_local(struct pr_buffer *line, const char *local, const char *rule)
{
	static const char *const weekdays[] = {"Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"};
	const char *zone = strrchr(rule, ' ');
	int32_t day = 0;
	if (zone == NULL || strlen(local) < RT_DATE_CHARS || !rt_date_parse(local, &day)) {
		return;
	}
	pr_buffer_printf(line, "%*s%s ",
		line->size < MOMENT_CHARS ? (int)(MOMENT_CHARS - line->size) : 2, "",
		weekdays[rt_date_weekday(day) - 1]);
	tr_escape_printf(line, "%s%s", local, zone);
}

static void schedule_print_times(const Troupe__Timers__Item *item, uint64_t now_ms)
{
	struct pr_buffer line = {0};
	if (strcmp(item->state, "paused") == 0) {
		tr_terminal_error(
			"the schedule is paused; it would fire at these times if resumed");
	}
	for (size_t i = 0; i < item->n_next_ms; i++) {
		tr_timetable_add_time(&line, item->next_ms[i], now_ms);
		if (i < item->n_next_local) {
			schedule_add_local(&line, item->next_local[i], item->rule);
		}
		(void)tr_print_line(&line);
	}
}

static enum tr_exit schedule_next(struct tr_timer_rpc *rpc)
{
	const struct tr_options *options = rpc->options;
	struct tr_timetable table = tr_timetable_of(CMD_SCHEDULES, true);
	Troupe__Timers__Listing *answer = NULL;
	if (options->limit > TIMES_MAX) {
		return TR_FAIL(TR_USAGE, "--limit must be at most %u, but is %" PRIu64 "",
			TIMES_MAX, options->limit);
	}
	if (!tr_timer_rpc_word(rpc, "NAME", options->words[0], &rpc->fields.name)) {
		return TR_USAGE;
	}
	rpc->fields.times = options->limit > 0 ? (uint32_t)options->limit : TIMES_SHOWN;
	enum tr_exit code = tr_timer_rpc_call(rpc, TROUPE_QUERY, "Schedules", &answer);
	if (answer != NULL && answer->n_items > 0 && options->json) {
		(void)tr_timetable_print(&table, answer);
	} else if (answer != NULL && answer->n_items > 0) {
		schedule_print_times(answer->items[0], answer->now_ms);
		timers_print_warnings(answer);
	} else if (answer != NULL && !rpc->incomplete) {
		code = TR_FAIL(TR_USAGE, "there is no such schedule; see troupe schedule list");
	}
	troupe__timers__listing__free_unpacked(answer, NULL);
	return code;
}

static enum tr_exit schedule_order(struct tr_timer_rpc *rpc)
{
	const char *name = timers_call_of(rpc);
	return tr_timer_rpc_word(rpc, "NAME", rpc->options->words[0], &rpc->fields.name)
		       ? timers_order(rpc, name, strcmp(name, "Remove") == 0 ? "removed" : NULL)
		       : TR_USAGE;
}

/* ---- effects ---- */

static enum tr_exit effects_list(struct tr_timer_rpc *rpc)
{
	const struct tr_options *options = rpc->options;
	rpc->fields.state = cmd_text_field(options->timers.parked ? "parked" : NULL);
	return tr_timer_rpc_entity(rpc, options->words[0]) &&
			       tr_timer_rpc_word(rpc, "--to", options->to, &rpc->fields.destination)
		       ? timers_list(rpc, CMD_EFFECTS)
		       : TR_USAGE;
}

static enum tr_exit effects_order(struct tr_timer_rpc *rpc)
{
	const struct tr_options *options = rpc->options;
	const char *name = timers_call_of(rpc);
	if ((options->word_count > 0) + (options->to != NULL) + options->all != 1) {
		return TR_FAIL(TR_USAGE, "%s needs one of KEY, --to HOST:PORT and --all",
			options->command->name);
	}
	rpc->fields.all = options->all;
	if (!tr_timer_rpc_word(rpc, "KEY", options->words[0], &rpc->fields.key) ||
		!tr_timer_rpc_word(rpc, "--to", options->to, &rpc->fields.destination)) {
		return TR_USAGE;
	}
	return timers_order(rpc, name, strcmp(name, "Drop") == 0 ? "dropped" : "to be sent again");
}

static enum tr_exit timers_dispatch(struct tr_timer_rpc *rpc, const char *command)
{
	if (strcmp(command, "timers") == 0) {
		return timers_run(rpc);
	}
	if (tr_name_verb(command, "effects") != NULL) {
		return strcmp(command, "effects list") == 0 ? effects_list(rpc)
							    : effects_order(rpc);
	}
	if (strcmp(command, "schedule list") == 0) {
		return timers_list(rpc, CMD_SCHEDULES);
	}
	if (strcmp(command, "schedule add") == 0) {
		return schedule_add(rpc);
	}
	return strcmp(command, "schedule next") == 0 ? schedule_next(rpc) : schedule_order(rpc);
}

enum tr_exit tr_timers(const struct tr_options *options)
{
	struct tr_timer_rpc rpc = {.options = options, .fields = TROUPE__TIMERS__ASK__INIT};
	rt_arena_init(&rpc.words, 0, 0);
	const enum tr_exit code = timers_dispatch(&rpc, options->command->name);
	troupe_client_close(rpc.client);
	rt_arena_done(&rpc.words);
	return code == TR_DONE && rpc.incomplete ? TR_UNAVAILABLE : code;
}

enum tr_exit tr_timer_remove(const struct tr_options *given)
{
	struct tr_options options = *given;
	options.command = tr_command_find("timers");
	options.timers.clear = options.words[--options.word_count];
	return tr_timers(&options);
}
