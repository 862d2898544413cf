/*
 * thread.h - starts a library thread with all signals blocked, because signals belong to the
 * program that uses the library.
 */
#ifndef PROTO_CLIENT_THREAD_H
#define PROTO_CLIENT_THREAD_H

#include <pthread.h>
#include <signal.h>
#include <stdbool.h>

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

#endif
