/* plan.c - builds the plan of a load test from options and the --plan file. */
#include "cmd/troupe/bench/plan.h"

#include <math.h>

#include "cmd/troupe/bench/number.h"
#include "proto/utf8.h"
#include "runtime/base/assert.h"
#include "runtime/base/duration.h"
#include "runtime/base/suggest.h"
#include "runtime/base/text.h"

#define CALLERS_MAX  65536u
#define ENTITIES_MAX 10000000u
#define RATE_MAX     10000000u
/* The largest integer that every JSON parser reads exactly. */
#define SEED_MAX     ((UINT64_C(1) << 53) - 1)
#define TIME_MIN_NS  (TR_NS_PER_S / 100)
#define TIME_MAX_NS  (86400 * TR_NS_PER_S)

enum setting {
	SET_CALLERS,
	SET_ENTITIES,
	SET_SECONDS,
	SET_PAYLOAD,
	SET_RATE,
	SET_ARRIVALS,
	SET_STAGES,
	SET_WARM_UP,
	SET_TYPE,
	SET_PREFIX,
	SET_SETUP,
	SET_COMMAND,
	SET_QUERY,
	SET_KEYS,
	SET_SEED,
	SET_CONNECTIONS,
	SET_KEEP_GOING,
	SET_PROGRESS,
	SET_COUNT
};

static const char *const names[SET_COUNT + 1] = {"callers", "entities", "seconds", "payload",
	"rate", "arrivals", "stages", "warm-up", "type", "prefix", "setup", "command", "query",
	"keys", "seed", "connections", "keep-going", "progress"};

enum source {
	FROM_NOWHERE,
	FROM_FILE,
	FROM_OPTION
};

/* The settings that have been read so far, from which the plan is built at the end. */
struct draft {
	struct tr_plan *plan;
	enum source source, given[SET_COUNT];
	uint64_t callers, entities, payload, connections, duration_ns, warm_up_ns;
	double rate;
	struct tr_stages stages; /* the load at which each stage starts (`from`) is not set yet */
	bool stages_of_rates;
};

/* ---- values ---- */

static rt_err plan_whole(
	struct rt_bytes text, uint64_t least, uint64_t most, uint64_t *out, struct rt_errinfo *info)
{
	struct rt_bytes rest = text;
	double number = 0;
	RT_TRY(tr_number_parse(&rest, &number, info));
	if (rest.size > 0 || fabs(number - round(number)) > 1e-6 || number < (double)least ||
		number > (double)most) {
		char what[80];
		snprintf(what, sizeof(what), "a whole number from %.0f to %.0f", (double)least,
			(double)most);
		return rt_scan_expected(what, text, info);
	}
	*out = (uint64_t)round(number);
	return RT_OK;
}

static rt_err plan_time(
	struct rt_bytes text, bool may_be_none, uint64_t *out_ns, struct rt_errinfo *info)
{
	const struct rt_duration_limits limits = {.unit = RT_UNIT_NS,
		.bare = RT_UNIT_S,
		.min = may_be_none ? 0 : TIME_MIN_NS,
		.max = TIME_MAX_NS,
		.lenient = true};
	return rt_duration_parse(text, &limits, out_ns, info);
}

/* Parses a number of callers, or a rate per second, minute or hour, for which it sets
 * *out_is_rate. */
static rt_err plan_level(
	struct rt_bytes *text, double *out, bool *out_is_rate, struct rt_errinfo *info)
{
	const struct rt_bytes all = *text;
	RT_TRY(tr_number_parse(text, out, info));
	if (rt_scan_word(text, "/")) {
		*out_is_rate = true;
		if (rt_scan_word(text, "m") || rt_scan_word(text, "min")) {
			*out /= 60;
		} else if (rt_scan_word(text, "h")) {
			*out /= 3600;
		} else if (!rt_scan_word(text, "s") && !rt_scan_word(text, "sec")) {
			return rt_scan_expected("a rate in /s, /min or /h", all, info);
		}
	}
	return *out <= RATE_MAX ? RT_OK : rt_scan_expected("at most 10000000/s", all, info);
}

static rt_err plan_rate(struct draft *draft, struct rt_bytes text, struct rt_errinfo *info)
{
	struct rt_bytes rest = text;
	bool is_rate = false;
	RT_TRY(plan_level(&rest, &draft->rate, &is_rate, info));
	return rest.size == 0 ? RT_OK
			      : rt_scan_expected("a rate such as 2500, 2.5k or 90/min", text, info);
}

