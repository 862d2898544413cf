/* command.c - troupe rehearse: checks the options, starts the worker programs under rehearsal, and
 * replays the stored events of each aggregate type through them (rehearsal.h). */
#include <unistd.h>

#include "cmd/troupe/commands.h"
#include "cmd/troupe/rehearse/replay.h"
#include "cmd/troupe/terminal.h"
#include "runtime/base/file.h"
#include "runtime/base/suggest.h"

#define LISTED_USUALLY 100u

/* The value of --sample. Exactly one of the two fields is nonzero. */
struct sample_size {
	uint64_t count;
	double percent;
};

/* ---- options ---- */
static bool sample_size_read(const char *text, struct sample_size *out)
{
	char *end = NULL;
	*out = (struct sample_size){.count = UINT64_MAX};
	if (text == NULL) {
		return true;
	}
	const double number = strtod(text, &end);
	if (number > 0 && number <= 100 && strcmp(end, "%") == 0) {
		*out = (struct sample_size){.percent = number};
		return true;
	}
	out->count = strtoull(text, NULL, 10);
	return out->count > 0 && text[strspn(text, "0123456789")] == '\0';
}

static bool rehearse_check_options(struct tr_rehearsal *rehearsal, struct sample_size *out_size)
{
	const struct tr_options *options = rehearsal->options;
	if (!sample_size_read(options->rehearse.sample, out_size)) {
		tr_rehearsal_fail(rehearsal, TR_USAGE,
			"--sample: expected a number of entities or a percentage such as 5%%, "
			"found \"%.60s\"",
			options->rehearse.sample);
	} else if ((options->up.rest_count > 0) == (options->work.modules.count > 0) ||
		   options->word_count > 0) {
		tr_rehearsal_fail(rehearsal, TR_USAGE,
			"rehearse needs either a program after --, as in troupe rehearse -- python "
			"app.py, or --module FILE.so");
	} else if (options->rehearse.backup != NULL &&
		   (options->url != NULL || options->endpoint.data != NULL ||
			   options->endpoint.context != NULL)) {
		tr_rehearsal_fail(rehearsal, TR_USAGE,
			"--backup and %s both name a source of events; give only one of them",
			options->url != NULL             ? "--url"
			: options->endpoint.data != NULL ? "--data"
							 : "--context");
	} else if (options->backup.keys != NULL && options->rehearse.backup == NULL) {
		tr_rehearsal_fail(rehearsal, TR_USAGE, "--keys needs --backup");
	} else if (options->backup.master_key != NULL && options->rehearse.backup == NULL) {
		tr_rehearsal_fail(rehearsal, TR_USAGE, "--master-key needs --backup");
	}
	return rehearsal->failure == TR_DONE;
}

static bool rehearse_wants(const struct tr_rehearsal *rehearsal, const char *type)
{
	const struct tr_texts *types = &rehearsal->options->rehearse.types;
	for (uint32_t i = 0; i < types->count; i++) {
		if (strcmp(types->at[i], type) == 0) {
			return true;
		}
	}
	return types->count == 0;
}

static bool rehearse_check_types(struct tr_rehearsal *rehearsal)
{
	const struct tr_texts *wanted = &rehearsal->options->rehearse.types;
	const struct tr_program *program = &rehearsal->programs[TR_NEW];
	const char *names[AC_TYPES_MAX + 1] = {NULL};
	for (size_t i = 0; i < program->hello->n_types; i++) {
		names[i] = program->hello->types[i]->name;
	}
	for (uint32_t i = 0; i < wanted->count; i++) {
		const char *near = rt_suggest(wanted->at[i], names);
		if (tr_program_type(program, wanted->at[i]) == NULL) {
			tr_rehearsal_fail(rehearsal, TR_USAGE,
				"--type: the program does not serve \"%.60s\"; it serves %s%s",
				wanted->at[i], near != NULL ? near : names[0],
				names[1] != NULL ? " and others" : "");
		}
	}
	return rehearsal->failure == TR_DONE;
}

/* ---- directories ---- */

