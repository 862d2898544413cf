/* loops.c - creates a server's accept loop and its loops on the shard threads, and stops them. */
#include <stdlib.h>

#include "cmd/trouped/net/net_core.h"
#include "runtime/base/assert.h"
#include "runtime/base/container.h"

/* ---- running a step on a loop ---- */

struct loop_step {
	struct rt_post post;
	struct td_net_loop *loop;
	void (*run)(struct td_net_loop *loop, void *arg);
	void *arg;
	uv_sem_t done;
};

static void loops_run_step(struct rt_thread *thread, struct rt_post *post)
{
	struct loop_step *step = RT_CONTAINER(post, struct loop_step, post);
	(void)thread;
	if (step->run != NULL) {
		step->run(step->loop, step->arg);
	}
	uv_sem_post(&step->done);
}

void td_net_run(struct td_net_loop *loop, void (*run)(struct td_net_loop *, void *), void *arg)
{
	struct loop_step step = {.post.run = loops_run_step, .loop = loop, .run = run, .arg = arg};
	RT_ASSERT(uv_sem_init(&step.done, 0) == 0);
	rt_thread_post(loop->thread, &step.post);
	uv_sem_wait(&step.done);
	uv_sem_destroy(&step.done);
}

static void loops_wait_for_zero(const _Atomic uint32_t *count)
{
	while (atomic_load(count) > 0) {
		uv_sleep(1);
	}
}

/* ---- starting ---- */

static struct td_net_loop *loops_new(struct td_net *net, struct rt_thread *thread)
{
	struct td_net_loop *loop = RT_MUST(calloc(1, net->options.ops->loop_size));
	loop->net = net;
	loop->thread = thread;
	TAILQ_INIT(&loop->all);
	TAILQ_INIT(&loop->stalled);
	net->options.ops->init_loop(loop);
	return loop;
}

rt_err td_net_init(
	struct td_net *net, const struct td_net_options *options, struct rt_errinfo *info)
{
	const struct rt_system_options one = {.threads = 1};
	net->options = *options;
	RT_TRY(rt_system_new(&one, &net->own, info));
	net->accept_loop = loops_new(net, rt_system_thread(net->own, 0));
	return RT_OK;
}

rt_err td_net_start(struct td_net *net, struct rt_errinfo *info)
{
	RT_TRY(td_acceptor_start(net, info));
	RT_TRY(rt_system_start(net->own, info));
	net->running = true;
	return RT_OK;
}

static void loops_add(struct td_net_loop *accept_loop, void *threads)
{
	struct td_net *net = accept_loop->net;
	RT_ASSERT(net->loops == NULL && !atomic_load(&net->stopping));
	net->loop_count = rt_system_thread_count(threads);
	net->loops = RT_MUST(calloc(net->loop_count, sizeof(struct td_net_loop *)));
	for (uint32_t i = 0; i < net->loop_count; i++) {
		net->loops[i] = loops_new(net, rt_system_thread(threads, i));
	}
}

void td_net_use_threads(struct td_net *net, struct rt_system *threads)
{
	td_net_run(net->accept_loop, loops_add, threads);
}

/* ---- stopping ---- */

static void loops_stop_accepting(struct td_net_loop *accept_loop, void *arg)
{
	(void)arg;
	td_acceptor_stop(accept_loop->net);
}

void td_net_stop_accepting(struct td_net *net)
{
	if (net->running) {
		td_net_run(net->accept_loop, loops_stop_accepting, NULL);
	} else {
		td_acceptor_stop(net);
	}
}

static void loops_evacuate(struct td_net_loop *loop, void *arg)
{
	(void)arg;
	while (!TAILQ_EMPTY(&loop->all)) {
		td_net_conn_move(TAILQ_FIRST(&loop->all));
	}
}

/* td_net_run acts as a barrier: once it has returned, the loop that it ran on has seen `stopping`.
 * So no connection leaves the accept loop after the first barrier, and a connection that left
 * earlier reaches its new loop before that loop moves all its connections back. */
void td_net_stop(struct td_net *net)
{
	if (atomic_exchange(&net->stopping, true) || !net->running) {
		return;
	}
	td_net_run(net->accept_loop, NULL, NULL);
	for (uint32_t i = 0; i < net->loop_count; i++) {
		td_net_run(net->loops[i], loops_evacuate, NULL);
	}
	for (uint32_t i = 0; i < net->loop_count; i++) {
		loops_wait_for_zero(&net->loops[i]->count);
	}
	loops_wait_for_zero(&net->posting);
	for (uint32_t i = 0; i < net->loop_count; i++) {
		td_net_run(net->loops[i], NULL, NULL);
	}
}

static void loops_find_unsent(struct td_net_loop *loop, void *found)
{
	const struct td_net_conn *conn;
	TAILQ_FOREACH (conn, &loop->all, in_all) {
		*(bool *)found |= td_stream_unsent(&conn->stream) > 0;
	}
}

bool td_net_has_unsent(struct td_net *net)
{
	bool found = false;
	td_net_run(net->accept_loop, loops_find_unsent, &found);
	return found;
}

static void loops_close_connections(struct td_net_loop *loop, void *arg)
{
	(void)arg;
	while (!TAILQ_EMPTY(&loop->all)) {
		td_net_conn_close(TAILQ_FIRST(&loop->all));
	}
}

void td_net_close(struct td_net *net)
{
	td_net_stop_accepting(net);
	td_net_stop(net);
	/* Repeats, because a connection that is still moving is in no loop's list. */
	while (net->running && atomic_load(&net->accept_loop->count) > 0) {
		td_net_run(net->accept_loop, loops_close_connections, NULL);
		uv_sleep(1);
	}
}

static void loops_free(struct td_net_loop *loop)
{
	if (loop != NULL && loop->net->options.ops->clear_loop != NULL) {
		loop->net->options.ops->clear_loop(loop);
	}
	free(loop);
}

void td_net_done(struct td_net *net)
{
	loops_wait_for_zero(&net->posting);
	if (net->own != NULL) {
		rt_system_stop(net->own);
	}
	rt_system_free(net->own);
	for (uint32_t i = 0; i < net->loop_count; i++) {
		loops_free(net->loops[i]);
	}
	free(net->loops);
	loops_free(net->accept_loop);
}