static rt_err plan_stages(struct draft *draft, struct rt_bytes text, struct rt_errinfo *info)
{
	draft->stages.count = 0;
	draft->stages_of_rates = false;
	do {
		const struct rt_bytes stage = text;
		uint64_t duration_ns = 0;
		double level = 0;
		if (draft->stages.count == TR_STAGES_MAX) {
			return rt_errinfo_set(
				info, RT_E_INVAL, "at most %u stages are allowed", TR_STAGES_MAX);
		}
		const uint8_t *colon = memchr(stage.data, ':', stage.size);
		if (colon == NULL) {
			return rt_scan_expected("TIME:CALLERS or TIME:RATE/s", stage, info);
		}
		const size_t size = (size_t)(colon - stage.data);
		RT_TRY(plan_time(rt_bytes_of(stage.data, size), true, &duration_ns, info));
		text = rt_scan_advance(stage, size + 1);
		RT_TRY(plan_level(&text, &level, &draft->stages_of_rates, info));
		tr_stages_add(&draft->stages, duration_ns, 0, level);
	} while ((rt_scan_word(&text, ",") || rt_scan_word(&text, ";")) && text.size > 0);
	return text.size == 0 ? RT_OK : rt_scan_expected("a comma between stages", text, info);
}

static rt_err plan_either(
	struct rt_bytes text, const char *no, const char *yes, bool *out, struct rt_errinfo *info)
{
	struct rt_bytes rest = text;
	*out = rt_scan_word(&rest, yes);
	if ((*out || rt_scan_word(&rest, no)) && rest.size == 0) {
		return RT_OK;
	}
	char what[40];
	snprintf(what, sizeof(what), "%s or %s", no, yes);
	return rt_scan_expected(what, text, info);
}

static rt_err plan_text(struct rt_bytes text, char *out, size_t capacity, struct rt_errinfo *info)
{
	if (text.size >= capacity) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"the value has %zu bytes, but at most %zu are allowed", text.size,
			capacity - 1);
	}
	*(char *)mempcpy(out, text.data, text.size) = '\0';
	return pr_utf8_valid(text) ? RT_OK
				   : rt_errinfo_set(info, RT_E_INVAL, "the value is not UTF-8");
}

/* Adds an operation. Operations given as options replace those of the file. */
static rt_err plan_operation(
	struct draft *draft, enum setting setting, struct rt_bytes text, struct rt_errinfo *info)
{
	bool setup = setting == SET_SETUP;
	struct tr_operations *operations = setup ? &draft->plan->mix.setup : &draft->plan->mix.load;
	if (draft->given[setup ? SET_SETUP : SET_COMMAND] != draft->source) {
		tr_operations_done(operations);
	}
	draft->given[setup ? SET_SETUP : SET_COMMAND] = draft->source;
	RT_TRY(tr_operations_add(
		operations, setting == SET_QUERY ? TROUPE_QUERY : TROUPE_COMMAND, text, info));
	return !setup || operations->at[operations->count - 1].weight == 1
		       ? RT_OK
		       : rt_scan_expected(
				 "no weight, since a set-up call is sent to each entity once", text,
				 info);
}

static rt_err plan_value(
	struct draft *draft, enum setting setting, struct rt_bytes text, struct rt_errinfo *info)
{
	struct tr_plan *plan = draft->plan;
	switch (setting) {
	case SET_CALLERS:
		return plan_whole(text, 1, CALLERS_MAX, &draft->callers, info);
	case SET_ENTITIES:
		return plan_whole(text, 1, ENTITIES_MAX, &draft->entities, info);
	case SET_PAYLOAD:
		return plan_whole(text, TR_DEPOSIT_MIN, TR_DEPOSIT_MAX, &draft->payload, info);
	case SET_CONNECTIONS:
		return plan_whole(text, 1, TR_CONNECTIONS_MAX, &draft->connections, info);
	case SET_SEED:
		return plan_whole(text, 0, SEED_MAX, &plan->mix.seed, info);
	case SET_SECONDS:
		return plan_time(text, false, &draft->duration_ns, info);
	case SET_WARM_UP:
		return plan_time(text, true, &draft->warm_up_ns, info);
	case SET_PROGRESS:
		return plan_time(text, false, &plan->progress_ns, info);
	case SET_RATE:
		return plan_rate(draft, text, info);
	case SET_STAGES:
		return plan_stages(draft, text, info);
	case SET_ARRIVALS:
		return plan_either(text, "constant", "poisson", &plan->poisson, info);
	case SET_KEEP_GOING:
		return plan_either(text, "no", "yes", &plan->keep_going, info);
	case SET_TYPE:
		return plan_text(text, plan->mix.type, sizeof(plan->mix.type), info);
	case SET_PREFIX:
		return plan_text(text, plan->mix.prefix, sizeof(plan->mix.prefix), info);
	case SET_KEYS:
		return tr_keys_read(text, &plan->mix.keys, info);
	default:
		return plan_operation(draft, setting, text, info);
	}
}

