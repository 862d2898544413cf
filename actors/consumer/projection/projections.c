/* projections.c - opens and closes this process's projection runners and read models, and routes
 * operators' commands ("verbs") and queries to them by name. */
#include "actors/consumer/projection/projections.h"

#include <stdlib.h>
#include <string.h>

#include "actors/consumer/projection/control.h"
#include "actors/consumer/projection/model.h"
#include "actors/consumer/projection/rows.h"
#include "runtime/base/array.h"
#include "runtime/base/assert.h"

/* A projection, which has a runner and its queries, or else a read model. */
struct entry {
	const char *name;
	struct ac_projection_runner *runner;
	struct ac_projection_queries *queries;
	struct ac_model *model;
};

struct ac_projections {
	struct ac_projections_options options; /* its three strings are the copies below */
	char *view_url, *feed_url, *instance;
	struct entry *all; /* the projections first, and then the read models */
	uint32_t count, cap, model_count;
	struct ac_projection_source *source; /* for blocking reads on the callers' threads */
	uv_mutex_t lock;
	/* The feed's end as ac_projections_refresh_head last found it. Guarded by `lock`. */
	uint64_t *head;
	uint32_t head_count;
};

static rt_err projections_add(struct ac_projections *projections,
	const struct troupe_projection *projection, struct rt_errinfo *info)
{
	struct entry entry = {.name = projection->name};
	RT_TRY(ac_projection_runner_open(
		&projections->options, projection, projections->source, &entry.runner, info));
	entry.queries = ac_projection_queries_open(entry.runner);
	RT_ARRAY_GROW(projections->all, projections->cap, projections->count + 1);
	uint32_t at = projections->count++ - projections->model_count;
	memmove(&projections->all[at + 1], &projections->all[at],
		projections->model_count * sizeof(entry));
	projections->all[at] = entry;
	return RT_OK;
}

static rt_err add_model(struct ac_projections *projections, const struct troupe_model *model,
	struct rt_errinfo *info)
{
	if (projections->model_count == AC_PROJECTIONS_MAX) {
		return rt_errinfo_set(
			info, RT_E_FULL, "cannot run more than %u read models", AC_PROJECTIONS_MAX);
	}
	struct entry entry = {.name = model->name};
	RT_TRY(ac_model_open(&projections->options, model, &entry.model, info));
	RT_ARRAY_GROW(projections->all, projections->cap, projections->count + 1);
	projections->all[projections->count++] = entry;
	projections->model_count++;
	return RT_OK;
}

static const struct troupe_model *find_declared(
	const struct ac_registry *registry, const char *name)
{
	for (uint32_t i = 0; i < ac_registry_application_count(registry); i++) {
		const struct troupe_model *const *at =
			ac_registry_application_at(registry, i)->models;
		for (; at != NULL && *at != NULL; at++) {
			if (strcmp((*at)->name, name) == 0) {
				return *at;
			}
		}
	}
	return NULL;
}

static rt_err add_named(struct ac_projections *projections, struct rt_errinfo *info)
{
	for (const char *const *name = projections->options.names; *name != NULL; name++) {
		const struct troupe_projection *projection =
			ac_registry_projection(projections->options.registry, *name);
		const struct troupe_model *model =
			find_declared(projections->options.registry, *name);
		if (projection == NULL && model == NULL) {
			return rt_errinfo_set(
				info, RT_E_NOTFOUND, "there is no projection %.60s here", *name);
		}
		RT_TRY(projection != NULL ? projections_add(projections, projection, info)
					  : add_model(projections, model, info));
	}
	return RT_OK;
}

static rt_err add_all(struct ac_projections *projections, struct rt_errinfo *info)
{
	const struct ac_registry *registry = projections->options.registry;
	for (uint32_t i = 0; i < ac_registry_projection_count(registry); i++) {
		RT_TRY(projections_add(projections, ac_registry_projection_at(registry, i), info));
	}
	for (uint32_t i = 0; i < ac_registry_application_count(registry); i++) {
		const struct troupe_model *const *model =
			ac_registry_application_at(registry, i)->models;
		for (; model != NULL && *model != NULL; model++) {
			RT_TRY(add_model(projections, *model, info));
		}
	}
	return RT_OK;
}

rt_err ac_projections_open(const struct ac_projections_options *options,
	struct ac_projections **out, struct rt_errinfo *info)
{
	struct ac_projections *projections = RT_MUST(calloc(1, sizeof(*projections)));
	uv_mutex_init(&projections->lock);
	projections->options = *options;
	projections->options.view_url = projections->view_url = RT_MUST(strdup(options->view_url));
	projections->options.feed_url = projections->feed_url = RT_MUST(strdup(options->feed_url));
	projections->options.instance = projections->instance = RT_MUST(strdup(options->instance));
	rt_err err = ac_projection_source_open(
		projections->feed_url, NULL, NULL, &projections->source, info);
	if (err == RT_OK) {
		err = options->names != NULL ? add_named(projections, info)
					     : add_all(projections, info);
	}
	if (err != RT_OK) {
		ac_projections_close(projections);
		return err;
	}
	*out = projections;
	return RT_OK;
}

