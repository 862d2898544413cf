/*
 * front.h - TLS before a fake node: takes one connection at a time and passes its bytes on.
 */
#ifndef TESTS_UNIT_PROTO_CLIENT_FRONT_H
#define TESTS_UNIT_PROTO_CLIENT_FRONT_H

#include <stdatomic.h>

#include "tests/support/certificates.h"
#include "tests/unit/proto/client/fake_node.h"

struct front {
	char url[80];
	atomic_uint connections;
	atomic_size_t bytes; /* that clients have sent inside TLS */
	atomic_bool cut;     /* set it: the next bytes of the node end the connection instead */

	struct rt_tls *tls;
	uint16_t node_port;
	int listener;
	atomic_bool stopping;
	pthread_t thread;
};

void front_start(struct front *front, const struct server *node, const struct papers *own,
	const struct papers *authority);
void front_stop(struct front *front);

#endif
