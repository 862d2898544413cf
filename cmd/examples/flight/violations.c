/*
 * violations.c - formats the violations of continuity, ground time and unique designators, as pages
 * of JSON or as sorted lines of text.
 */
#include "cmd/examples/flight/violations.h"

#include <string.h>
#include <troupe/aggregate.h>

#include "runtime/base/bytes.h"
#include "runtime/base/container.h"

/* ---- checks of pairs ----------------------------------------------------------------------- */

/* Two consecutive legs of a rotation: legs[index] and legs[index + 1]. */
struct pair {
	const struct flight_rotation *rotation;
	uint32_t index;
};

static const struct flight_rotation *next_rotation(const struct flight_schedule *schedule,
	enum flight_check check, const struct flight_rotation *after)
{
	const struct flight_node *node = flight_order_next(
		&schedule->wrong[check], after == NULL ? NULL : &after->wrong[check], false);
	if (node == NULL) {
		return NULL;
	}
	return check == FLIGHT_CONTINUITY
		       ? RT_CONTAINER(node, struct flight_rotation, wrong[FLIGHT_CONTINUITY])
		       : RT_CONTAINER(node, struct flight_rotation, wrong[FLIGHT_GROUND]);
}

/* Advances *pair, two consecutive legs of a rotation (a sequence of flights for one airplane), to
 * the first pair at or after it that fails `check`. Returns false if there is none. If `only` is
 * set, does not go on to other rotations. */
static bool violations_find_pair(const struct flight_schedule *schedule, enum flight_check check,
	bool only, struct pair *pair)
{
	while (pair->rotation != NULL) {
		const struct flight_rotation *rotation = pair->rotation;
		uint32_t end = rotation->found[check] > 0 ? rotation->count : 0;
		for (; pair->index < end; pair->index++) {
			if ((rotation->legs[pair->index]->leg.mark >> check & 1) != 0) {
				return true;
			}
		}
		pair->index = 0;
		pair->rotation = only ? NULL : next_rotation(schedule, check, rotation);
	}
	return false;
}

/* Writes the pair's pagination cursor: a departure time and a rotation id, as in 23670720:ID. */
static void print_cursor(const struct pair *pair, char *out)
{
	int64_t minute = pair->rotation->legs[pair->index]->leg.departure;
	if (minute < 0) {
		*out++ = '-';
		minute = -minute;
	}
	out = rt_put_decimal(out, (uint32_t)minute);
	*out++ = ':';
	memcpy(out, pair->rotation->id, strlen(pair->rotation->id) + 1);
}

/* Sets *pair to the first pair of consecutive legs after the cursor. Returns false if the cursor is
 * invalid. This works even if the cursor's rotation (a sequence of legs that one airplane flies)
 * has changed or was removed, because the schedule keeps the rotation's name. */
static bool read_cursor(
	const struct flight_schedule *schedule, const char *cursor, struct pair *pair)
{
	bool before = cursor[0] == '-';
	int64_t minute = 0;
	cursor += before;
	const char *first = cursor;
	for (; *cursor >= '0' && *cursor <= '9' && minute < INT32_MAX; cursor++) {
		minute = minute * 10 + (*cursor - '0');
	}
	if (cursor == first || *cursor != ':' || minute >= INT32_MAX) {
		return false;
	}
	pair->rotation = flight_schedule_rotation(schedule, cursor + 1);
	if (pair->rotation == NULL) {
		return false;
	}
	pair->index =
		flight_rotation_find(pair->rotation, (int32_t)(before ? -minute : minute) + 1);
	return true;
}

struct shown {
	char previous[FLIGHT_DESIGNATOR], next[FLIGHT_DESIGNATOR];
	int32_t ground;
	uint32_t required;
};

static struct shown show_pair(const struct flight_schedule *schedule, const struct pair *pair)
{
	const struct flight_flown *previous = pair->rotation->legs[pair->index];
	const struct flight_flown *next = pair->rotation->legs[pair->index + 1];
	struct shown shown = {.ground = next->leg.departure - flight_leg_arrival(&previous->leg),
		.required = flight_schedule_required(schedule, previous)};
	flight_designator(&previous->leg, shown.previous);
	flight_designator(&next->leg, shown.next);
	return shown;
}

static void violations_add_rotation(struct troupe_text *out, const struct flight_rotation *rotation)
{
	flight_add_field(out, "\"rotation\":", flight_rotation_name(rotation));
	flight_add_field(out, ",\"rotationId\":", rotation->id);
}

