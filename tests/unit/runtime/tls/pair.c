#include "tests/unit/runtime/tls/pair.h"

#include <openssl/err.h>
#include <sys/socket.h>
#include <unistd.h>

struct papers authority, node;
struct rt_tls *node_tls, *client_tls;

int pair_set_up(void **state)
{
	(void)state;
	authority = papers_make((struct wanted){.name = "ours", .authority = true});
	node = papers_make((struct wanted){.name = "n1", .issuer = &authority});
	node_tls = papers_tls(&node, &authority, NULL);
	client_tls = papers_tls(NULL, &authority, NULL);
	return 0;
}

int pair_tear_down(void **state)
{
	(void)state;
	rt_tls_free(node_tls);
	rt_tls_free(client_tls);
	papers_done(&node);
	papers_done(&authority);
	return 0;
}

struct pair pair_sockets(void)
{
	int fds[2];
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
	return (struct pair){.server_fd = fds[0], .client_fd = fds[1]};
}

struct pair pair_of(struct rt_tls *server, bool mutual, struct rt_tls *client, const char *host)
{
	struct pair pair = pair_sockets();
	pair.server = rt_tls_accept(server, pair.server_fd, mutual);
	pair.client = rt_tls_connect(client, pair.client_fd, host);
	assert_true(pair.server != NULL && pair.client != NULL);
	return pair;
}

static SSL *pair_other(int fd, const struct papers *own, int version)
{
	SSL_CTX *context = SSL_CTX_new(TLS_method());
	SSL_CTX_set_security_level(context, 0);
	SSL_CTX_set_min_proto_version(context, version);
	SSL_CTX_set_max_proto_version(context, version);
	SSL *ssl = SSL_new(context);
	SSL_CTX_free(context);
	assert_int_equal(SSL_set_fd(ssl, fd), 1);
	if (own != NULL) {
		assert_int_equal(SSL_use_certificate(ssl, own->certificate), 1);
		assert_int_equal(SSL_use_PrivateKey(ssl, own->key), 1);
	}
	return ssl;
}

struct pair pair_with_client(
	struct rt_tls *server, bool mutual, const struct papers *own, int version)
{
	struct pair pair = pair_sockets();
	pair.server = rt_tls_accept(server, pair.server_fd, mutual);
	pair.other = pair_other(pair.client_fd, own, version);
	SSL_set_connect_state(pair.other);
	return pair;
}

struct pair pair_with_server(struct rt_tls *client, const char *host, const struct papers *own)
{
	struct pair pair = pair_sockets();
	pair.client = rt_tls_connect(client, pair.client_fd, host);
	pair.other = pair_other(pair.server_fd, own, 0);
	SSL_set_accept_state(pair.other);
	return pair;
}

/* By a read, since a client of TLS 1.3 is refused after its handshake. */
static bool pair_step(struct rt_tls_stream *stream)
{
	uint8_t byte;
	return stream == NULL || (rt_tls_read(stream, &byte, 1) == 0 && rt_tls_established(stream));
}

bool pair_shake(struct pair *pair)
{
	bool good = false;
	for (int i = 0; i < 6; i++) {
		if (pair->other != NULL) {
			(void)SSL_do_handshake(pair->other);
			ERR_clear_error();
		}
		good = pair_step(pair->client);
		good = pair_step(pair->server) && good;
	}
	return good;
}

void pair_close(struct pair *pair)
{
	rt_tls_close(pair->server);
	rt_tls_close(pair->client);
	SSL_free(pair->other);
	close(pair->server_fd);
	close(pair->client_fd);
}
