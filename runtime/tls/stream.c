/*
 * stream.c - one TLS connection on a non-blocking socket: handshake, reads and writes.
 *
 * OpenSSL reaches the socket through a custom BIO, which accepts every write in full and buffers
 * what the socket does not take. So SSL_write never has to be repeated, and a stream can be read
 * while a write is pending, which SSL_get_error(3) otherwise forbids. Bytes are reported as written
 * only once their records have reached the socket. Until then the caller keeps calling, so no data
 * is left behind in the buffer.
 */
#include <errno.h>
#include <openssl/err.h>
#include <pthread.h>
#include <sys/socket.h>

#include "runtime/tls/tls_core.h"

#define RECORD_BYTES     16384u
/* The most bytes that are encrypted for one system call, or requested in one. */
#define BATCH_BYTES      (4 * RECORD_BYTES)
/* The limit of buffered unsent bytes. Only a peer that provokes TLS alerts and never reads them can
 * exceed it. */
#define UNSENT_BYTES     (2 * BATCH_BYTES)
#define INPUT_BYTES      (BATCH_BYTES + 1024)
/* How many key updates, tickets and TLS alerts are allowed after the handshake. One more is allowed
 * for each BATCH_BYTES of data. */
#define CONTROL_MESSAGES 32u
#define HELLO_HEAD_BYTES 9 /* size of a record header plus a handshake message header */

struct rt_tls_stream {
	SSL *ssl;
	struct rt_trust trust;
	int fd;
	int send_error, receive_error; /* errno values, or 0 */
	uint8_t *unsent;
	size_t unsent_from, unsent_to, unsent_capacity;
	size_t sealed;    /* caller's bytes that are encrypted but not yet reported as written */
	size_t budget;    /* bytes that the current call may still read from the socket */
	uint64_t carried; /* total plaintext bytes read and written */
	uint64_t control_messages;
	bool gathering; /* true while records are buffered to be sent together */
	bool drained;   /* true once a recv in the current call got fewer bytes than it asked for */
	bool heard, foreign, hung_up;
	bool established, read_ended;
	bool failed; /* after a fatal error OpenSSL must not be called; see SSL_get_error(3) */
	bool wants_write, has_input, inside_record;
};

static size_t stream_send(struct rt_tls_stream *stream, const uint8_t *data, size_t size)
{
	ssize_t sent;
	do {
		sent = send(stream->fd, data, size, MSG_NOSIGNAL | MSG_DONTWAIT);
	} while (sent < 0 && errno == EINTR);
	if (sent < 0 && errno != EAGAIN) {
		stream->send_error = errno;
	}
	return sent > 0 ? (size_t)sent : 0;
}

/* Sends buffered bytes. Returns true if the buffer is now empty; a send error also empties it. */
static bool stream_flush(struct rt_tls_stream *stream)
{
	if (stream->unsent == NULL) {
		return true;
	}
	stream->unsent_from += stream_send(stream, stream->unsent + stream->unsent_from,
		stream->unsent_to - stream->unsent_from);
	if (stream->unsent_from < stream->unsent_to && stream->send_error == 0) {
		return false;
	}
	free(stream->unsent);
	stream->unsent = NULL;
	stream->unsent_from = stream->unsent_to = stream->unsent_capacity = 0;
	return true;
}

static bool stream_keep(struct rt_tls_stream *stream, const uint8_t *data, size_t size)
{
	const size_t needed = stream->unsent_to + size;
	if (stream->unsent == NULL || needed > stream->unsent_capacity) {
		const size_t capacity =
			needed + (stream->gathering ? BATCH_BYTES - RECORD_BYTES + 256 : 0);
		uint8_t *larger = needed <= UNSENT_BYTES ? realloc(stream->unsent, capacity) : NULL;
		if (larger == NULL) {
			return false;
		}
		stream->unsent = larger;
		stream->unsent_capacity = capacity;
	}
	memcpy(stream->unsent + stream->unsent_to, data, size);
	stream->unsent_to = needed;
	return true;
}

