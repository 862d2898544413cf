/* inboxes.c - posts the frames and connection changes of other nodes to the shard threads. */
#include "sharding/node/inboxes.h"

#include <uv.h>

#include "sharding/region/region.h"

/* A frame on its way to one shard thread. */
struct delivery {
	struct rt_post post;   /* must be the first member */
	struct delivery *next; /* in the inbox */
	const struct sh_inboxes *inboxes;
	struct sh_frame *frame;
};

/* A change of a node's connection on its way to one shard thread. */
struct link_event {
	struct rt_post post; /* must be the first member */
	const struct sh_inboxes *inboxes;
	uint64_t node;
	bool up;
};

/* The queue of Raft frames for one shard thread. */
struct inbox {
	struct rt_post post; /* must be the first member */
	uv_mutex_t lock;
	struct delivery *first, **last;
	bool posted;
};

struct sh_inboxes {
	struct rt_system *system;
	uint32_t shard_count, thread_count;
	const _Atomic bool *closed;
	struct inbox of_thread[];
};

static void inbox_deliver(struct rt_thread *thread, struct rt_post *post)
{
	struct delivery *delivery = (struct delivery *)post;
	struct sh_frame *frame = delivery->frame;
	if (!atomic_load_explicit(delivery->inboxes->closed, memory_order_acquire)) {
		sh_region_frame(rt_thread_data(thread), frame->from, frame->lane, frame->bytes);
	}
	sh_frame_release(frame);
	free(delivery);
}

static void inbox_empty(struct inbox *inbox, struct rt_thread *thread, bool by_post)
{
	uv_mutex_lock(&inbox->lock);
	struct delivery *delivery = inbox->first;
	inbox->first = NULL;
	inbox->last = &inbox->first;
	inbox->posted = inbox->posted && !by_post;
	uv_mutex_unlock(&inbox->lock);
	for (struct delivery *next; delivery != NULL; delivery = next) {
		next = delivery->next;
		inbox_deliver(thread, &delivery->post);
	}
}

static void inbox_empty_by_post(struct rt_thread *thread, struct rt_post *post)
{
	inbox_empty((struct inbox *)post, thread, true);
}

void sh_inboxes_drain(struct sh_inboxes *inboxes, struct rt_thread *thread)
{
	inbox_empty(&inboxes->of_thread[rt_thread_index(thread)], thread, false);
}

static void inbox_put(struct inbox *inbox, struct rt_thread *thread, struct delivery *delivery)
{
	uv_mutex_lock(&inbox->lock);
	*inbox->last = delivery;
	inbox->last = &delivery->next;
	bool post = !inbox->posted;
	inbox->posted = true;
	uv_mutex_unlock(&inbox->lock);
	if (post) {
		inbox->post.next = NULL;
		rt_thread_post(thread, &inbox->post);
	}
}

void sh_inboxes_put_frame(struct sh_inboxes *inboxes, struct sh_frame *frame)
{
	uint64_t threads = sh_region_frame_threads(
		frame->lane, frame->bytes, inboxes->shard_count, inboxes->thread_count);
	sh_frame_hold(frame, (uint32_t)__builtin_popcountll(threads));
	for (uint32_t i = 0; i < inboxes->thread_count; i++) {
		if ((threads >> i & 1) == 0) {
			continue;
		}
		struct rt_thread *thread = rt_system_thread(inboxes->system, i);
		struct delivery *delivery = RT_MUST(malloc(sizeof(*delivery)));
		*delivery = (struct delivery){
			.post.run = inbox_deliver, .inboxes = inboxes, .frame = frame};
		if (frame->lane == SH_LANE_RAFT) {
			inbox_put(&inboxes->of_thread[i], thread, delivery);
		} else {
			rt_thread_post(thread, &delivery->post);
		}
	}
}

static void inbox_deliver_link(struct rt_thread *thread, struct rt_post *post)
{
	struct link_event *event = (struct link_event *)post;
	if (!atomic_load_explicit(event->inboxes->closed, memory_order_acquire)) {
		sh_region_link(rt_thread_data(thread), event->node, event->up);
	}
	free(event);
}

void sh_inboxes_put_link(struct sh_inboxes *inboxes, uint64_t node, bool up)
{
	for (uint32_t i = 0; i < inboxes->thread_count; i++) {
		struct link_event *event = RT_MUST(malloc(sizeof(*event)));
		*event = (struct link_event){
			.post.run = inbox_deliver_link, .inboxes = inboxes, .node = node, .up = up};
		rt_thread_post(rt_system_thread(inboxes->system, i), &event->post);
	}
}

struct sh_inboxes *sh_inboxes_new(
	struct rt_system *system, uint32_t shard_count, const _Atomic bool *closed)
{
	uint32_t count = rt_system_thread_count(system);
	struct sh_inboxes *inboxes =
		RT_MUST(malloc(sizeof(*inboxes) + count * sizeof(struct inbox)));
	*inboxes = (struct sh_inboxes){system, shard_count, count, closed};
	for (uint32_t i = 0; i < count; i++) {
		struct inbox *inbox = &inboxes->of_thread[i];
		*inbox = (struct inbox){.post.run = inbox_empty_by_post, .last = &inbox->first};
		uv_mutex_init(&inbox->lock);
	}
	return inboxes;
}

void sh_inboxes_free(struct sh_inboxes *inboxes)
{
	for (uint32_t i = 0; i < inboxes->thread_count; i++) {
		inbox_empty(&inboxes->of_thread[i], NULL, false);
		uv_mutex_destroy(&inboxes->of_thread[i].lock);
	}
	free(inboxes);
}
