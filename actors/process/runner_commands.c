/* Sees to events, one after the other within an entity, and sends what they order. */
#include "actors/process/runner_core.h"
#include "proto/troupe.pb-c.h"
#include "runtime/base/container.h"
#include "runtime/base/log.h"

#define ORDER_MS     10000u
#define AGAIN_MS     20u /* doubles */
#define AGAIN_MAX_MS 1000u
#define TRIES_SAID   8u /* about 3 s */

void ac_process_own(struct ac_process_runner *runner, struct ac_deed *deed)
{
	deed->owner = runner;
	ac_agenda_add(&runner->agenda, deed);
}

/* Sees to the deed. If it orders nothing it is over, and the next one of the same entity
 * follows. */
static void process_begin_deed(struct ac_process_runner *runner, struct ac_deed *deed)
{
	while (deed != NULL) {
		struct rt_errinfo info = {0};
		runner->events++;
		if (ac_deed_react(&runner->deeds, &deed->event, &deed, &info) != RT_OK &&
			!ac_process_is_skipped(runner, &deed->event, &info)) {
			ac_process_halt(runner, &deed->event, &info);
			return;
		}
		if (deed->orders != NULL) {
			return;
		}
		struct ac_deed *after = deed->after;
		ac_agenda_remove(&runner->agenda, deed);
		ac_deed_free(deed);
		deed = after;
	}
}

static void process_end_deed(struct ac_process_runner *runner, struct ac_deed *deed)
{
	struct ac_deed *after = deed->after;
	ac_agenda_remove(&runner->agenda, deed);
	ac_deed_free(deed);
	ac_process_moved(runner);
	process_begin_deed(runner, after);
}

/* ---- orders ---- */
void ac_process_let_go(struct ac_deed *deed)
{
	if (--deed->away == 0 && deed->dropped) {
		ac_deed_free(deed);
	}
}

/* For an order that is not decided. True: it has failed for long, and its event is to be skipped. */
static bool process_gives_up(struct ac_process_runner *runner, const struct ac_order *order)
{
	struct rt_errinfo info = {0};
	if (order->tries < TRIES_SAID) {
		return false;
	}
	runner->stalled = true;
	ac_process_describe(order, info.text, sizeof(info.text));
	return ac_process_is_skipped(runner, &order->deed->event, &info);
}

static void process_repeat_order(struct ac_process_runner *runner, struct ac_order *order)
{
	uint32_t wait = AGAIN_MS << (order->tries < 6 ? order->tries : 6);
	wait = wait < AGAIN_MAX_MS ? wait : AGAIN_MAX_MS;
	wait = wait > order->call.out.retry_after_ms ? wait : order->call.out.retry_after_ms;
	order->due_ms = ac_process_now_ms(runner) + wait;
	order->next_late = runner->late;
	runner->late_ms = order->due_ms < runner->late_ms ? order->due_ms : runner->late_ms;
	runner->late = order;
	if (++order->tries == TRIES_SAID) {
		char text[600];
		ac_process_describe(order, text, sizeof(text));
		rt_log(RT_LOG_WARN, "process", "%s tries again and again: %s",
			runner->deeds.process->name, text);
	}
}

static void order_back(struct rt_thread *thread, struct rt_post *post)
{
	struct ac_order *order = (struct ac_order *)RT_CONTAINER(post, struct ac_call, post);
	struct ac_deed *deed = order->deed;
	struct ac_process_runner *runner = deed->owner;
	uint32_t code = order->call.out.code;
	struct rt_errinfo info = {0};
	(void)thread;
	if (deed->dropped || runner->stopped) {
		ac_process_let_go(deed);
		return;
	}
	if (!ac_order_is_decided(&order->call.in, code)) {
		if (!process_gives_up(runner, order)) {
			process_repeat_order(runner, order);
			ac_process_soon(runner);
			return;
		}
		deed->unheard = true;
	}
	deed->away--;
	order->over = true;
	runner->orders++;
	runner->refused += code != TROUPE__CODE__CODE_OK;
	if (!deed->unheard && ac_deed_tell(&runner->deeds, deed, &info) != RT_OK) {
		deed->unheard = ac_process_is_skipped(runner, &deed->event, &info);
		if (!deed->unheard) {
			ac_process_halt(runner, &deed->event, &info);
		}
	}
	if (deed->unheard ? deed->away == 0 : deed->orders == NULL) {
		process_end_deed(runner, deed);
	}
	ac_process_soon(runner);
}

void ac_process_order_answered(struct ac_call *call)
{
	ac_process_post_back(((struct ac_order *)call)->deed->owner, call, order_back);
}

void ac_process_take_late(struct ac_process_runner *runner)
{
	struct ac_order **slot = &runner->late;
	uint64_t now = ac_process_now_ms(runner);
	runner->late_ms = UINT64_MAX;
	while (*slot != NULL) {
		struct ac_order *order = *slot;
		if (order->due_ms > now && !order->deed->dropped) {
			runner->late_ms =
				order->due_ms < runner->late_ms ? order->due_ms : runner->late_ms;
			slot = &order->next_late;
			continue;
		}
		*slot = order->next_late;
		ac_call_clear(&order->call);
		ac_calls_add(&runner->deeds.fresh, &order->call);
	}
}

void ac_process_send_out(struct ac_process_runner *runner)
{
	struct ac_calls due = {0};
	struct ac_call *call;
	uint64_t deadline = ac_process_now_ms(runner) + ORDER_MS;
	while ((call = ac_calls_take(&runner->deeds.fresh)) != NULL) {
		if (((struct ac_order *)call)->deed->dropped) {
			ac_process_let_go(((struct ac_order *)call)->deed);
			continue;
		}
		call->deadline_ms = deadline;
		ac_calls_add(&due, call);
	}
	if (due.count > 0) {
		runner->options.submit(runner->options.arg, due.first);
	}
}

void ac_process_drop_all(struct ac_process_runner *runner, struct ac_place *place)
{
	while (!TAILQ_EMPTY(&place->deeds->list)) {
		struct ac_deed *deed = TAILQ_FIRST(&place->deeds->list);
		ac_agenda_remove(&runner->agenda, deed);
		deed->dropped = true;
		if (deed->away == 0) {
			ac_deed_free(deed);
		}
	}
}