/* ---- the file and the options ---- */

static bool plan_is_operation(enum setting setting)
{
	return setting == SET_SETUP || setting == SET_COMMAND || setting == SET_QUERY;
}

/* Finds a setting by name, ignoring letter case and leading dashes; _ or a space may replace a
 * dash. */
static rt_err plan_find(const char *name, enum setting *out, struct rt_errinfo *info)
{
	char plain[32];
	snprintf(plain, sizeof(plain), "%s", name + strspn(name, "-"));
	for (char *at = strpbrk(plain, "_ "); at != NULL; at = strpbrk(at, "_ ")) {
		*at = '-';
	}
	for (*out = 0; *out < SET_COUNT; (*out)++) {
		if (strcasecmp(plain, names[*out]) == 0) {
			return RT_OK;
		}
	}
	return rt_errinfo_set(info, RT_E_INVAL, "a plan has no setting \"%.40s\"%s", name,
		rt_suggest_hint(plain, names, "").text);
}

static rt_err plan_set(
	struct draft *draft, enum setting setting, struct rt_bytes text, struct rt_errinfo *info)
{
	rt_err err = plan_value(draft, setting, rt_text_trim(text), info);
	draft->given[setting] = draft->source;
	return err == RT_OK ? RT_OK
			    : rt_errinfo_wrap(info, err, "%s%s",
				      draft->source == FROM_OPTION ? "--" : "", names[setting]);
}

/* Returns the line without its # comment. A # inside a JSON string starts no comment. */
static struct rt_bytes plan_without_comment(const char *raw)
{
	const char *at = raw;
	for (bool quoted = false; *at != '\0' && (quoted || *at != '#'); at++) {
		quoted = *at == '"' ? !quoted : quoted;
		at += *at == '\\' && at[1] != '\0' ? 1 : 0;
	}
	return rt_bytes_of(raw, (size_t)(at - raw));
}

/* Cuts off a ";" comment, except in stages and operations, whose values may contain a semicolon. */
static rt_err plan_trim_value(struct draft *draft, enum setting setting,
	struct cmd_config_line *line, struct rt_errinfo *info)
{
	if (setting != SET_STAGES && !plan_is_operation(setting)) {
		(void)cmd_config_file_cut_semicolon(&draft->plan->file, line);
	}
	const bool free_text = setting == SET_PREFIX || setting == SET_TYPE;
	return !free_text || cmd_config_file_check_value(line, info) == RT_OK
		       ? RT_OK
		       : rt_errinfo_wrap(info, RT_E_INVAL, "%s", names[setting]);
}

static rt_err plan_read_lines(
	struct draft *draft, struct cmd_config_line *line, struct rt_errinfo *info)
{
	for (;;) {
		enum setting setting = SET_COUNT;
		RT_TRY(cmd_config_file_next(&draft->plan->file, line, info));
		if (line->name == NULL) {
			return RT_OK;
		}
		RT_TRY(plan_find(line->name, &setting, info));
		if (draft->given[setting] != FROM_NOWHERE && !plan_is_operation(setting)) {
			return rt_errinfo_set(info, RT_E_INVAL, "%s is set twice", names[setting]);
		}
		bool bare = plan_is_operation(setting) && !line->quoted;
		RT_TRY(plan_trim_value(draft, setting, line, info));
		RT_TRY(plan_set(draft, setting,
			bare ? plan_without_comment(line->raw) : rt_bytes_str(line->value), info));
	}
}

static rt_err plan_read_file(struct draft *draft, const char *path, struct rt_errinfo *info)
{
	struct cmd_config_line line = {0};
	draft->source = FROM_FILE;
	RT_TRY(cmd_config_file_open(path, &draft->plan->file, info));
	rt_err err = plan_read_lines(draft, &line, info);
	if (err != RT_OK) {
		return rt_errinfo_wrap(info, err, "%s:%u", path, line.number);
	}
	/* Reject an empty file, which is a mistake rather than a request for full load. */
	for (enum setting setting = 0; setting < SET_COUNT; setting++) {
		if (draft->given[setting] == FROM_FILE) {
			return RT_OK;
		}
	}
	return rt_errinfo_set(info, RT_E_INVAL, "%s: the plan file has no settings", path);
}