/* Creates a directory in TMPDIR, or in /tmp if TMPDIR is too long for `out` or unfit for a URL. */
static bool rehearse_make_directory(struct tr_rehearsal *rehearsal, char *out, size_t capacity)
{
	const char *parent = getenv("TMPDIR"); /* NOLINT(concurrency-mt-unsafe): no threads yet */
	if (parent == NULL || parent[0] != '/' ||
		(out == rehearsal->sockets && strpbrk(parent, ",%?# ") != NULL) ||
		snprintf(out, capacity, "%s/troupe-rehearsal-XXXXXX", parent) >= (int)capacity) {
		snprintf(out, capacity, "/tmp/troupe-rehearsal-XXXXXX");
	}
	if (mkdtemp(out) == NULL) {
		tr_rehearsal_fail(rehearsal, TR_UNAVAILABLE,
			"cannot create the temporary directory %s: %m", out);
		out[0] = '\0';
	}
	return out[0] != '\0';
}

static void rehearse_remove_directory(const char *path)
{
	if (path[0] != '\0' && rt_tree_remove(path) != 0) {
		tr_terminal_error("cannot remove %s: %m", path);
	}
}

/* ---- startup ---- */
static bool rehearse_open_source(struct tr_rehearsal *rehearsal)
{
	char url[TR_SOCKET_PATH + 8];
	struct tr_options options = *rehearsal->options;
	if (options.rehearse.backup != NULL) {
		if (!rehearse_make_directory(rehearsal, rehearsal->data, sizeof(rehearsal->data)) ||
			!tr_backup_node_start(rehearsal, url)) {
			return false;
		}
		options.url = url;
	}
	rehearsal->failure =
		tr_source_open(&rehearsal->source, &options, options.url == url ? url : NULL);
	return rehearsal->failure == TR_DONE;
}

static void rehearse_start_program(
	struct tr_rehearsal *rehearsal, enum tr_side side, const char *const *words, size_t count)
{
	struct tr_program *program = &rehearsal->programs[side];
	const char *label = side == TR_OLD ? "old" : "program";
	struct rt_errinfo info = {0};
	char path[TR_SOCKET_PATH];
	snprintf(path, sizeof(path), "%s/%s", rehearsal->sockets, label);
	program->name = side == TR_OLD ? "the program of --against" : "the program";
	program->timeout_ms = rehearsal->options->timeout_ms;
	tr_subprocess_init(&program->process, label, rehearsal->options->rehearse.verbose);
	if (tr_program_start(program, words, count, path, &info) != RT_OK) {
		tr_rehearsal_fail(rehearsal, TR_UNAVAILABLE, "%s", info.text);
	}
}

static bool rehearse_start_programs(struct tr_rehearsal *rehearsal)
{
	const struct tr_options *options = rehearsal->options;
	const char *against = options->rehearse.against;
	const char *work[2 + 2 * TR_TEXTS_MAX] = {rehearsal->self, "work"};
	size_t count = 2;
	for (uint32_t i = 0; i < options->work.modules.count; i++) {
		work[count++] = "--module";
		work[count++] = options->work.modules.at[i];
	}
	rehearse_start_program(rehearsal, TR_NEW, count > 2 ? work : options->up.rest,
		count > 2 ? count : options->up.rest_count);
	if (against != NULL) {
		const char *suffix = strrchr(against, '.');
		const bool is_module =
			suffix != NULL && strcmp(suffix, ".so") == 0 && access(against, F_OK) == 0;
		const char *const module[] = {rehearsal->self, "work", "--module", against};
		const char *const shell[] = {"sh", "-c", against};
		rehearse_start_program(
			rehearsal, TR_OLD, is_module ? module : shell, is_module ? 4 : 3);
	}
	while ((rehearsal->programs[TR_NEW].hello == NULL ||
		       (against != NULL && rehearsal->programs[TR_OLD].hello == NULL)) &&
		tr_rehearsal_wait(rehearsal, UINT32_MAX)) {
	}
	return rehearsal->failure == TR_DONE;
}

/* ---- types ---- */

/* Returns the number of the type's entities, and counts them in `buckets` by the hash of their ids,
 * for sampling. If `buckets` is NULL, only tests whether any entity exists, and returns 1 or 0. */
static uint64_t rehearse_count(struct tr_rehearsal *rehearsal, const char *type, uint32_t *buckets)
{
	struct tr_listing *listing = &rehearsal->listing;
	uint64_t count = 0;
	const char *id;
	tr_listing_begin(listing, &rehearsal->source, type);
	while (!listing->ended && tr_rehearsal_wait(rehearsal, UINT32_MAX)) {
		while ((id = tr_listing_next(listing)) != NULL) {
			if (buckets == NULL) {
				return 1;
			}
			buckets[tr_sample_bucket(id)]++;
			rehearsal->report.expected++;
			count++;
		}
	}
	/* When only probing for entities of a type that another program may serve, FORBIDDEN is no
	 * error: the token need not cover that type. */
	if (listing->ended && listing->request.code != TROUPE_OK &&
		(buckets != NULL || listing->request.code != TROUPE_FORBIDDEN)) {
		tr_rehearsal_fail_request(rehearsal, &listing->request, "list entities");
	}
	return count;
}