static int stream_bio_write(BIO *bio, const char *data, int size)
{
	struct rt_tls_stream *stream = BIO_get_data(bio);
	const uint8_t *bytes = (const uint8_t *)data;
	const bool direct = stream->unsent == NULL && !stream->gathering && !stream->send_error;
	const size_t sent = direct ? stream_send(stream, bytes, (size_t)size) : 0;
	if (sent < (size_t)size && stream->send_error == 0 &&
		!stream_keep(stream, bytes + sent, (size_t)size - sent)) {
		stream->send_error = ENOBUFS;
	}
	return size;
}

/* Checks the peer's first bytes, and hangs up if they are not TLS or announce an oversized hello.
 * OpenSSL would allocate 170 KB for a hello that merely claims to be that long. */
static void stream_look_at_first(struct rt_tls_stream *stream, const uint8_t *bytes, size_t size)
{
	if (bytes[0] != SSL3_RT_HANDSHAKE && bytes[0] != SSL3_RT_ALERT) {
		stream->foreign = stream->hung_up = true;
	} else if (size >= HELLO_HEAD_BYTES && bytes[0] == SSL3_RT_HANDSHAKE &&
		   (bytes[3] != 0 || bytes[4] >= 4)) {
		const int announced = bytes[6] << 16 | bytes[7] << 8 | bytes[8];
		if (announced > RT_TLS_CHAIN_BYTES) {
			rt_trust_end(&stream->trust, RT_TLS_BROKEN,
				"the peer's TLS hello has %d bytes, and the limit is %d", announced,
				RT_TLS_CHAIN_BYTES);
			stream->hung_up = true;
		}
	}
}

/* Reads from the socket for OpenSSL. End of file is reported as "retry later" too, because OpenSSL
 * would refuse to write after an end of file. */
static int stream_bio_read(BIO *bio, char *into, int capacity)
{
	struct rt_tls_stream *stream = BIO_get_data(bio);
	BIO_set_retry_read(bio);
	if (stream->drained || stream->hung_up || stream->budget == 0) {
		return -1;
	}
	ssize_t got;
	do {
		got = recv(stream->fd, into, (size_t)capacity, MSG_DONTWAIT);
	} while (got < 0 && errno == EINTR);
	stream->drained = got < capacity;
	if (got <= 0) {
		stream->hung_up = got == 0 || errno != EAGAIN;
		stream->receive_error = got < 0 && stream->hung_up ? errno : 0;
		return -1;
	}
	if (!stream->heard) {
		stream_look_at_first(stream, (const uint8_t *)into, (size_t)got);
	}
	if (stream->hung_up) {
		return -1;
	}
	stream->heard = true;
	stream->budget -= (size_t)got < stream->budget ? (size_t)got : stream->budget;
	BIO_clear_retry_flags(bio);
	return (int)got;
}

static long stream_bio_control(BIO *bio, int command, long number, void *pointer)
{
	(void)bio, (void)number, (void)pointer;
	return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *method;

static void stream_make_method(void)
{
	method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "troupe");
	if (method != NULL) {
		BIO_meth_set_write(method, stream_bio_write);
		BIO_meth_set_read(method, stream_bio_read);
		BIO_meth_set_ctrl(method, stream_bio_control);
	}
}

static struct rt_tls_stream *stream_discard(struct rt_tls_stream *stream)
{
	SSL_free(stream->ssl);
	rt_trust_done(&stream->trust);
	free(stream->unsent);
	free(stream);
	ERR_clear_error();
	return NULL;
}

/* Returns a malloc'd copy of the host without IPv6 brackets, an IPv6 zone or a trailing dot. */
static char *stream_host(const char *host)
{
	host += host[0] == '[';
	const size_t size = strcspn(host, "]%");
	return strndup(host, size - (size > 1 && host[size - 1] == '.'));
}