static void violations_add_pair(const struct flight_schedule *schedule, enum flight_check check,
	const struct pair *pair, struct flight_page *page)
{
	struct shown shown = show_pair(schedule, pair);
	flight_page_item(page);
	violations_add_rotation(page->out, pair->rotation);
	flight_add_field(page->out, ",\"previous\":", shown.previous);
	flight_add_field(page->out, ",\"next\":", shown.next);
	if (check == FLIGHT_GROUND) {
		troupe_text_printf(
			page->out, ",\"ground\":%d,\"required\":%u", shown.ground, shown.required);
	}
	flight_add(page->out, "}");
}

static enum troupe_model_answer list_pairs(
	const struct flight_schedule *schedule, enum flight_check check, struct flight_page *page)
{
	bool only = page->rotation[0] != '\0';
	struct pair pair = {.rotation = only ? flight_schedule_rotation(schedule, page->rotation)
					     : next_rotation(schedule, check, NULL)};
	char cursor[160];
	if (only && (pair.rotation == NULL || !pair.rotation->exists)) {
		return flight_answer_missing(page->out, "there is no such rotation");
	}
	const struct flight_rotation *wanted = pair.rotation;
	if (page->after[0] != '\0' &&
		(!read_cursor(schedule, page->after, &pair) || (only && pair.rotation != wanted))) {
		return flight_answer_wrong(page->out, "parameter after: not a cursor of this list");
	}
	flight_page_count(
		page->out, "violations", only ? wanted->found[check] : schedule->found[check]);
	bool more = violations_find_pair(schedule, check, only, &pair);
	while (more && !flight_page_full(page)) {
		violations_add_pair(schedule, check, &pair, page);
		print_cursor(&pair, cursor);
		pair.index++;
		more = violations_find_pair(schedule, check, only, &pair);
	}
	flight_page_end(page, more ? cursor : NULL);
	return TROUPE_MODEL_OK;
}

/* ---- all pairs as sorted lines ------------------------------------------------------------- */

static char *violations_append(char *at, const char *text, char end)
{
	size_t size = strlen(text);
	memcpy(at, text, size);
	at[size] = end;
	return at + size + 1;
}

static char *append_number(char *at, uint32_t number, char end)
{
	at = rt_put_decimal(at, number);
	*at = end;
	return at + 1;
}

static char *make_line(
	const struct flight_schedule *schedule, enum flight_check check, const struct pair *pair)
{
	struct shown shown = show_pair(schedule, pair);
	const char *name = flight_rotation_name(pair->rotation);
	char *line = troupe_alloc(strlen(name) + 2 * sizeof(shown.next) + 32);
	char *at = violations_append(line, name, '|');
	at = violations_append(at, shown.previous, '|');
	at = violations_append(at, shown.next, check == FLIGHT_GROUND ? '|' : '\0');
	if (check == FLIGHT_GROUND) {
		at = append_number(at, (uint32_t)shown.ground, '|');
		(void)append_number(at, shown.required, '\0');
	}
	return line;
}

/* Merges the sorted lines[0, first) and lines[first, count). `spare` holds `first` entries. */
static void violations_merge(const char **lines, size_t first, size_t count, const char **spare)
{
	size_t left = 0;
	size_t right = first;
	memcpy(spare, lines, first * sizeof(char *));
	for (size_t i = 0; left < first; i++) {
		bool from_right = right < count && strcmp(lines[right], spare[left]) < 0;
		lines[i] = from_right ? lines[right++] : spare[left++];
	}
}

/* A merge sort for mostly sorted input: two ranges that are already in order are not merged. */
static void violations_sort(const char **lines, size_t count)
{
	const char **spare = troupe_alloc((count + 1) * sizeof(char *));
	for (size_t width = 1; width < count; width *= 2) {
		for (size_t at = 0; at + width < count; at += 2 * width) {
			size_t both = count - at < 2 * width ? count - at : 2 * width;
			if (strcmp(lines[at + width - 1], lines[at + width]) > 0) {
				violations_merge(&lines[at], width, both, spare);
			}
		}
	}
	troupe_free(spare);
}

static enum troupe_model_answer print_pairs(
	const struct flight_schedule *schedule, enum flight_check check, struct troupe_text *out)
{
	const char **lines = troupe_alloc((schedule->found[check] + 1) * sizeof(char *));
	size_t count = 0;
	struct pair pair = {.rotation = next_rotation(schedule, check, NULL)};
	for (; violations_find_pair(schedule, check, false, &pair); pair.index++) {
		lines[count++] = make_line(schedule, check, &pair);
	}
	violations_sort(lines, count);
	for (size_t i = 0; i < count; i++) {
		flight_add(out, lines[i]);
		flight_add(out, "\n");
		troupe_free((char *)(uintptr_t)lines[i]);
	}
	troupe_free(lines);
	return TROUPE_MODEL_OK;
}

/* ---- designators --------------------------------------------------------------------------- */