/* Returns true if the new program has lost a type that it does not serve: the old program serves
 * the type, or the type was declared in a source file that the new program still has but that does
 * not define it. Otherwise the type probably belongs to another program. */
static bool rehearse_has_lost(const struct tr_rehearsal *rehearsal, const char *type)
{
	const Troupe__Work__Hello *hello = rehearsal->programs[TR_NEW].hello;
	const struct ac_type *known =
		ac_registry_known(rehearsal->source.catalog, rt_bytes_str(type));
	const Troupe__Work__Type *declared = known != NULL ? ac_type_declaration(known) : NULL;
	bool same_file = false;
	for (size_t i = 0; declared != NULL && i < hello->n_types; i++) {
		same_file |= declared->source[0] != '\0' &&
			     strcmp(declared->source, hello->types[i]->source) == 0;
	}
	for (size_t i = 0; i < hello->n_defined; i++) {
		same_file &= strcmp(hello->defined[i], type) != 0;
	}
	return same_file || tr_program_type(&rehearsal->programs[TR_OLD], type) != NULL;
}

static void rehearse_report_other_types(struct tr_rehearsal *rehearsal)
{
	const Troupe__TypeList *all = rehearsal->source.types;
	for (size_t i = 0; i < all->n_types && rehearsal->failure == TR_DONE; i++) {
		const char *name = all->types[i]->name;
		if (all->types[i]->workers && rehearse_wants(rehearsal, name) &&
			tr_program_type(&rehearsal->programs[TR_NEW], name) == NULL &&
			rehearse_count(rehearsal, name, NULL) > 0) {
			const bool lost = rehearse_has_lost(rehearsal, name);
			tr_report_type(&rehearsal->report, lost, name, "%s",
				lost ? "the type has stored events, and the program no longer "
				       "serves it"
				     : "the type has stored events, but is not rehearsed: the "
				       "program does not serve it");
		}
	}
}

static void rehearse_choose_reference(struct tr_rehearsal *rehearsal, struct tr_type_plan *plan)
{
	const struct tr_options *options = rehearsal->options;
	const Troupe__AggregateType *stored = tr_source_type(&rehearsal->source, plan->name);
	const struct ac_type *old = tr_program_type(&rehearsal->programs[TR_OLD], plan->name);
	const struct ac_type *known =
		ac_registry_known(rehearsal->source.catalog, rt_bytes_str(plan->name));
	plan->types[TR_OLD] = old != NULL ? old : known;
	if (old != NULL) {
		plan->reference = TR_REFERENCE_PROGRAM;
	} else if (options->rehearse.against != NULL) {
		tr_report_type(&rehearsal->report, false, plan->name,
			"states are not compared: the program of --against does not serve it");
	} else if (stored != NULL && options->rehearse.backup == NULL &&
		   tr_source_runs(&rehearsal->source, stored)) {
		plan->reference = TR_REFERENCE_CLUSTER;
	} else {
		tr_report_type(&rehearsal->report, false, plan->name,
			"states are not compared: %s; name the old program with --against",
			options->rehearse.backup != NULL ? "a backup has no workers"
							 : "no worker serves it in the cluster");
	}
}

/* Chooses which of the type's entities to replay, and which code's states to compare with. Returns
 * false if nothing can be replayed. */
