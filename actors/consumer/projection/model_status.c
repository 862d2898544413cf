/* model_status.c - reports the state and the lag of a read model as JSON. */
#include <stdlib.h>

#include "actors/consumer/projection/control.h"
#include "actors/consumer/projection/model_core.h"
#include "proto/status_fields.h"
#include "runtime/base/clock.h"

bool ac_model_caught_up(struct ac_model *model)
{
	uv_mutex_lock(&model->lock);
	bool settled = model->status.caught_up || model->status.stopped;
	uv_mutex_unlock(&model->lock);
	return settled;
}

/* Returns the model's lag behind `head`, summed over all shards. The caller holds model->lock. */
static uint64_t model_status_behind(
	const struct ac_model_status *status, const uint64_t *head, uint32_t shard_count)
{
	uint64_t sum = 0;
	for (uint32_t i = 0; i < shard_count; i++) {
		sum += head[i] > status->reached[i] ? head[i] - status->reached[i] : 0;
	}
	return sum;
}

static const char *model_status_state_of(const struct ac_model_status *status)
{
	return status->stopped           ? "stopped"
	       : status->feed_waits      ? "waiting for the feed"
	       : status->reached == NULL ? "starting"
					 : "running";
}

/* Appends the members that the short and the full status share, and returns the lag in events. The
 * caller holds model->lock. */
static uint64_t model_status_add_common(
	struct ac_model *model, const uint64_t *head, uint32_t shard_count, struct pr_buffer *out)
{
	const struct ac_model_status *status = &model->status;
	bool known = head != NULL && status->reached != NULL && shard_count == status->shard_count;
	uint64_t events = known ? model_status_behind(status, head, shard_count) : 0;
	pr_buffer_str(out, "{");
	pr_json_text(out, PR_FIELD(name), model->declared->name);
	pr_json_text(out, PR_FIELD(state), model_status_state_of(status));
	pr_json_bool(out, PR_FIELD(inMemory), true);
	ac_projection_put_lag(out, known, events, events > 0 ? ac_model_lag_ms(status) : 0);
	pr_json_bool(out, PR_FIELD(caughtUp), status->caught_up);
	return events;
}

uint64_t ac_model_summary(
	struct ac_model *model, const uint64_t *head, uint32_t shard_count, struct pr_buffer *out)
{
	uv_mutex_lock(&model->lock);
	const struct ac_model_status *status = &model->status;
	uint64_t events = model_status_add_common(model, head, shard_count, out), offsets = 0;
	for (uint32_t i = 0; status->reached != NULL && i < status->shard_count; i++) {
		offsets += status->reached[i];
	}
	pr_json_uint(out, PR_FIELD(applied), status->applied);
	pr_json_uint(out, PR_FIELD(parked), 0);
	pr_json_uint(out, PR_FIELD(offsets), offsets);
	pr_json_text(out, PR_FIELD(error), status->error);
	uv_mutex_unlock(&model->lock);
	pr_buffer_str(out, "}");
	return events;
}

void ac_model_print_status(
	struct ac_model *model, struct ac_projection_source *source, struct pr_buffer *out)
{
	const struct ac_model_status *status = &model->status;
	uint32_t count = ac_model_shard_count(model);
	uint64_t *head = ac_projection_source_head(source, count, NULL);
	uv_mutex_lock(&model->lock);
	/* The lag may be only events of other types, which one quick read will clear. */
	const uint64_t until_ns = rt_clock_now_ns() + 50 * RT_NS_PER_MS;
	uint64_t now_ns = 0;
	while (head != NULL && ac_model_check_reached(model, head, NULL) == RT_E_AGAIN &&
		(now_ns = rt_clock_now_ns()) < until_ns) {
		uv_cond_timedwait(&model->changed, &model->lock, until_ns - now_ns);
	}
	(void)model_status_add_common(model, head, count, out);
	ac_projection_put_types(out, model->declared->types, false);
	pr_json_uint(out, PR_FIELD(createdMs), model->created_ms);
	double seconds = (double)(rt_clock_now_ns() - status->started_ns) / 1e9;
	pr_json_uint(out, PR_FIELD(applied), status->applied);
	pr_json_key(out, PR_FIELD(eventsPerSecond));
	pr_buffer_printf(out, "%.1f", (double)status->applied / seconds);
	pr_json_uint(out, PR_FIELD(shards), count);
	pr_json_uint(out, PR_FIELD(shardCount), count);
	pr_json_uint(out, PR_FIELD(instances), 1);
	pr_json_text(out, PR_FIELD(instance), model->options->instance);
	pr_json_text(out, PR_FIELD(error), status->error);
	uv_mutex_unlock(&model->lock);
	pr_json_key(out, PR_FIELD(position));
	ac_model_add_position(model, out);
	pr_buffer_str(out, "}");
	free(head);
}
