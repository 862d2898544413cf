/* thread.h - starts and stops the threads of the client library. */
#ifndef PROTO_CLIENT_THREAD_H
#define PROTO_CLIENT_THREAD_H

#include <pthread.h>
#include <signal.h>

/* Starts a thread with all signals blocked, because signals belong to the program that uses the
 * library. */
static inline bool pr_thread_start(
	pthread_t *out, const char *name, void *(*run)(void *), void *arg)
{
	sigset_t all;
	sigset_t before;
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	int result = pthread_create(out, NULL, run, arg);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	if (result == 0) {
		pthread_setname_np(*out, name);
	}
	return result == 0;
}

/* Sets *stop under the lock, signals `wake`, and waits until the thread has ended. */
static inline void pr_thread_stop(
	pthread_t thread, pthread_mutex_t *lock, pthread_cond_t *wake, bool *stop)
{
	pthread_mutex_lock(lock);
	*stop = true;
	pthread_cond_signal(wake);
	pthread_mutex_unlock(lock);
	pthread_join(thread, NULL);
}

#endif