static struct rt_tls_stream *stream_new(struct rt_tls *tls, int fd, const char *host)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	pthread_once(&once, stream_make_method);
	struct rt_tls_stream *stream = method != NULL ? calloc(1, sizeof *stream) : NULL;
	if (stream == NULL) {
		return NULL;
	}
	stream->fd = fd;
	if (host != NULL && (stream->trust.host = stream_host(host)) == NULL) {
		return stream_discard(stream);
	}
	stream->ssl = rt_tls_session(tls, &stream->trust);
	BIO *bio = stream->ssl != NULL ? BIO_new(method) : NULL;
	if (bio == NULL) {
		return stream_discard(stream);
	}
	BIO_set_data(bio, stream);
	BIO_set_init(bio, 1);
	SSL_set_bio(stream->ssl, bio, bio);
	return stream;
}

struct rt_tls_stream *rt_tls_accept(struct rt_tls *tls, int fd, bool mutual)
{
	struct rt_tls_stream *stream = stream_new(tls, fd, NULL);
	if (stream != NULL) {
		SSL_set_verify(stream->ssl,
			mutual ? SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT
			       : SSL_VERIFY_NONE,
			NULL);
		SSL_set_accept_state(stream->ssl);
	}
	return stream;
}

static bool stream_expect(struct rt_tls_stream *stream, char *host)
{
	X509_VERIFY_PARAM *expected = SSL_get0_param(stream->ssl);
	/* An empty name would disable the check (X509_VERIFY_PARAM_set1_host(3)), and a name with a
	 * leading dot would match all subdomains (X509_check_host(3)). */
	if (host[0] == '\0' || host[0] == '.') {
		return false;
	}
	X509_VERIFY_PARAM_set_hostflags(expected, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
	return X509_VERIFY_PARAM_set1_ip_asc(expected, host) == 1 ||
	       (X509_VERIFY_PARAM_set1_host(expected, host, 0) == 1 &&
		       SSL_set_tlsext_host_name(stream->ssl, host) == 1);
}

struct rt_tls_stream *rt_tls_connect(struct rt_tls *tls, int fd, const char *host)
{
	struct rt_tls_stream *stream = stream_new(tls, fd, host);
	if (stream == NULL) {
		return NULL;
	}
	SSL_set_verify(stream->ssl, SSL_VERIFY_PEER, NULL);
	SSL_set_connect_state(stream->ssl);
	if (host != NULL && !stream_expect(stream, stream->trust.host)) {
		rt_trust_end(&stream->trust, RT_TLS_BAD_CERTIFICATE,
			"'%.64s' is not a valid host name, so no certificate can match it", host);
		stream->failed = true;
	}
	ERR_clear_error();
	return stream;
}

void rt_tls_close(struct rt_tls_stream *stream)
{
	if (stream == NULL) {
		return;
	}
	/* Omit close_notify if records are unsent, so that the peer sees the stream as
	 * truncated. */
	if (stream->established && !stream->failed && stream_flush(stream) && !stream->send_error) {
		ERR_clear_error();
		(void)SSL_shutdown(stream->ssl);
	}
	stream_discard(stream);
}

/* Prepares a call of OpenSSL, whose error queue must be empty (SSL_get_error(3)). Peeking at the
 * queue costs a tenth as much as clearing it. */
static void stream_begin(struct rt_tls_stream *stream, size_t budget)
{
	if (ERR_peek_error() != 0) {
		ERR_clear_error();
	}
	stream->budget = budget;
	stream->drained = stream->wants_write = false;
}

static void stream_cut(struct rt_tls_stream *stream, int error)
{
	char buffer[64];
	if (stream->foreign) {
		rt_trust_end(&stream->trust, RT_TLS_NOT_TLS, "the peer does not speak TLS");
	} else if (!stream->heard && (error == 0 || error == ECONNRESET || error == EPIPE)) {
		rt_trust_end(&stream->trust, RT_TLS_NOT_TLS,
			"the peer closed the connection without sending anything: it does not "
			"speak TLS, or not yet");
	} else if (error != 0) {
		rt_trust_end(&stream->trust, RT_TLS_DISCONNECTED, "the connection failed: %s",
			strerror_r(error, buffer, sizeof buffer));
	} else {
		rt_trust_end(&stream->trust, RT_TLS_DISCONNECTED, "the peer disconnected %s",
			stream->established ? "without closing TLS" : "during the handshake");
	}
}

/* Updates the stream's state after a call of OpenSSL that did not succeed. */
static void stream_stopped(struct rt_tls_stream *stream, int result)
{
	const int error = SSL_get_error(stream->ssl, result);
	if (error == SSL_ERROR_WANT_READ) {
		if (stream->hung_up) {
			stream_cut(stream, stream->receive_error);
			stream->read_ended = true;
		}
	} else if (error == SSL_ERROR_ZERO_RETURN) {
		rt_trust_end(&stream->trust, RT_TLS_CLOSED, "the peer closed the connection");
		stream->read_ended = true;
	} else {
		rt_trust_explain(&stream->trust);
		stream->failed = stream->read_ended = true;
	}
	/* If the read budget is used up, the caller must read again. The budget keeps a peer that
	 * sends only empty records from occupying the thread. */
	stream->has_input = stream->budget == 0 && !stream->drained;
}

/* Ends the stream if the peer sends too many control messages. A key update has only 27 bytes but
 * costs as much CPU as thousands of bytes of data, and SSL_read handles all updates that have
 * arrived. After SSL_set_shutdown(3), SSL_read stops at the next record. */
/* NOLINTNEXTLINE(readability-function-size): the parameters are OpenSSL's. */
static void stream_on_message(
	int sent, int version, int type, const void *data, size_t size, SSL *ssl, void *arg)
{
	struct rt_tls_stream *stream = arg;
	(void)version, (void)data, (void)size;
	if ((type == SSL3_RT_ALERT || (type == SSL3_RT_HANDSHAKE && !sent)) &&
		++stream->control_messages > CONTROL_MESSAGES + stream->carried / BATCH_BYTES) {
		rt_trust_end(&stream->trust, RT_TLS_BROKEN,
			"the peer sent more than %u TLS control messages and hardly any data",
			CONTROL_MESSAGES);
		SSL_set_shutdown(ssl, SSL_SENT_SHUTDOWN | SSL_RECEIVED_SHUTDOWN);
	}
}

int rt_tls_handshake(struct rt_tls_stream *stream)
{
	if (stream->failed || stream->established) {
		return stream->failed ? -1 : 1;
	}
	stream_begin(stream, 2 * BATCH_BYTES);
	const int result = SSL_do_handshake(stream->ssl);
	if (result != 1) {
		stream_stopped(stream, result);
	}
	stream->wants_write = !stream_flush(stream);
	if (stream->send_error != 0) {
		stream_cut(stream, stream->send_error);
	}
	if (stream->read_ended || stream->send_error != 0) {
		stream->failed = true;
		return -1;
	}
	if (result != 1 || stream->wants_write) {
		return 0;
	}
	stream->established = true;
	stream->has_input = SSL_has_pending(stream->ssl) == 1;
	SSL_set_default_read_buffer_len(stream->ssl, INPUT_BYTES);
	SSL_set_msg_callback(stream->ssl, stream_on_message);
	SSL_set_msg_callback_arg(stream->ssl, stream);
	return 1;
}

ssize_t rt_tls_read(struct rt_tls_stream *stream, uint8_t *into, size_t capacity)
{
	const int handshake = rt_tls_handshake(stream);
	if (handshake == 0) {
		return 0;
	}
	if (handshake < 0 || stream->read_ended) {
		stream->has_input = false;
		return -1;
	}
	stream_begin(stream, capacity + RECORD_BYTES);
	size_t size = 0;
	int result = 1;
	while (size < capacity && result == 1) {
		size_t got = 0;
		result = SSL_read_ex(stream->ssl, into + size, capacity - size, &got);
		size += result == 1 ? got : 0;
		/* Another SSL_read would only allocate a buffer and free it again. */
		if (result == 1 && stream->drained && SSL_has_pending(stream->ssl) == 0) {
			break;
		}
	}
	if (result == 1) {
		stream->has_input = SSL_has_pending(stream->ssl) == 1;
	} else {
		stream_stopped(stream, result);
	}
	stream->carried += size;
	/* SSL_has_pending misses a record of which only the header has arrived.
	 * SSL_rstate_string(3) reports that state as "RB". */
	stream->inside_record = result != 1 && !stream->read_ended &&
				(SSL_has_pending(stream->ssl) == 1 ||
					strcmp(SSL_rstate_string(stream->ssl), "RB") == 0);
	if (stream->sealed == 0) {
		(void)stream_flush(stream); /* sends pending TLS alerts */
	}
	if (stream->read_ended) {
		stream->has_input = size > 0;
	}
	return size == 0 && stream->read_ended ? -1 : (ssize_t)size;
}

static void stream_seal(struct rt_tls_stream *stream, struct rt_bytes bytes)
{
	const size_t size = bytes.size < BATCH_BYTES ? bytes.size : BATCH_BYTES;
	stream_begin(stream, 0);
	stream->gathering = size > RECORD_BYTES;
	if (SSL_write_ex(stream->ssl, bytes.data, size, &stream->sealed) != 1) {
		rt_trust_explain(&stream->trust);
		stream->failed = true;
	}
	stream->gathering = false;
}

ssize_t rt_tls_write(struct rt_tls_stream *stream, struct rt_bytes bytes)
{
	const int handshake = rt_tls_handshake(stream);
	if (handshake <= 0) {
		return handshake;
	}
	size_t taken = 0;
	while (stream_flush(stream) && !stream->send_error && !stream->failed) {
		const size_t left = bytes.size - taken;
		const size_t gone = stream->sealed < left ? stream->sealed : left;
		stream->sealed -= gone;
		taken += gone;
		if (taken == bytes.size) {
			break;
		}
		stream_seal(stream, rt_bytes_of(bytes.data + taken, bytes.size - taken));
	}
	stream->carried += taken;
	stream->wants_write = taken < bytes.size;
	if (stream->send_error != 0) {
		stream_cut(stream, stream->send_error);
	}
	return taken == 0 && (stream->send_error != 0 || stream->failed) ? -1 : (ssize_t)taken;
}

bool rt_tls_wants_write(const struct rt_tls_stream *stream)
{
	return stream->wants_write;
}

bool rt_tls_has_input(const struct rt_tls_stream *stream)
{
	return stream->has_input;
}

bool rt_tls_established(const struct rt_tls_stream *stream)
{
	return stream->established;
}

size_t rt_tls_buffered(const struct rt_tls_stream *stream)
{
	return stream->inside_record ? INPUT_BYTES : 0;
}

enum rt_tls_end rt_tls_end(const struct rt_tls_stream *stream)
{
	return stream->trust.end;
}

const char *rt_tls_end_reason(const struct rt_tls_stream *stream)
{
	if (stream->trust.why != NULL) {
		return stream->trust.why;
	}
	return stream->trust.end == RT_TLS_OPEN ? "the connection is open" : "out of memory";
}

char *rt_tls_peer_ca(const struct rt_tls_stream *stream)
{
	return rt_certificate_pem(stream->trust.authority);
}

bool rt_tls_binding(struct rt_tls_stream *stream, uint8_t out[RT_TLS_BINDING_BYTES])
{
	static const char label[] = "EXPORTER-Channel-Binding";
	/* In TLS 1.2 the exported bytes are unique to a connection only with the extended master
	 * secret. */
	const bool unique = stream->established && (SSL_version(stream->ssl) >= TLS1_3_VERSION ||
							   SSL_get_extms_support(stream->ssl) == 1);
	return unique && SSL_export_keying_material(stream->ssl, out, RT_TLS_BINDING_BYTES, label,
				 sizeof label - 1, (const uint8_t *)"", 0, 1) == 1;
}
