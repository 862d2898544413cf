/*
 * queue.h - <sys/queue.h>, and the _SAFE loops of the BSDs that glibc lacks.
 *
 * A _SAFE loop reads the following item into `next` before it runs the body, so the body may remove
 * or free `item`, but not the following item.
 */
#ifndef RUNTIME_BASE_QUEUE_H
#define RUNTIME_BASE_QUEUE_H

#include <sys/queue.h>

#ifndef LIST_FOREACH_SAFE
#define LIST_FOREACH_SAFE(item, head, field, next)                                              \
	for ((item) = LIST_FIRST(head); (item) != NULL && ((next) = LIST_NEXT(item, field), 1); \
		(item) = (next))
#endif

#ifndef TAILQ_FOREACH_SAFE
#define TAILQ_FOREACH_SAFE(item, head, field, next)                                               \
	for ((item) = TAILQ_FIRST(head); (item) != NULL && ((next) = TAILQ_NEXT(item, field), 1); \
		(item) = (next))
#endif

#endif