static rt_err plan_read(
	struct draft *draft, const struct tr_settings *settings, struct rt_errinfo *info)
{
	for (uint32_t i = 0; i < settings->count; i++) {
		if (strcmp(settings->at[i].name, "plan") != 0) {
			continue;
		}
		if (draft->source == FROM_FILE) {
			return rt_errinfo_set(info, RT_E_INVAL, "--plan may be given only once");
		}
		RT_TRY(plan_read_file(draft, settings->at[i].value, info));
	}
	draft->source = FROM_OPTION;
	for (uint32_t i = 0; i < settings->count; i++) {
		enum setting setting = SET_COUNT;
		if (strcmp(settings->at[i].name, "plan") != 0) {
			RT_TRY(plan_find(settings->at[i].name, &setting, info));
			RT_TRY(plan_set(draft, setting, rt_bytes_str(settings->at[i].value), info));
		}
	}
	return RT_OK;
}

/* ---- building the plan ---- */

/* Builds the plan's stages. The first starts at --rate or --callers if given, and else at 0. */
static rt_err plan_lay_stages(struct draft *draft, struct rt_errinfo *info)
{
	struct tr_plan *plan = draft->plan;
	bool staged = draft->given[SET_STAGES] > draft->given[SET_SECONDS];
	if (draft->given[SET_STAGES] != FROM_NOWHERE &&
		draft->given[SET_STAGES] == draft->given[SET_SECONDS]) {
		return rt_errinfo_set(info, RT_E_INVAL, "give --seconds or --stages, not both");
	}
	plan->open = draft->given[SET_RATE] != FROM_NOWHERE || draft->stages_of_rates;
	double level = plan->open ? draft->rate : (double)draft->callers;
	if (!staged) {
		draft->stages.count = 0;
		tr_stages_add(&draft->stages, draft->duration_ns, 0, level);
	} else if (!plan->open && draft->given[SET_CALLERS] == FROM_NOWHERE) {
		level = 0;
	}
	double warm = level > 0 ? level : draft->stages.at[0].to, most = warm, area = 0;
	tr_stages_add(&plan->stages, draft->warm_up_ns, warm, warm);
	for (uint32_t i = 0; i < draft->stages.count; i++) {
		const struct tr_stage *stage = &draft->stages.at[i];
		if (stage->end_ns > stage->begin_ns) {
			tr_stages_add(
				&plan->stages, stage->end_ns - stage->begin_ns, level, stage->to);
			area += level + stage->to;
		}
		level = stage->to;
		most = fmax(most, level);
	}
	if (area == 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "the test has no load: %s",
			staged ? "no stage has both a duration and a level above 0"
			       : "--rate must be above 0");
	}
	if (!plan->open && most > CALLERS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--stages: %.0f callers exceed the limit of %u; for a rate, write %.0f/s",
			most, CALLERS_MAX, most);
	}
	plan->callers = plan->open ? (uint32_t)draft->callers : (uint32_t)ceil(most);
	return RT_OK;
}

static rt_err plan_resolve(struct draft *draft, struct rt_errinfo *info)
{
	struct tr_plan *plan = draft->plan;
	RT_TRY(plan_lay_stages(draft, info));
	if (draft->given[SET_ARRIVALS] != FROM_NOWHERE && !plan->open) {
		return rt_errinfo_set(info, RT_E_INVAL, "--arrivals needs a --rate");
	}
	if (plan->mix.load.count > 0 && draft->given[SET_PAYLOAD] != FROM_NOWHERE) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"--payload applies only to the built-in deposits; in a --command, use "
			"{{text LENGTH}}");
	}
	if (plan->mix.load.count == 0 && strcmp(plan->mix.type, "account") != 0) {
		return rt_errinfo_set(info, RT_E_INVAL, "--type needs a --command or a --query");
	}
	if (plan->mix.load.count == 0) {
		tr_mix_deposits(&plan->mix, (size_t)draft->payload);
	}
	plan->connections = (uint32_t)draft->connections;
	return tr_mix_prepare(&plan->mix, (uint32_t)draft->entities, info);
}

rt_err tr_plan_new(const struct tr_settings *settings, uint64_t seed, struct tr_plan **out,
	struct rt_errinfo *info)
{
	struct tr_plan *plan = RT_MUST(calloc(1, sizeof(*plan)));
	struct draft draft = {.plan = plan,
		.callers = 256,
		.entities = 10000,
		.payload = 128,
		.connections = 1,
		.duration_ns = 5 * TR_NS_PER_S};
	snprintf(plan->mix.type, sizeof(plan->mix.type), "account");
	snprintf(plan->mix.prefix, sizeof(plan->mix.prefix), "bench-");
	plan->mix.seed = seed;
	rt_err err = plan_read(&draft, settings, info);
	err = err == RT_OK ? plan_resolve(&draft, info) : err;
	if (err != RT_OK) {
		tr_plan_free(plan);
		return err;
	}
	*out = plan;
	return RT_OK;
}

void tr_plan_free(struct tr_plan *plan)
{
	if (plan != NULL) {
		tr_mix_done(&plan->mix);
		cmd_config_file_done(&plan->file);
		free(plan);
	}
}
