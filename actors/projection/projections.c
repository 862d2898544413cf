/* projections.c - opens and closes the runners and read models of a process, and routes verbs and
 * queries to them by name. */
#include "actors/projection/projections.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "actors/projection/control.h"
#include "actors/projection/model.h"
#include "runtime/base/assert.h"

struct one {
	struct ac_projection_runner *runner;
	struct ac_projection_queries *queries;
};

struct ac_projections {
	char *view_url, *feed_url, *instance;
	struct one all[AC_PROJECTIONS_MAX];
	uint32_t count;
	struct ac_model *models[AC_PROJECTIONS_MAX];
	uint32_t model_count;
	/* For blocking reads on the callers' threads. The source needs a lock and a condition
	 * variable for polls, although it makes none here. */
	struct ac_projection_source *source;
	uv_mutex_t lock;
	uv_cond_t wakeup;
	/* The feed's end as ac_projections_refresh_head found it; under the lock. */
	uint64_t *head;
	uint32_t head_count;
};

static rt_err projections_add(struct ac_projections *projections,
	const struct ac_projections_options *options, const struct troupe_projection *projection,
	struct rt_errinfo *info)
{
	const struct ac_projection_options own = {.registry = options->registry,
		.projection = projection,
		.view_url = projections->view_url,
		.feed_url = projections->feed_url,
		.instance = projections->instance,
		.shard_count = options->shard_count,
		.control = projections->source,
		.reserve_bytes = options->reserve_bytes,
		.home = options->home,
		.is_private = options->is_private,
		.moved = options->moved,
		.arg = options->arg};
	struct one *one = &projections->all[projections->count];
	RT_TRY(ac_projection_runner_open(&own, NULL, &one->runner, info));
	one->queries = ac_projection_queries_open(one->runner);
	projections->count++;
	return RT_OK;
}

