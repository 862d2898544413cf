/* stored_kinds.c - classifies each record, row and file of a data directory by its stored kind. */
#include "cmd/troupe/stored_kinds.h"

#include <dirent.h>

#include "actors/system/stored_state.h"
#include "cmd/troupe/client.h"
#include "cmd/troupe/commands.h"
#include "cmd/troupe/terminal.h"
#include "persistence/record.h"
#include "persistence/store.h"
#include "persistence/timer.h"
#include "proto/json.h"
#include "runtime/base/assert.h"

#define NAMED_MAX 10u

static const char *const places[] = {[AC_PLACE_RECORD] = "record",
	[AC_PLACE_SHARD] = "shard",
	[AC_PLACE_ROW] = "row",
	[AC_PLACE_META_GROUP] = "meta group",
	[AC_PLACE_FAMILY] = "family",
	[AC_PLACE_NODE] = "node",
	[AC_PLACE_FILE] = "file"};
static const char *const recovery_fates[] = {[AC_RECOVERY_KEEPS] = "kept",
	[AC_RECOVERY_ROWS] = "kept",
	[AC_RECOVERY_ADJUSTS] = "adjusted",
	[AC_RECOVERY_DROPS] = "dropped"};
static const char *const sweep_fates[] = {[AC_SWEEP_KEEPS] = "kept",
	[AC_SWEEP_BY_RULE] = "by rule",
	[AC_SWEEP_WHEN_ENDED] = "once ended",
	[AC_SWEEP_COMPACTS] = "compacted",
	[AC_SWEEP_FOLLOWS] = "follows"};
static const char *const erasure_fates[] = {[AC_ERASURE_NOTHING] = "no values",
	[AC_ERASURE_CHANGES] = "erased",
	[AC_ERASURE_NAMES] = "named"};

struct counting {
	enum ac_place place; /* whether the log being read is a shard's or the meta group's */
	uint64_t *counts, unlisted;
};

static void counting_add(struct counting *counting, enum ac_place place, struct rt_bytes name)
{
	const struct ac_stored_kind *kind = ac_stored_kind_of(place, name);
	if (kind != NULL) {
		counting->counts[kind - ac_stored_kinds]++;
	} else if (counting->unlisted++ < NAMED_MAX) {
		tr_terminal_error("the table of stored state lacks the %s \"%.*s\"", places[place],
			RT_BYTES_ARG(name));
	}
}

static bool counting_visit_record(void *arg, uint64_t offset, struct rt_bytes bytes)
{
	static const char *const kinds[] = {[PS_KIND_NOOP] = "leader",
		[PS_KIND_MEMBERS] = "members",
		[PS_KIND_REMOVED] = "placeholder",
		[PS_KIND_SWEEP_RANGE] = "sweep",
		[PS_KIND_SWEEP_END] = "sweep",
		[PS_KIND_PATCH] = "patch"};
	struct counting *counting = arg;
	struct ps_record record = {0};
	struct ps_timer row;
	struct rt_bytes packed;
	(void)offset;
	if (ps_record_decode(bytes, &record) != RT_OK ||
		record.kind >= sizeof(kinds) / sizeof(kinds[0])) {
		counting_add(counting, AC_PLACE_RECORD, rt_bytes_str("unknown"));
	} else if (record.kind != PS_KIND_COMMAND) {
		counting_add(counting, AC_PLACE_RECORD, rt_bytes_str(kinds[record.kind]));
	} else {
		counting_add(counting, counting->place, record.pid);
	}
	while (ps_timers_next(&record.timers, &packed, &row)) {
		if (row.due_ms != 0) {
			counting_add(counting, AC_PLACE_ROW, row.queue);
		}
	}
	return true;
}

/* Counts one key of the node's metadata. The leading NUL of the store's own keys is skipped. */
static bool counting_visit_row(void *arg, struct rt_bytes key, struct rt_bytes value)
{
	const size_t from = key.size > 0 && key.data[0] == '\0';
	(void)value;
	counting_add(arg, AC_PLACE_NODE,
		rt_bytes_of(key.data + from, strnlen(rt_bytes_chars(key) + from, key.size - from)));
	return true;
}

static rt_err counting_read_store(
	struct counting *counting, const char *dir, struct rt_errinfo *info)
{
	struct ps_store *store;
	RT_TRY(ps_store_open(
		&(struct ps_store_options){.dir = dir, .read_only = true}, &store, info));
	rt_err err =
		ps_store_meta_scan(store, rt_bytes_str(""), counting_visit_row, counting, info);
	for (uint32_t log = 0; err == RT_OK && log < ps_store_log_count(store); log++) {
		const struct ps_span span = {
			log, ps_store_first_offset(store, log), UINT64_MAX, SIZE_MAX, PS_GAPS_LAST};
		counting->place =
			log < ps_store_shard_count(store) ? AC_PLACE_SHARD : AC_PLACE_META_GROUP;
		err = ps_store_read_span(store, &span, counting_visit_record, counting, info);
	}
	ps_store_close(store);
	for (uint32_t i = 0; ps_store_family_name(i) != NULL; i++) {
		counting_add(counting, AC_PLACE_FAMILY, rt_bytes_str(ps_store_family_name(i)));
	}
	return err;
}

static void counting_read_directory(struct counting *counting, const char *dir)
{
	DIR *listed = opendir(dir);
	for (const struct dirent *entry; listed != NULL && (entry = readdir(listed)) != NULL;) {
		if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
			counting_add(counting, AC_PLACE_FILE, rt_bytes_str(entry->d_name));
		}
	}
	if (listed != NULL) {
		(void)closedir(listed);
	}
}

enum tr_exit tr_stored_kinds_count(const char *dir)
{
	struct rt_errinfo info = {0};
	size_t count = 0;
	while (ac_stored_kinds[count].name != NULL) {
		count++;
	}
	struct counting counting = {.counts = RT_MUST(calloc(count + 1, sizeof(uint64_t)))};
	const rt_err err = counting_read_store(&counting, dir, &info);
	if (err == RT_OK) {
		counting_read_directory(&counting, dir);
	} else {
		tr_terminal_error("%s: %s", dir, rt_errinfo_text(&info, err));
	}
	for (size_t i = 0; err == RT_OK && i < count; i++) {
		const struct ac_stored_kind *kind = &ac_stored_kinds[i];
		struct pr_buffer line = {0};
		pr_buffer_str(&line, "{");
		pr_json_text(&line, "place", places[kind->place]);
		pr_json_text(&line, "name", kind->name);
		pr_json_text(&line, "recovery", recovery_fates[kind->recovery]);
		pr_json_text(&line, "sweep", sweep_fates[kind->sweep]);
		pr_json_text(&line, "erasure", erasure_fates[kind->erasure]);
		pr_json_uint(&line, "count", counting.counts[i]);
		pr_buffer_str(&line, "}");
		(void)tr_print_line(&line);
	}
	free(counting.counts);
	return err != RT_OK ? tr_exit_of_store(err) : counting.unlisted > 0 ? TR_REFUSED : TR_DONE;
}