void ac_projections_close(struct ac_projections *projections)
{
	if (projections == NULL) {
		return;
	}
	/* All threads are told to end before the first is joined, so that they end concurrently. */
	for (uint32_t i = 0; i < projections->count; i++) {
		if (projections->all[i].model != NULL) {
			ac_model_stop(projections->all[i].model);
		} else {
			ac_projection_runner_stop(projections->all[i].runner);
		}
	}
	for (uint32_t i = 0; i < projections->count; i++) {
		ac_projection_queries_close(projections->all[i].queries);
		ac_projection_runner_close(projections->all[i].runner);
		ac_model_close(projections->all[i].model);
	}
	ac_projection_source_close(projections->source);
	uv_mutex_destroy(&projections->lock);
	free(projections->all);
	free(projections->head);
	free(projections->instance);
	free(projections->feed_url);
	free(projections->view_url);
	free(projections);
}

static bool entry_is_caught_up(const struct entry *entry)
{
	if (entry->model != NULL) {
		return ac_model_caught_up(entry->model);
	}
	const struct ac_projection_status *status = &entry->runner->status;
	uv_mutex_lock(&entry->runner->lock);
	bool caught_up = status->caught_up || status->state == AC_PROJECTION_PAUSED ||
			 status->state == AC_PROJECTION_STOPPED ||
			 status->state == AC_PROJECTION_OUTDATED ||
			 (status->state == AC_PROJECTION_DAMAGED && status->error[0] != '\0');
	uv_mutex_unlock(&entry->runner->lock);
	return caught_up;
}

bool ac_projections_caught_up(struct ac_projections *projections)
{
	bool all = true;
	for (uint32_t i = 0; all && i < projections->count; i++) {
		all = entry_is_caught_up(&projections->all[i]);
	}
	return all;
}

uint64_t ac_projections_disk_bytes(struct ac_projections *projections)
{
	uint64_t sum = 0;
	uint32_t views = projections->count - projections->model_count;
	for (uint32_t i = 0; i < views && ps_view_is_on_disk(projections->view_url); i++) {
		struct ac_projection_runner *runner = projections->all[i].runner;
		const struct ps_view_sizes *sizes = &runner->status.sizes;
		uv_mutex_lock(&runner->lock);
		sum += sizes->live + sizes->old + sizes->building + sizes->others;
		uv_mutex_unlock(&runner->lock);
	}
	return sum;
}

void ac_projections_add_sizes(struct ac_projections *projections, struct pr_buffer *out)
{
	for (uint32_t i = 0; i < projections->count - projections->model_count; i++) {
		struct ac_projection_runner *runner = projections->all[i].runner;
		pr_buffer_str(out, i > 0 ? ",{" : "{");
		pr_json_text(out, "name", projections->all[i].name);
		pr_json_bool(out, "local", ps_view_is_on_disk(projections->view_url));
		uv_mutex_lock(&runner->lock);
		ac_projection_put_sizes(out, &runner->status.sizes);
		uv_mutex_unlock(&runner->lock);
		pr_buffer_str(out, "}");
	}
}

/* Returns the projection or read model of this name; a read model wins if there are both. Returns
 * NULL if there is neither, and `info` then lists those that exist. */
static const struct entry *projections_find(
	const struct ac_projections *projections, const char *name, struct rt_errinfo *info)
{
	char names[AC_NAMES_TEXT] = "";
	for (uint32_t i = projections->count; name != NULL && i-- > 0;) {
		if (strcmp(projections->all[i].name, name) == 0) {
			return &projections->all[i];
		}
	}
	for (uint32_t i = 0; i < projections->count; i++) {
		ac_names_add(names, "; there are ", projections->all[i].name);
	}
	(void)rt_errinfo_set(info, RT_E_NOTFOUND, "no projection \"%.60s\" runs here%s",
		name == NULL ? "" : name, names);
	return NULL;
}

static void projections_list(struct ac_projections *projections, struct pr_buffer *out)
{
	pr_buffer_str(out, "{\"projections\":[");
	for (uint32_t i = 0; i < projections->count; i++) {
		const struct entry *entry = &projections->all[i];
		pr_buffer_str(out, i == 0 ? "" : ",");
		if (entry->model != NULL) {
			ac_model_print_status(entry->model, projections->source, out);
		} else {
			ac_projection_print_status(entry->runner, projections->source, out);
		}
	}
	pr_buffer_str(out, "]}");
}

