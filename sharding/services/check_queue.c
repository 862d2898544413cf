/* check_queue.c - the queue that limits concurrent release checks, in total and per token. */
#include "sharding/services/check_queue.h"

static bool queue_may_run(const struct sh_check_queue *queue, const struct sh_check_ticket *ticket)
{
	uint32_t all = 0, own = 0;
	for (const struct sh_check_ticket *each = queue->running; each != NULL; each = each->next) {
		if (each->declaration == ticket->declaration) {
			return false;
		}
		all++;
		own += ticket->by.size > 0 && rt_bytes_equal(each->by, ticket->by);
	}
	return all < SH_CHECKS_MAX && own < SH_CHECKS_PER_TOKEN;
}

static uint32_t queue_count_waiting(const struct sh_check_queue *queue, struct rt_bytes by)
{
	uint32_t count = 0;
	for (const struct sh_check_ticket *each = queue->waiting; each != NULL; each = each->next) {
		count += rt_bytes_equal(each->by, by);
	}
	return count;
}

void sh_check_queue_init(struct sh_check_queue *queue)
{
	*queue = (struct sh_check_queue){0};
	uv_mutex_init(&queue->mutex);
}

void sh_check_queue_done(struct sh_check_queue *queue)
{
	uv_mutex_destroy(&queue->mutex);
}

rt_err sh_check_queue_enter(struct sh_check_queue *queue, struct sh_check_ticket *ticket)
{
	uv_mutex_lock(&queue->mutex);
	ticket->running = queue_may_run(queue, ticket);
	rt_err err = ticket->running ? RT_OK : RT_E_AGAIN;
	if (!ticket->running && queue_count_waiting(queue, ticket->by) >= SH_CHECKS_WAITING) {
		err = RT_E_FULL;
	} else {
		struct sh_check_ticket **list = ticket->running ? &queue->running : &queue->waiting;
		ticket->next = *list;
		*list = ticket;
	}
	uv_mutex_unlock(&queue->mutex);
	return err;
}

void sh_check_queue_leave(struct sh_check_queue *queue, struct sh_check_ticket *ticket)
{
	if (!ticket->running) {
		return;
	}
	uv_mutex_lock(&queue->mutex);
	struct sh_check_ticket **at = &queue->running;
	while (*at != ticket) {
		at = &(*at)->next;
	}
	*at = ticket->next;
	ticket->running = false;
	/* The waiting list has the newest check first. Reverse it, to retry the oldest first. */
	struct sh_check_ticket *oldest = NULL, *each;
	while ((each = queue->waiting) != NULL) {
		queue->waiting = each->next;
		each->next = oldest;
		oldest = each;
	}
	uv_mutex_unlock(&queue->mutex);
	while ((each = oldest) != NULL) {
		oldest = each->next;
		each->retry(each);
	}
}