static rt_err add_model(struct ac_projections *projections,
	const struct ac_projections_options *options, const struct troupe_model *model,
	struct rt_errinfo *info)
{
	const struct ac_model_options own = {.registry = options->registry,
		.model = model,
		.feed_url = projections->feed_url,
		.instance = projections->instance,
		.shard_count = options->shard_count,
		.moved = options->moved,
		.arg = options->arg};
	if (projections->model_count == AC_PROJECTIONS_MAX) {
		return rt_errinfo_set(info, RT_E_FULL, "over %u models", AC_PROJECTIONS_MAX);
	}
	RT_TRY(ac_model_open(&own, &projections->models[projections->model_count], info));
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

static rt_err add_named(struct ac_projections *projections,
	const struct ac_projections_options *options, struct rt_errinfo *info)
{
	for (const char *const *name = options->names; *name != NULL; name++) {
		const struct troupe_projection *projection =
			ac_registry_projection(options->registry, *name);
		const struct troupe_model *model = find_declared(options->registry, *name);
		if (projection == NULL && model == NULL) {
			return rt_errinfo_set(
				info, RT_E_NOTFOUND, "there is no projection %.60s here", *name);
		}
		RT_TRY(projection != NULL ? projections_add(projections, options, projection, info)
					  : add_model(projections, options, model, info));
	}
	return RT_OK;
}

static rt_err add_all_models(struct ac_projections *projections,
	const struct ac_projections_options *options, const struct troupe_model *const *models,
	struct rt_errinfo *info)
{
	for (; models != NULL && *models != NULL; models++) {
		RT_TRY(add_model(projections, options, *models, info));
	}
	return RT_OK;
}

static rt_err add_all(struct ac_projections *projections,
	const struct ac_projections_options *options, struct rt_errinfo *info)
{
	const struct ac_registry *registry = options->registry;
	for (uint32_t i = 0; i < ac_registry_projection_count(registry); i++) {
		RT_TRY(projections_add(
			projections, options, ac_registry_projection_at(registry, i), info));
	}
	for (uint32_t i = 0; i < ac_registry_application_count(registry); i++) {
		RT_TRY(add_all_models(projections, options,
			ac_registry_application_at(registry, i)->models, info));
	}
	return RT_OK;
}

rt_err ac_projections_open(const struct ac_projections_options *options,
	struct ac_projections **out, struct rt_errinfo *info)
{
	struct ac_projections *projections = RT_MUST(calloc(1, sizeof(*projections)));
	uv_mutex_init(&projections->lock);
	uv_cond_init(&projections->wakeup);
	projections->view_url = RT_MUST(strdup(options->view_url));
	projections->feed_url = RT_MUST(strdup(options->feed_url));
	projections->instance = RT_MUST(strdup(options->instance));
	rt_err err = ac_projection_source_open(projections->feed_url, &projections->lock,
		&projections->wakeup, &projections->source, info);
	if (err == RT_OK) {
		err = options->names != NULL ? add_named(projections, options, info)
					     : add_all(projections, options, info);
	}
	if (err != RT_OK) {
		ac_projections_close(projections);
		return err;
	}
	*out = projections;
	return RT_OK;
}

/* Tells all to end; does not wait. */
static void projections_stop(struct ac_projections *projections)
{
	for (uint32_t i = 0; i < projections->count; i++) {
		ac_projection_runner_stop(projections->all[i].runner);
	}
	for (uint32_t i = 0; i < projections->model_count; i++) {
		ac_model_stop(projections->models[i]);
	}
}

void ac_projections_close(struct ac_projections *projections)
{
	if (projections == NULL) {
		return;
	}
	projections_stop(projections); /* They end side by side. */
	for (uint32_t i = 0; i < projections->count; i++) {
		ac_projection_queries_close(projections->all[i].queries);
		ac_projection_runner_close(projections->all[i].runner);
	}
	for (uint32_t i = 0; i < projections->model_count; i++) {
		ac_model_close(projections->models[i]);
	}
	ac_projection_source_close(projections->source);
	uv_cond_destroy(&projections->wakeup);
	uv_mutex_destroy(&projections->lock);
	free(projections->head);
	free(projections->instance);
	free(projections->feed_url);
	free(projections->view_url);
	free(projections);
}

bool ac_projections_caught_up(struct ac_projections *projections)
{
	bool all = true;
	for (uint32_t i = 0; i < projections->count; i++) {
		struct ac_projection_runner *runner = projections->all[i].runner;
		const struct ac_projection_status *status = &runner->status;
		uv_mutex_lock(&runner->lock);
		all = all && (status->caught_up || status->state == AC_PROJECTION_PAUSED ||
				     status->state == AC_PROJECTION_STOPPED ||
				     status->state == AC_PROJECTION_OUTDATED);
		uv_mutex_unlock(&runner->lock);
	}
	for (uint32_t i = 0; all && i < projections->model_count; i++) {
		all = ac_model_caught_up(projections->models[i]);
	}
	return all;
}

uint64_t ac_projections_disk_bytes(struct ac_projections *projections)
{
	uint64_t sum = 0;
	for (uint32_t i = 0; ps_view_is_on_disk(projections->view_url) && i < projections->count;
		i++) {
		struct ac_projection_runner *runner = projections->all[i].runner;
		const struct ps_view_sizes *sizes = &runner->status.sizes;
		uv_mutex_lock(&runner->lock);
		sum += sizes->live + sizes->old + sizes->building + sizes->others;
		uv_mutex_unlock(&runner->lock);
	}
	return sum;
}

static const struct one *projections_find(
	const struct ac_projections *projections, const char *name)
{
	for (uint32_t i = 0; name != NULL && i < projections->count; i++) {
		const struct one *one = &projections->all[i];
		if (strcmp(one->runner->options.projection->name, name) == 0) {
			return one;
		}
	}
	return NULL;
}

static struct ac_model *find_model(const struct ac_projections *projections, const char *name)
{
	for (uint32_t i = 0; name != NULL && i < projections->model_count; i++) {
		if (strcmp(ac_model_name(projections->models[i]), name) == 0) {
			return projections->models[i];
		}
	}
	return NULL;
}

static void projections_list(struct ac_projections *projections, struct pr_buffer *out)
{
	pr_buffer_str(out, "{\"projections\":[");
	for (uint32_t i = 0; i < projections->count; i++) {
		pr_buffer_str(out, i == 0 ? "" : ",");
		ac_projection_print_status(projections->all[i].runner, projections->source, out);
	}
	for (uint32_t i = 0; i < projections->model_count; i++) {
		pr_buffer_str(out, i + projections->count == 0 ? "" : ",");
		ac_model_print_status(projections->models[i], projections->source, out);
	}
	pr_buffer_str(out, "]}");
}

static rt_err projections_not_here(
	const struct ac_projections *projections, const char *name, struct rt_errinfo *info)
{
	char names[256] = "";
	size_t size = 0;
	uint32_t count = projections->count + projections->model_count;
	for (uint32_t i = 0; i < count && size < sizeof(names); i++) {
		size += (size_t)snprintf(names + size, sizeof(names) - size, "%s%s",
			i > 0 ? ", " : "; there are ",
			i < projections->count
				? projections->all[i].runner->options.projection->name
				: ac_model_name(projections->models[i - projections->count]));
	}
	return rt_errinfo_set(info, RT_E_NOTFOUND, "no projection \"%.60s\" runs here%s",
		name == NULL ? "" : name, names);
}

static rt_err call_model(struct ac_projections *projections, struct ac_model *model,
	const char *verb, struct pr_buffer *out, struct rt_errinfo *info)
{
	if (strcmp(verb, "status") != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"%s is a model in memory, built from the first event at every start: there "
			"is nothing to %.40s",
			ac_model_name(model), verb);
	}
	ac_model_print_status(model, projections->source, out);
	return RT_OK;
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
	const struct one *one = projections_find(projections, which);
	struct ac_model *model = find_model(projections, which);
	rt_err err = RT_OK;
	if (!json_is_object(args) || which == NULL) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"expected a JSON object with the name of a \"projection\"");
	} else if (model != NULL) {
		err = call_model(projections, model, name, out, info);
	} else if (one == NULL) {
		err = projections_not_here(projections, which, info);
	} else {
		const struct ac_projection_action action = {.runner = one->runner,
			.source = projections->source,
			.verb = name,
			.args = args,
			.out = out};
		err = ac_projection_action_run(&action, info);
		if (strcmp(name, "drop-old") == 0) {
			ac_projection_queries_trim(one->queries);
		}
	}
	json_decref(args);
	return err;
}