rt_err ac_projections_call(struct ac_projections *projections, const char *name,
	struct rt_bytes json, struct pr_buffer *out, struct rt_errinfo *info)
{
	if (strcmp(name, "list") == 0) {
		projections_list(projections, out);
		return RT_OK;
	}
	json_t *args = json_loadb((const char *)json.data, json.size, JSON_REJECT_DUPLICATES, NULL);
	const char *which = json_string_value(json_object_get(args, "projection"));
	const struct entry *entry = NULL;
	rt_err err = RT_OK;
	if (!json_is_object(args) || which == NULL) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"expected a JSON object with the name of a \"projection\"");
	} else if ((entry = projections_find(projections, which, info)) == NULL) {
		err = RT_E_NOTFOUND;
	} else if (entry->model != NULL && strcmp(name, "status") == 0) {
		ac_model_print_status(entry->model, projections->source, out);
	} else if (entry->model != NULL) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"%s is a model in memory, built from the first event at every start: there "
			"is nothing to %.40s",
			entry->name, name);
	} else {
		struct ac_projection_action action = {.runner = entry->runner,
			.source = projections->source,
			.verb = name,
			.args = args,
			.out = out};
		err = ac_projection_action_run(&action, info);
		if (strcmp(name, "drop-old") == 0) {
			ac_projection_queries_trim(entry->queries);
		}
	}
	json_decref(args);
	return err;
}

rt_err ac_projections_query(struct ac_projections *projections, const char *projection,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info)
{
	const struct entry *entry = projections_find(projections, projection, info);
	return entry == NULL ? RT_E_NOTFOUND
	       : entry->model != NULL
		       ? ac_model_query(entry->model, question, out, info)
		       : ac_projection_queries_run(entry->queries, question, out, info);
}

rt_err ac_projections_reached(struct ac_projections *projections, const char *projection,
	const struct ac_projection_query *question, struct rt_errinfo *info)
{
	const struct entry *entry = projections_find(projections, projection, info);
	return entry == NULL ? RT_E_NOTFOUND
	       : entry->model != NULL
		       ? ac_model_reached(entry->model, question->position, info)
		       : ac_projection_queries_reached(entry->queries, question->position, info);
}

/* ---- summaries ---- */

/* Returns the cluster's number of shards, or 0 if no projection or read model knows it yet. */
static uint32_t shard_count(struct ac_projections *projections)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < projections->count && count == 0; i++) {
		const struct entry *entry = &projections->all[i];
		if (entry->model != NULL) {
			count = ac_model_shard_count(entry->model);
		} else if (ac_projection_runner_shards(entry->runner, 0, &count, NULL) != RT_OK) {
			count = 0;
		}
	}
	return count;
}

/* Appends the short status of one projection or read model, and returns its lag in events. */
static uint64_t entry_summary(
	const struct ac_projections *projections, const struct entry *entry, struct pr_buffer *out)
{
	const uint64_t *head = projections->head;
	return entry->model != NULL
		       ? ac_model_summary(entry->model, head, projections->head_count, out)
		       : ac_projection_summary(entry->runner, head, projections->head_count, out);
}

/* Makes each lagging projection and read model read the feed now. Its lag may be only events of
 * other types, which do not end its long poll. */
static void projections_nudge(struct ac_projections *projections)
{
	for (uint32_t i = 0; i < projections->count; i++) {
		const struct entry *entry = &projections->all[i];
		struct pr_buffer ignored = {0};
		bool lags = entry_summary(projections, entry, &ignored) > 0;
		pr_buffer_clear(&ignored);
		if (lags && entry->model != NULL) {
			ac_model_nudge(entry->model);
		} else if (lags) {
			uv_mutex_lock(&entry->runner->lock);
			ac_projection_runner_nudge(entry->runner);
			uv_mutex_unlock(&entry->runner->lock);
		}
	}
}

void ac_projections_refresh_head(struct ac_projections *projections)
{
	uint32_t count = shard_count(projections);
	uint64_t *head = ac_projection_source_head(projections->source, count, NULL);
	uv_mutex_lock(&projections->lock);
	free(projections->head);
	projections->head = head;
	projections->head_count = count;
	uv_mutex_unlock(&projections->lock);
	if (head != NULL) {
		/* This reads projections->head without the lock: only this thread changes it. */
		projections_nudge(projections);
	}
}

uint64_t ac_projections_summary(struct ac_projections *projections, struct pr_buffer *out)
{
	uint64_t behind = 0;
	pr_buffer_str(out, "[");
	uv_mutex_lock(&projections->lock);
	for (uint32_t i = 0; i < projections->count; i++) {
		pr_buffer_str(out, i == 0 ? "" : ",");
		behind += entry_summary(projections, &projections->all[i], out);
	}
	uv_mutex_unlock(&projections->lock);
	pr_buffer_str(out, "]");
	return behind;
}

/* The cursor's upper 32 bits are the index of the projection being scrubbed. Its lower 32 bits
 * count the batches of pages that have been verified in that projection's view. */
rt_err ac_projections_scrub(
	struct ac_projections *projections, uint64_t *cursor, struct rt_errinfo *info)
{
	const uint64_t index = *cursor >> 32;
	if (index >= projections->count - projections->model_count) {
		*cursor = 0;
		return RT_OK;
	}
	const rt_err err =
		ac_projection_runner_scrub(projections->all[index].runner, (uint32_t)*cursor, info);
	*cursor = err == RT_OK ? *cursor + 1 : (index + 1) << 32;
	return err == RT_E_NOTFOUND ? RT_OK : err;
}
