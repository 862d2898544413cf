/* effect_command.c - the built-in command "$Effect", with which a process manager adds an effect to
 * an entity (actors/call/timer_calls.h). */
#include "actors/entity/entity.h"
#include "actors/entity/reply.h"
#include "actors/module/plans.h"
#include "proto/field.h"
#include "proto/troupe.pb-c.h"
#include "proto/work.pb-c.h"
#include "runtime/base/log.h"

#define ITEM_HEAD 6u /* bytes for a protobuf tag and length */

static rt_err effect_command_write(struct ac_entity *entity, struct ac_call *call,
	struct rt_bytes effect, struct rt_errinfo *info)
{
	struct ac_host *host = entity->shard->host;
	const struct ac_key key = ac_key_of(entity->hash, call->in.command_id);
	struct ac_decision decision = {.time_ms = ac_host_wall_ms(host), .content = call->content};
	uint8_t *plans = rt_arena_alloc(&host->codec.arena, ITEM_HEAD + effect.size);
	if (plans == NULL) {
		return rt_errinfo_set(info, RT_E_TOOLARGE, "the payload is too large to decode");
	}
	size_t size = (size_t)(pr_item_put(plans, AC_OUTCOME_EFFECT, effect) - plans);
	RT_TRY(ac_decision_plan(entity, call, rt_bytes_of(plans, size), &decision, info));
	const char *wrong = ac_decision_write(entity, call, &key, &decision);
	return wrong == NULL ? RT_OK : rt_errinfo_set(info, RT_E_TOOLARGE, "%s", wrong);
}

void ac_effect_command_handle(struct ac_entity *entity, struct ac_call *call)
{
	struct ac_host *host = entity->shard->host;
	struct rt_errinfo info = {0};
	struct rt_bytes effect;
	if (ac_payload_check(&host->codec, call, &troupe__work__effect__descriptor, &effect)) {
		if (effect_command_write(entity, call, effect, &info) == RT_OK) {
			return;
		}
		ac_call_fail(call, TROUPE__CODE__CODE_BAD_REQUEST, "%s", info.text);
	}
	/* Logged, because a process manager need not look at the outcome of its command. */
	rt_log(RT_LOG_WARN, "entity", "%s: cannot add an effect: %.*s", entity->pid,
		RT_BYTES_ARG(call->out.error));
	ac_answer(host, call);
}
