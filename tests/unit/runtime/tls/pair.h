/* pair.h - two ends of TLS over a socket pair, moved by one thread. An end is a stream of ours, or
 * OpenSSL itself, which does what ours never would. */
#ifndef TESTS_UNIT_RUNTIME_TLS_PAIR_H
#define TESTS_UNIT_RUNTIME_TLS_PAIR_H

#include "tests/support/certificates.h"
#include "tests/support/test.h"

#define assert_says(text, part)                                                 \
	do {                                                                    \
		if (strstr((text), (part)) == NULL) {                           \
			fail_msg("\"%s\" does not say \"%s\"", (text), (part)); \
		}                                                               \
	} while (0)

struct pair {
	int server_fd, client_fd;
	struct rt_tls_stream *server, *client; /* one may be NULL, */
	SSL *other;                            /* and this in its place */
};

/* From pair_set_up to pair_tear_down: an authority, a certificate of it for localhost, one side that
 * shows both and trusts the first, and one that only trusts. */
extern struct papers authority, node;
extern struct rt_tls *node_tls, *client_tls;
int pair_set_up(void **state);
int pair_tear_down(void **state);

struct pair pair_sockets(void);
struct pair pair_of(struct rt_tls *server, bool mutual, struct rt_tls *client, const char *host);
/* OpenSSL as client or server: believes anybody, and shows anything. `own` may be NULL. */
struct pair pair_with_client(
	struct rt_tls *server, bool mutual, const struct papers *own, int version);
struct pair pair_with_server(struct rt_tls *client, const char *host, const struct papers *own);
/* Until nothing moves any more. True: our ends are established and have not ended. */
bool pair_shake(struct pair *pair);
void pair_close(struct pair *pair);

#endif
