/* background.c - starts, interrupts and joins a background thread. */
#include "runtime/base/background.h"

#include "runtime/base/assert.h"

void rt_background_init(struct rt_background *background)
{
	*background = (struct rt_background){.running = false};
	const int failed = uv_mutex_init(&background->lock) | uv_cond_init(&background->wake);
	RT_ASSERT(failed == 0);
}

void rt_background_done(struct rt_background *background)
{
	uv_cond_destroy(&background->wake);
	uv_mutex_destroy(&background->lock);
}

bool rt_background_start(struct rt_background *background, void (*run)(void *arg), void *arg)
{
	background->running =
		background->running || uv_thread_create(&background->thread, run, arg) == 0;
	return background->running;
}

void rt_background_interrupt(struct rt_background *background)
{
	uv_mutex_lock(&background->lock);
	background->stopping = true;
	uv_cond_signal(&background->wake);
	uv_mutex_unlock(&background->lock);
}

void rt_background_stop(struct rt_background *background)
{
	rt_background_interrupt(background);
	if (background->running) {
		uv_thread_join(&background->thread);
		background->running = false;
	}
}

bool rt_background_sleep(struct rt_background *background, int64_t ns)
{
	const uint64_t until_ns = uv_hrtime() + (ns > 0 ? (uint64_t)ns : 0);
	uv_mutex_lock(&background->lock);
	for (uint64_t now_ns; !background->stopping && (now_ns = uv_hrtime()) < until_ns;) {
		(void)uv_cond_timedwait(&background->wake, &background->lock, until_ns - now_ns);
	}
	uv_mutex_unlock(&background->lock);
	return !background->stopping;
}