rt_err ac_projections_query(struct ac_projections *projections, const char *projection,
	const struct ac_projection_query *question, struct pr_buffer *out, struct rt_errinfo *info)
{
	const struct one *one = projections_find(projections, projection);
	struct ac_model *model = find_model(projections, projection);
	return model != NULL ? ac_model_query(model, question, out, info)
	       : one != NULL ? ac_projection_queries_run(one->queries, question, out, info)
			     : projections_not_here(projections, projection, info);
}

rt_err ac_projections_reached(struct ac_projections *projections, const char *projection,
	const char *position, struct rt_errinfo *info)
{
	const struct one *one = projections_find(projections, projection);
	struct ac_model *model = find_model(projections, projection);
	return model != NULL ? ac_model_reached(model, position, info)
	       : one != NULL ? ac_projection_queries_reached(one->queries, position, info)
			     : projections_not_here(projections, projection, info);
}

/* ---- in short ---- */

/* 0: no projection or model knows it yet. */
static uint32_t shard_count(struct ac_projections *projections)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < projections->count && count == 0; i++) {
		struct ac_projection_runner *runner = projections->all[i].runner;
		uv_mutex_lock(&runner->lock);
		count = runner->status.shard_count;
		uv_mutex_unlock(&runner->lock);
	}
	for (uint32_t i = 0; i < projections->model_count && count == 0; i++) {
		count = ac_model_shard_count(projections->models[i]);
	}
	return count;
}

/* A projection that only lacks events of other types hears that they are there when it is told to
 * look. */
static void projections_nudge(struct ac_projections *projections)
{
	for (uint32_t i = 0; i < projections->count; i++) {
		struct ac_projection_runner *runner = projections->all[i].runner;
		struct pr_buffer ignored = {0};
		if (ac_projection_summary(
			    runner, projections->head, projections->head_count, &ignored) > 0) {
			uv_mutex_lock(&runner->lock);
			ac_projection_runner_nudge(runner);
			uv_mutex_unlock(&runner->lock);
		}
		pr_buffer_clear(&ignored);
	}
	for (uint32_t i = 0; i < projections->model_count; i++) {
		struct pr_buffer ignored = {0};
		if (ac_model_summary(projections->models[i], projections->head,
			    projections->head_count, &ignored) > 0) {
			ac_model_nudge(projections->models[i]);
		}
		pr_buffer_clear(&ignored);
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
		projections_nudge(projections); /* Only this thread changes head. */
	}
}

uint64_t ac_projections_summary(struct ac_projections *projections, struct pr_buffer *out)
{
	uint64_t behind = 0;
	pr_buffer_str(out, "[");
	uv_mutex_lock(&projections->lock);
	for (uint32_t i = 0; i < projections->count; i++) {
		pr_buffer_str(out, i == 0 ? "" : ",");
		behind += ac_projection_summary(projections->all[i].runner, projections->head,
			projections->head_count, out);
	}
	for (uint32_t i = 0; i < projections->model_count; i++) {
		pr_buffer_str(out, i + projections->count == 0 ? "" : ",");
		behind += ac_model_summary(
			projections->models[i], projections->head, projections->head_count, out);
	}
	uv_mutex_unlock(&projections->lock);
	pr_buffer_str(out, "]");
	return behind;
}