static const struct flight_twins *next_twins(
	const struct flight_schedule *schedule, const char *after)
{
	struct flight_twins key;
	size_t size = strlen(after);
	size = size < sizeof(key.designator) ? size : sizeof(key.designator) - 1;
	memcpy(key.designator, after, size);
	key.designator[size] = '\0';
	const struct flight_node *node = flight_order_next(&schedule->twins, &key.node, false);
	return node == NULL ? NULL : RT_CONTAINER(node, struct flight_twins, node);
}

static void add_twins(const struct flight_schedule *schedule, const struct flight_twins *twins,
	struct flight_page *page)
{
	struct flight_flown *flown = NULL;
	bool first = true;
	flight_page_item(page);
	flight_add_field(page->out, "\"designator\":", twins->designator);
	flight_add(page->out, ",\"legs\":[");
	while ((flown = flight_schedule_twin(schedule, twins, flown)) != NULL) {
		char id[37];
		flight_add(page->out, first ? "{" : ",{");
		first = false;
		violations_add_rotation(page->out, flown->rotation);
		flight_uuid_write(flown->leg.id, id);
		flight_add_field(page->out, ",\"legId\":", id);
		flight_add(page->out, "}");
	}
	flight_add(page->out, "]}");
}

static enum troupe_model_answer list_twins(
	const struct flight_schedule *schedule, struct flight_page *page)
{
	const struct flight_twins *twins = next_twins(schedule, page->after);
	const char *cursor = NULL;
	flight_page_count(page->out, "violations", schedule->twins_count);
	while (twins != NULL && !flight_page_full(page)) {
		add_twins(schedule, twins, page);
		cursor = twins->designator;
		twins = next_twins(schedule, cursor);
	}
	flight_page_end(page, twins != NULL ? cursor : NULL);
	return TROUPE_MODEL_OK;
}

/* Lists the duplicate designators (flight number, departure airport and day) of the legs of one
 * rotation (an airplane's sequence of legs), by departure. The list is not paginated, because a
 * rotation has few legs. */
static enum troupe_model_answer list_twins_of(
	const struct flight_schedule *schedule, struct flight_page *page)
{
	const struct flight_rotation *rotation = flight_schedule_rotation(schedule, page->rotation);
	if (rotation == NULL || !rotation->exists) {
		return flight_answer_missing(page->out, "there is no such rotation");
	}
	flight_add(page->out, "{\"violations\":[");
	for (uint32_t i = 0; i < rotation->count; i++) {
		char designator[FLIGHT_DESIGNATOR];
		flight_designator(&rotation->legs[i]->leg, designator);
		const struct flight_twins *twins = flight_schedule_twins(schedule, designator);
		if (twins != NULL) {
			add_twins(schedule, twins, page);
		}
	}
	troupe_text_printf(page->out, "],\"count\":%lld,\"next\":null", (long long)page->shown);
	flight_answer_end(page->out);
	return TROUPE_MODEL_OK;
}

/* Prints one line for each duplicate designator. Every designator ends with a date of fixed length,
 * so sorting by designator also sorts the lines. */
static enum troupe_model_answer print_twins(
	const struct flight_schedule *schedule, struct troupe_text *out)
{
	const struct flight_twins *twins = next_twins(schedule, "");
	for (; twins != NULL; twins = next_twins(schedule, twins->designator)) {
		const char **names = troupe_alloc(twins->count * sizeof(char *));
		struct flight_flown *flown = NULL;
		size_t count = 0;
		while ((flown = flight_schedule_twin(schedule, twins, flown)) != NULL) {
			names[count++] = flight_rotation_name(flown->rotation);
		}
		violations_sort(names, count);
		troupe_text_printf(out, "%s|%u|", twins->designator, twins->count);
		for (size_t i = 0; i < count; i++) {
			flight_add(out, i > 0 ? "," : "");
			flight_add(out, names[i]);
		}
		flight_add(out, "\n");
		troupe_free(names);
	}
	return TROUPE_MODEL_OK;
}

enum troupe_model_answer flight_violations_answer(const struct flight_schedule *schedule,
	enum flight_violations of, const struct troupe_parameters *parameters,
	struct flight_page *page)
{
	const char *format = troupe_parameter_text(parameters, "format", "json");
	enum flight_check check = of == FLIGHT_OF_CONTINUITY ? FLIGHT_CONTINUITY : FLIGHT_GROUND;
	if (strcmp(format, "lines") == 0) {
		return of == FLIGHT_OF_DESIGNATORS ? print_twins(schedule, page->out)
						   : print_pairs(schedule, check, page->out);
	}
	if (strcmp(format, "json") != 0) {
		return flight_answer_wrong(page->out, "parameter format: expected json or lines");
	}
	if (of != FLIGHT_OF_DESIGNATORS) {
		return list_pairs(schedule, check, page);
	}
	return page->rotation[0] == '\0' ? list_twins(schedule, page)
					 : list_twins_of(schedule, page);
}
