/* flag_values.c - parses the value of an option according to its kind, and stores it in struct
 * tr_options. */
#include <string.h>
#include <unistd.h>

#include "cmd/path.h"
#include "cmd/text.h"
#include "cmd/troupe/flags.h"
#include "runtime/base/duration.h"
#include "runtime/base/instant.h"
#include "runtime/base/scan.h"

static rt_err not_a(const char *what, const char *value, struct rt_errinfo *info)
{
	return rt_scan_expected(what, rt_bytes_str(value), info);
}

/* Parses two numbers with `separator` between them, such as 12:345. */
static bool parse_pair(const char *text, char separator, uint64_t *out_first, uint64_t *out_second)
{
	char first[24];
	const char *middle = strchr(text, separator);
	if (middle == NULL || middle - text >= (ptrdiff_t)sizeof(first)) {
		return false;
	}
	snprintf(first, sizeof(first), "%.*s", (int)(middle - text), text);
	return cmd_text_number(first, out_first) && cmd_text_number(middle + 1, out_second);
}

static rt_err set_number(uint64_t *field, const char *value, struct rt_errinfo *info)
{
	return cmd_text_number(value, field) ? RT_OK : not_a("a number", value, info);
}

static rt_err set_duration(
	uint64_t *field, enum tr_flag_kind kind, const char *value, struct rt_errinfo *info)
{
	struct rt_duration_limits limits = {.unit = RT_UNIT_MS, .bare = RT_UNIT_S, .min = 1};
	if (kind == TR_SECONDS) {
		limits.max = UINT64_C(600) * 1000;
		limits.bare_float = true;
	} else if (kind == TR_DURATION) {
		limits.max = UINT64_C(365) * 86400 * 1000;
	} else {
		limits = (struct rt_duration_limits){
			.unit = RT_UNIT_S, .bare = RT_UNIT_S, .max = UINT32_MAX / 1000};
	}
	return rt_duration_parse(rt_bytes_str(value), &limits, field, info);
}

static rt_err set_position(struct tr_after *field, const char *value, struct rt_errinfo *info)
{
	uint64_t shard = 0;
	const bool has_shard = parse_pair(value, ':', &shard, &field->offset);
	if (!(has_shard || cmd_text_number(value, &field->offset)) || shard > UINT32_MAX ||
		field->offset == 0) {
		return not_a("SHARD:OFFSET or OFFSET", value, info);
	}
	field->shard = has_shard ? (int64_t)shard : -1;
	return RT_OK;
}

static rt_err set_moment(struct tr_at *field, const char *value, struct rt_errinfo *info)
{
	uint64_t number = 0;
	*field = (struct tr_at){0};
	if (cmd_text_number(value, &number) && number > 0) {
		*(number < TR_TIMES_FROM_MS ? &field->seq : &field->time_ms) = number;
	} else if (!rt_instant_parse(value, &field->time_ms) || field->time_ms == 0) {
		return not_a("a sequence number from 1, a time like 2026-11-29T12:00:00Z, or Unix "
			     "milliseconds",
			value, info);
	}
	return RT_OK;
}

static rt_err set_part(struct tr_part *field, const char *value, struct rt_errinfo *info)
{
	uint64_t k = 0, n = 0;
	if (!parse_pair(value, '/', &k, &n) || k >= n || n > UINT32_MAX) {
		return not_a("K/N with K less than N", value, info);
	}
	*field = (struct tr_part){(uint32_t)k, (uint32_t)n};
	return RT_OK;
}

static rt_err set_shards(struct tr_shards *field, const char *value, struct rt_errinfo *info)
{
	const char *at = value;
	for (field->count = 0; field->count < TR_SHARDS_MAX; at++) {
		char *end = NULL;
		uint64_t shard = strtoull(at, &end, 10);
		if (*at < '0' || *at > '9' || shard >= TR_SHARDS_MAX) {
			break;
		}
		field->at[field->count++] = (uint32_t)shard;
		at = end;
		if (*at == '\0') {
			return RT_OK;
		}
		if (*at != ',') {
			break;
		}
	}
	return not_a("shard numbers separated by commas", value, info);
}

static rt_err set_port(uint64_t *field, const char *value, struct rt_errinfo *info)
{
	bool good = cmd_text_number(value, field) && *field > 0 && *field <= 65535;
	return good ? RT_OK : not_a("a port from 1 to 65535", value, info);
}

static rt_err options_add_text(struct tr_texts *field, const char *value, struct rt_errinfo *info)
{
	if (field->count == TR_TEXTS_MAX) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the option may be given at most %u times", TR_TEXTS_MAX);
	}
	field->at[field->count++] = value;
	return RT_OK;
}

static rt_err options_add_setting(
	struct tr_settings *field, const char *name, const char *value, struct rt_errinfo *info)
{
	if (field->count == TR_SETTINGS_MAX) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the command takes at most %u options", TR_SETTINGS_MAX);
	}
	field->at[field->count].name = name;
	field->at[field->count++].value = value;
	return RT_OK;
}

rt_err tr_flag_set(struct tr_options *options, const struct tr_flag *flag, const char *value,
	struct rt_errinfo *info)
{
	void *field = (char *)options + flag->at;
	uint64_t number = 0;
	switch (flag->kind) {
	case TR_TEXT:
		*(const char **)field = value;
		break;
	case TR_NEW_PATH:
		*(const char **)field = value;
		return access(value, F_OK) == 0 ? RT_OK : cmd_path_check(value, NULL, info);
	case TR_TEXTS:
		return options_add_text(field, value, info);
	case TR_NUMBER:
		return set_number(field, value, info);
	case TR_SECONDS:
	case TR_DURATION:
	case TR_WHOLE_SECONDS:
		return set_duration(field, flag->kind, value, info);
	case TR_EXPECT:
		RT_TRY(set_number(&number, value, info));
		if (number > INT64_MAX) {
			return not_a("a sequence number", value, info);
		}
		*(int64_t *)field = (int64_t)number;
		break;
	case TR_POSITION:
		return set_position(field, value, info);
	case TR_SEQ_OR_TIME:
		return set_moment(field, value, info);
	case TR_PART:
		return set_part(field, value, info);
	case TR_SHARDS:
		return set_shards(field, value, info);
	case TR_PORT:
		return set_port(field, value, info);
	case TR_SETTING:
		return options_add_setting(field, flag->name, value, info);
	case TR_SWITCH:
		*(bool *)field = true;
		break;
	}
	return RT_OK;
}