static bool rehearse_plan(
	struct tr_rehearsal *rehearsal, const struct sample_size *size, struct tr_type_plan *plan)
{
	static uint32_t buckets[TR_BUCKETS];
	const Troupe__AggregateType *stored = tr_source_type(&rehearsal->source, plan->name);
	const bool protobuf = ac_type_declaration(plan->types[TR_NEW])->protobuf;
	memset(buckets, 0, sizeof(buckets));
	const uint64_t count = rehearse_count(rehearsal, plan->name, buckets);
	const uint64_t share = (uint64_t)((double)count * size->percent / 100 + 0.999999);
	uint64_t wanted = size->percent > 0 ? share + (share == 0) : size->count;
	wanted = wanted < count ? wanted : count;
	plan->sample = tr_sample_of(buckets, wanted);
	rehearsal->report.expected -= count;
	if (rehearsal->failure != TR_DONE) {
		return false;
	}
	if (count == 0) {
		tr_report_type(
			&rehearsal->report, false, plan->name, "the type has no stored events");
		return false;
	}
	rehearse_choose_reference(rehearsal, plan);
	const struct ac_type *old = plan->types[TR_OLD];
	/* A type that the cluster does not list as using JSON belongs to a C module, and stores its
	 * events as protobuf. */
	const bool stored_json = stored != NULL && stored->json;
	if (stored_json == protobuf ||
		(old != NULL && ac_type_declaration(old)->protobuf != protobuf)) {
		tr_report_type(&rehearsal->report, true, plan->name,
			"its events are %s, which the program does not read",
			protobuf ? "JSON" : "protobuf");
		return false;
	}
	if (stored == NULL && rehearsal->options->rehearse.backup != NULL) {
		tr_backup_node_declare(rehearsal, plan->types[TR_NEW]);
	}
	rehearsal->report.expected += wanted;
	return true;
}

static void rehearse_types(struct tr_rehearsal *rehearsal, struct tr_replayer *replayer,
	const struct sample_size *size)
{
	const struct tr_program *program = &rehearsal->programs[TR_NEW];
	struct tr_type_plan plans[AC_TYPES_MAX];
	size_t count = 0;
	rehearse_report_other_types(rehearsal);
	for (size_t i = 0; i < program->hello->n_types && rehearsal->failure == TR_DONE; i++) {
		plans[count] = (struct tr_type_plan){
			.name = program->hello->types[i]->name, .types[TR_NEW] = program->types[i]};
		if (rehearse_wants(rehearsal, plans[count].name) &&
			rehearse_plan(rehearsal, size, &plans[count])) {
			count++;
		}
	}
	for (size_t i = 0; i < count && rehearsal->failure == TR_DONE; i++) {
		rehearsal->type = plans[i].name;
		tr_replayer_run(replayer, &plans[i]);
	}
	if (program->unserved[0] != '\0') {
		tr_report_type(&rehearsal->report, false, program->unserved,
			"the type is not rehearsed: the program has several workers, and only the "
			"first that connects is rehearsed");
	}
	tr_report_summary(&rehearsal->report,
		rehearsal->failure == TR_DONE && !rehearsal->incomplete, rehearsal->unlisted);
}

enum tr_exit tr_rehearse(const struct tr_options *given)
{
	struct tr_options options = *given;
	struct tr_rehearsal *rehearsal = RT_MUST(calloc(1, sizeof(*rehearsal)));
	struct tr_replayer *replayer = tr_replayer_new(rehearsal);
	struct sample_size size;
	options.limit = options.limit != 0 ? options.limit : LISTED_USUALLY;
	rehearsal->options = &options;
	if (readlink("/proc/self/exe", rehearsal->self, sizeof(rehearsal->self) - 1) <= 0) {
		snprintf(rehearsal->self, sizeof(rehearsal->self), "troupe");
	}
	tr_rehearsal_catch_signals();
	tr_report_init(&rehearsal->report, options.json);
	tr_subprocess_init(&rehearsal->node, "backup", options.rehearse.verbose);
	if (rehearse_check_options(rehearsal, &size) &&
		rehearse_make_directory(
			rehearsal, rehearsal->sockets, sizeof(rehearsal->sockets)) &&
		rehearse_open_source(rehearsal) && rehearse_start_programs(rehearsal) &&
		rehearse_check_types(rehearsal)) {
		tr_report_start_clock(&rehearsal->report);
		rehearse_types(rehearsal, replayer, &size);
	}
	const enum tr_exit code = tr_report_has_findings(&rehearsal->report) ? TR_REFUSED
				  : rehearsal->failure != TR_DONE            ? rehearsal->failure
				  : rehearsal->incomplete                    ? TR_UNAVAILABLE
									     : TR_DONE;
	tr_source_close(&rehearsal->source);
	tr_program_stop(&rehearsal->programs[TR_OLD]);
	tr_program_stop(&rehearsal->programs[TR_NEW]);
	tr_subprocess_done(&rehearsal->node);
	rehearse_remove_directory(rehearsal->data);
	rehearse_remove_directory(rehearsal->sockets);
	tr_replayer_free(replayer);
	free(rehearsal->declaration.answer.data);
	tr_listing_done(&rehearsal->listing);
	tr_report_done(&rehearsal->report);
	free(rehearsal);
	return code;
}
