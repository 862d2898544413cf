/*
 * tls.h - TLS 1.2 and 1.3 over sockets that do not block, by OpenSSL.
 *
 * An rt_tls is what one side shows and whom it trusts. It can be set anew while it is used: streams
 * that are open go on, new ones get the new certificate. A stream shakes hands inside its first
 * reads and writes.
 *
 * Threads:  an rt_tls from any; a stream from one at a time, and it may move between them.
 * Memory:   everything that is passed in is copied. A stream may outlive its rt_tls.
 * Blocking: never. No write raises SIGPIPE.
 */
#ifndef RUNTIME_TLS_TLS_H
#define RUNTIME_TLS_TLS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define RT_TLS_FIRST_BYTE    0x16u /* of every client, and of no other protocol that nodes speak */
#define RT_TLS_FINGERPRINT   72u   /* "sha256:", 64 digits of a certificate's DER, and the NUL */
#define RT_TLS_BINDING_BYTES 32u

struct rt_tls;
struct rt_tls_stream;

/* Texts are PEM. With neither `trust` nor `fingerprint` the authorities of the system are trusted. */
struct rt_tls_settings {
	struct rt_bytes chain, key; /* its own certificate first; empty: it shows none */
	struct rt_bytes trust;      /* authorities */
	const char *fingerprint;    /* of an authority that the other side sends along, or NULL */
};

/* Until it is set it has no certificate, and every handshake fails. */
struct rt_tls *rt_tls_new(void);
void rt_tls_free(struct rt_tls *tls); /* NULL is a no-op */
/* RT_E_INVAL says what is wrong with which of them; then all stays as it was. */
RT_NODISCARD rt_err rt_tls_set(
	struct rt_tls *tls, const struct rt_tls_settings *settings, struct rt_errinfo *info);
bool rt_tls_is_set(struct rt_tls *tls);

/* The socket stays the caller's. NULL: no memory, or not set. mutual: the client has to show a
 * certificate that is trusted. */
struct rt_tls_stream *rt_tls_accept(struct rt_tls *tls, int fd, bool mutual);
/* host: a name or address that the certificate has to be for; NULL: any trusted one will do. */
struct rt_tls_stream *rt_tls_connect(struct rt_tls *tls, int fd, const char *host);
/* Sends close_notify if that can be done at once, and frees. Before the socket is closed. NULL is a
 * no-op. */
void rt_tls_close(struct rt_tls_stream *stream);

/* All three: 0 is "not now", below 0 the end. handshake: 1 when it is done. A write may take a part;
 * the next one begins with the bytes that were not taken, wherever they are by then. */
int rt_tls_handshake(struct rt_tls_stream *stream);
ssize_t rt_tls_read(struct rt_tls_stream *stream, uint8_t *into, size_t room);
ssize_t rt_tls_write(struct rt_tls_stream *stream, struct rt_bytes bytes);
/* After "not now": it waits for the socket to take bytes. Else it waits for some to come. */
bool rt_tls_wants_write(const struct rt_tls_stream *stream);
/* It has taken bytes from the socket that the next read gives: no poll will tell of them. */
bool rt_tls_has_input(const struct rt_tls_stream *stream);
bool rt_tls_established(const struct rt_tls_stream *stream);
/* After the end: why, in words. Lives as long as the stream. */
const char *rt_tls_why(const struct rt_tls_stream *stream);
/* Of an established stream: bytes that both ends have and no other connection has (RFC 9266). */
RT_NODISCARD bool rt_tls_binding(struct rt_tls_stream *stream, uint8_t out[RT_TLS_BINDING_BYTES]);

#endif
