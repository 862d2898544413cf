/*
 * proxy.c - a bad network between a sender of the queue feed and its receiver:
 *
 *     proxy LISTEN PUSH SEED DROP DOUBLE LATE LATE_MS KILL_EVERY
 *
 * Takes deliveries at LISTEN and passes each event and each head on alone, to PUSH. DROP, DOUBLE
 * and LATE are per mille: not passed, twice, after up to LATE_MS (so others overtake it). After
 * every KILL_EVERY events (0: never) it prints a line "kill" and throws away what comes on this
 * connection until a new one is made: what a killed process had in its buffers is lost.
 *
 * Threads: one.
 */
#include <inttypes.h>
#include <nng/nng.h>
#include <nng/protocol/pipeline0/pull.h>
#include <nng/protocol/pipeline0/push.h>
#include <nng/supplemental/util/platform.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "proto/field.h"
#include "runtime/base/random.h"
#include "sdk/c/queue/delivery.h"

#define LATE_MAX 8192u

struct late {
	uint64_t due_ms;
	nng_msg *msg;
};

static struct {
	nng_socket pull, push;
	struct rt_random random;
	uint32_t drop, twice, late_share, late_ms;
	uint64_t kill_every, since_kill;
	uint64_t dead_incarnation; /* of the sender that is to be killed */
	struct late late[LATE_MAX];
	uint32_t late_count;
	uint64_t items, dropped, doubled, delayed, kills;
} p;

static bool chance(uint32_t per_mille)
{
	return rt_random_below(&p.random, 1000) < per_mille;
}

static void push(nng_msg *msg)
{
	if (nng_sendmsg(p.push, msg, 0) != 0) {
		nng_msg_free(msg);
	}
}

static nng_msg *alone(const struct pr_delivery *delivery, uint32_t number, struct rt_bytes body)
{
	nng_msg *msg;
	size_t room = PR_DELIVERY_FRONT_MAX + PR_ITEM_OVERHEAD + body.size;
	if (nng_msg_alloc(&msg, room) != 0) {
		exit(3);
	}
	uint8_t *begin = nng_msg_body(msg);
	uint8_t *at = pr_item_put(pr_delivery_front_put(begin, delivery), number, body);
	nng_msg_chop(msg, room - (size_t)(at - begin));
	return msg;
}

static void pass(nng_msg *msg)
{
	if (p.late_count < LATE_MAX && chance(p.late_share)) {
		p.delayed++;
		p.late[p.late_count++] =
			(struct late){nng_clock() + rt_random_below(&p.random, p.late_ms + 1), msg};
	} else {
		push(msg);
	}
}

static void take_item(const struct pr_delivery *delivery, uint32_t number, struct rt_bytes body)
{
	p.items++;
	if (chance(p.drop)) {
		p.dropped++;
		return;
	}
	pass(alone(delivery, number, body));
	if (chance(p.twice)) {
		p.doubled++;
		pass(alone(delivery, number, body));
	}
}

static void count_for_kill(const struct pr_delivery *delivery)
{
	if (p.kill_every > 0 && ++p.since_kill >= p.kill_every) {
		p.since_kill = 0;
		p.kills++;
		p.dead_incarnation = delivery->incarnation;
		printf("kill\n");
		fflush(stdout);
	}
}

static void take_message(struct rt_bytes message)
{
	struct pr_delivery delivery;
	struct pr_field field;
	if (!pr_delivery_read(message, &delivery)) {
		return;
	}
	while (pr_field_next(&message, &field) > 0 &&
		(delivery.incarnation != p.dead_incarnation || p.kills == 0)) {
		if (field.number == PR_DELIVERY_EVENT || field.number == PR_DELIVERY_HEAD) {
			take_item(&delivery, field.number, field.bytes);
		}
		if (field.number == PR_DELIVERY_EVENT) {
			count_for_kill(&delivery);
		}
	}
}

static void push_late(void)
{
	uint64_t now = nng_clock();
	for (uint32_t i = 0; i < p.late_count;) {
		if (p.late[i].due_ms <= now) {
			push(p.late[i].msg);
			p.late[i] = p.late[--p.late_count];
		} else {
			i++;
		}
	}
}

static bool open_sockets(const char *listen, const char *to)
{
	return nng_pull0_open(&p.pull) == 0 && nng_push0_open(&p.push) == 0 &&
	       nng_socket_set_ms(p.pull, NNG_OPT_RECVTIMEO, 5) == 0 &&
	       nng_socket_set_ms(p.push, NNG_OPT_RECONNMINT, 20) == 0 &&
	       nng_socket_set_ms(p.push, NNG_OPT_RECONNMAXT, 100) == 0 &&
	       nng_dial(p.push, to, NULL, NNG_FLAG_NONBLOCK) == 0 &&
	       nng_listen(p.pull, listen, NULL, 0) == 0;
}

int main(int argc, char **argv)
{
	if (argc != 9 || !open_sockets(argv[1], argv[2])) {
		fprintf(stderr,
			"usage: proxy LISTEN PUSH SEED DROP DOUBLE LATE LATE_MS KILL_EVERY\n");
		return 2;
	}
	rt_random_seed(&p.random, strtoull(argv[3], NULL, 10));
	p.drop = (uint32_t)strtoul(argv[4], NULL, 10);
	p.twice = (uint32_t)strtoul(argv[5], NULL, 10);
	p.late_share = (uint32_t)strtoul(argv[6], NULL, 10);
	p.late_ms = (uint32_t)strtoul(argv[7], NULL, 10);
	p.kill_every = strtoull(argv[8], NULL, 10);
	printf("ready\n");
	fflush(stdout);
	for (uint64_t shown = 0;;) {
		nng_msg *msg;
		if (nng_recvmsg(p.pull, &msg, 0) == 0) {
			take_message(rt_bytes_of(nng_msg_body(msg), nng_msg_len(msg)));
			nng_msg_free(msg);
		}
		push_late();
		if (nng_clock() >= shown + 250) {
			shown = nng_clock();
			printf("items %" PRIu64 " dropped %" PRIu64 " doubled %" PRIu64
			       " delayed %" PRIu64 " kills %" PRIu64 "\n",
				p.items, p.dropped, p.doubled, p.delayed, p.kills);
			fflush(stdout);
		}
	}
}
