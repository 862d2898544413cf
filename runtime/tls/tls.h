/*
 * tls.h - TLS 1.2 and 1.3 over sockets that do not block, by OpenSSL.
 *
 * An rt_tls is what one side shows and whom it trusts. It can be set anew while it is used: streams
 * that are open go on, new ones get the new certificate. A stream shakes hands inside its first
 * reads and writes.
 *
 * Threads:  an rt_tls from any; a stream from one at a time, and it may move between them.
 * Memory:   everything that is passed in is copied. A stream may outlive its rt_tls.
 * Limits:   RT_TLS_CHAIN_BYTES of certificates from either side. An idle stream holds no buffer.
 *           No renegotiation, no resumed sessions: each stream is checked against what is set now.
 * Blocking: never, but that the first rt_tls_connect that trusts the system reads its authorities.
 *           No write raises SIGPIPE.
 */
#ifndef RUNTIME_TLS_TLS_H
#define RUNTIME_TLS_TLS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

#define RT_TLS_FIRST_BYTE    0x16u /* of every client, and of no other protocol that nodes speak */
#define RT_TLS_DIGEST        "sha256:"
#define RT_TLS_FINGERPRINT   72u /* "sha256:", 64 digits of a certificate's DER, and the NUL */
#define RT_TLS_BINDING_BYTES 32u
#define RT_TLS_CHAIN_BYTES   32768
#define RT_TLS_PEM_BYTES     (4u << 20)

struct rt_tls;
struct rt_tls_stream;

/* Texts are PEM as people save it, or DER. With neither `trust` nor `fingerprint` the authorities of
 * the system are trusted, but only to say who a `host` is: they sign for anybody. */
struct rt_tls_settings {
	/* Its own certificate is the one that fits the key; empty: it shows none. Who signed it is
	 * sent along, from `chain` or `trust`. No `key`: that is in `chain`. */
	struct rt_bytes chain, key;
	struct rt_bytes trust;   /* authorities */
	const char *fingerprint; /* of an authority that the other side sends along, or NULL */
};

/* Until it is set it has no certificate, and every handshake fails. */
struct rt_tls *rt_tls_new(void);
void rt_tls_free(struct rt_tls *tls); /* NULL is a no-op */
/* RT_E_INVAL says what is wrong with which of them; then all stays as it was. */
RT_NODISCARD rt_err rt_tls_set(
	struct rt_tls *tls, const struct rt_tls_settings *settings, struct rt_errinfo *info);
bool rt_tls_is_set(struct rt_tls *tls);
/* As PEM, from malloc; NULL: none. The certificate that it shows now, and the top of its chain. */
char *rt_tls_own(struct rt_tls *tls);
char *rt_tls_own_ca(struct rt_tls *tls);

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
ssize_t rt_tls_read(struct rt_tls_stream *stream, uint8_t *into, size_t capacity);
ssize_t rt_tls_write(struct rt_tls_stream *stream, struct rt_bytes bytes);
/* After "not now": it waits for the socket to take bytes. Else it waits for some to come. */
bool rt_tls_wants_write(const struct rt_tls_stream *stream);
/* Read again, whatever a poll says: it has taken bytes from the socket, or met the end. Also after
 * a handshake or a write. Without this, a read that did not fill its room has emptied the socket. */
bool rt_tls_has_input(const struct rt_tls_stream *stream);
bool rt_tls_established(const struct rt_tls_stream *stream);
/* It has a buffer of so many bytes for a record of which the rest has not come; else 0. */
size_t rt_tls_buffered(const struct rt_tls_stream *stream);

enum rt_tls_end {
	RT_TLS_OPEN,
	RT_TLS_CLOSED,       /* with close_notify; writes go on */
	RT_TLS_DISCONNECTED, /* the socket ended or failed; where it only ended, writes go on */
	RT_TLS_NOT_TLS, /* the other side sent what is not TLS, or hung up before its first byte */
	RT_TLS_UNTRUSTED,       /* no authority that is trusted here signed its certificate */
	RT_TLS_BAD_CERTIFICATE, /* its certificate is missing, expired, too large or for another host */
	RT_TLS_REFUSED,         /* the other side does not take ours */
	RT_TLS_BROKEN,          /* anything else */
};
enum rt_tls_end rt_tls_end(const struct rt_tls_stream *stream);
/* After the end: why, in words. Lives as long as the stream. */
const char *rt_tls_end_reason(const struct rt_tls_stream *stream);
/* As PEM, from malloc; NULL: it showed none. The other side's own certificate, and the authority at
 * the top of its chain. Also after a handshake that failed, and then nothing of it is proven: that
 * is how a person is asked whether to trust it. */
char *rt_tls_peer(const struct rt_tls_stream *stream);
char *rt_tls_peer_ca(const struct rt_tls_stream *stream);
/* Of an established stream: bytes that both ends have and no other connection has (RFC 9266). */
RT_NODISCARD bool rt_tls_binding(struct rt_tls_stream *stream, uint8_t out[RT_TLS_BINDING_BYTES]);

/* ---- certificates ---- */
/* As people type it: any letter case, colons or blanks, with or without "sha256:", or the line of
 * `openssl x509 -fingerprint -sha256`. RT_E_INVAL says what was found. */
RT_NODISCARD rt_err rt_tls_fingerprint_parse(
	const char *typed, char out[RT_TLS_FINGERPRINT], struct rt_errinfo *info);

/* Texts are printable ASCII, and end in "..." where they are cut. */
struct rt_certificate_info {
	char fingerprint[RT_TLS_FINGERPRINT];
	char subject[128], issuer[128]; /* common names */
	char names[256];                /* hosts and addresses that it is for, with ", " between */
	uint64_t from_ms, until_ms;     /* Unix time */
	bool authority;
};
/* Finds the authority that expires first among those that the own certificate rests on: the ones that
 * are sent along, and the ones in `trust` that signed any of these. False: there is none. */
bool rt_tls_first_expiring_ca(struct rt_tls *tls, struct rt_certificate_info *out);
/* Of the first certificate in a text. */
RT_NODISCARD rt_err rt_tls_describe(
	struct rt_bytes pem, struct rt_certificate_info *out, struct rt_errinfo *info);
/* All certificates in a text as clean PEM, from malloc, for libraries that forgive less. */
RT_NODISCARD rt_err rt_tls_clean(struct rt_bytes pem, char **out, struct rt_errinfo *info);

#endif
