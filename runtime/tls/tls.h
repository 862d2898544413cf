/*
 * tls.h - TLS 1.2 and 1.3 over non-blocking sockets, with OpenSSL.
 *
 * A struct rt_tls holds one side's certificate and the certificate authorities (CAs) that it
 * trusts. It can be reconfigured while in use: open streams continue, and new streams get the new
 * certificate. A struct rt_tls_stream is one connection, and does its handshake during its first
 * reads and writes.
 *
 * Threads:  any thread may use an rt_tls. A stream is used by one thread at a time, and may move
 *           between threads.
 * Memory:   all arguments are copied. A stream may outlive its rt_tls. An idle stream holds no
 *           buffer.
 * Limits:   each side may send RT_TLS_CHAIN_BYTES of certificates. Renegotiation and session
 *           resumption are off, so every stream is verified against the current settings.
 * Blocking: no call blocks, except that the first rt_tls_connect that relies on the system's CAs
 *           reads them from disk. No write raises SIGPIPE.
 */
#ifndef RUNTIME_TLS_TLS_H
#define RUNTIME_TLS_TLS_H

#include <stdint.h>
#include <sys/types.h>

#include "runtime/base/bytes.h"
#include "runtime/base/err.h"

/* The first byte that every TLS client sends. No other protocol that nodes speak begins with it. */
#define RT_TLS_FIRST_BYTE    0x16u
#define RT_TLS_DIGEST        "sha256:"
/* The size of a fingerprint: "sha256:", the 64 hexadecimal digits of the hash of a certificate's
 * DER, and the NUL. */
#define RT_TLS_FINGERPRINT   72u
#define RT_TLS_BINDING_BYTES 32u
#define RT_TLS_CHAIN_BYTES   32768
#define RT_TLS_PEM_BYTES     (4u << 20)

struct rt_tls;
struct rt_tls_stream;

/* The configuration of one side. Certificates and keys are PEM, parsed leniently, or DER. If
 * neither `trust` nor `fingerprint` is set, the system's CAs are trusted, but only for connections
 * that verify a host name, since those CAs sign certificates for anybody. */
struct rt_tls_settings {
	/* This side presents the certificate in `chain` that matches `key`, or none if both are
	 * empty. The certificate's issuers, taken from `chain` or `trust`, are sent with it. If
	 * `key` is empty, the key is read from `chain`. */
	struct rt_bytes chain, key;
	struct rt_bytes trust; /* the certificates of the trusted CAs */
	/* The fingerprint of a trusted CA whose certificate the peer sends in its chain, or
	 * NULL. */
	const char *fingerprint;
	/* If true, a client authenticates with a server certificate, which need not have
	 * clientAuth. */
	bool takes_servers;
};

/* Creates an empty configuration, with which no stream can be opened until rt_tls_set succeeds.
 * Returns NULL if memory runs out. */
struct rt_tls *rt_tls_new(void);
void rt_tls_free(struct rt_tls *tls); /* does nothing if tls is NULL */
/* Replaces the configuration. Returns RT_E_INVAL, and keeps the old configuration, if a setting is
 * unusable; info then says which setting and why. */
rt_err rt_tls_set(
	struct rt_tls *tls, const struct rt_tls_settings *settings, struct rt_errinfo *info);
/* Returns the certificate that this side currently presents, as PEM that the caller frees, or NULL
 * if there is none. */
char *rt_tls_own(struct rt_tls *tls);
/* Returns the topmost certificate of the chain that this side presents, as PEM that the caller
 * frees, or NULL if there is none. */
char *rt_tls_own_ca(struct rt_tls *tls);

/* Creates the server side of a stream on `fd`, which the caller still owns. If `mutual` is true,
 * the client must present a trusted certificate. Returns NULL if memory runs out or `tls` is not
 * configured. */
struct rt_tls_stream *rt_tls_accept(struct rt_tls *tls, int fd, bool mutual);
/* Creates the client side of a stream, like rt_tls_accept. The server's certificate must be valid
 * for `host`, a DNS name or an IP address. If `host` is NULL, any trusted certificate is
 * accepted. */
struct rt_tls_stream *rt_tls_connect(struct rt_tls *tls, int fd, const char *host);
/* Sends close_notify, if that is possible without blocking, and frees the stream. Call it before
 * closing the socket. Does nothing if stream is NULL. */
void rt_tls_close(struct rt_tls_stream *stream);

/* Advances the handshake. Returns 1 when the handshake is complete, 0 if it would block, or a
 * negative number if the stream has ended. */
int rt_tls_handshake(struct rt_tls_stream *stream);
/* Returns the number of bytes read, 0 if the read would block, or a negative number if the stream
 * has ended. */
ssize_t rt_tls_read(struct rt_tls_stream *stream, uint8_t *into, size_t capacity);
/* Returns the number of bytes accepted, 0 if the write would block, or a negative number if the
 * stream has ended. After a partial write, the next write must begin with the bytes that were not
 * accepted; they may have moved in memory. */
ssize_t rt_tls_write(struct rt_tls_stream *stream, struct rt_bytes bytes);
/* Tells what to poll for after a call would have blocked. Returns true if the stream waits for the
 * socket to become writable, and false if it waits for input. */
bool rt_tls_wants_write(const struct rt_tls_stream *stream);
/* Returns true if the caller must read again although poll reports nothing, because the stream has
 * buffered input or has reached its end. Check this after a handshake or a write too. If it returns
 * false, a read that did not fill its buffer has drained the socket. */
bool rt_tls_has_input(const struct rt_tls_stream *stream);
bool rt_tls_established(const struct rt_tls_stream *stream);
/* Returns the size of the buffer that the stream holds for a partly received TLS record, or 0 if it
 * holds none. */
size_t rt_tls_buffered(const struct rt_tls_stream *stream);

/* Why a stream has ended. */
enum rt_tls_end {
	RT_TLS_OPEN,
	RT_TLS_CLOSED, /* the peer sent close_notify; writing is still possible */
	/* The socket failed or reached end of file. After end of file, writing is still
	 * possible. */
	RT_TLS_DISCONNECTED,
	/* The peer sent something other than TLS, or disconnected before its first byte. */
	RT_TLS_NOT_TLS,
	RT_TLS_UNTRUSTED, /* no trusted CA signed the peer's certificate */
	/* The peer's certificate is missing, expired, too large or for another host. */
	RT_TLS_BAD_CERTIFICATE,
	RT_TLS_REFUSED, /* the peer rejected this side's certificate */
	RT_TLS_BROKEN,  /* any other TLS error */
};
enum rt_tls_end rt_tls_end(const struct rt_tls_stream *stream);
/* Returns a message that explains why the stream ended. The message is valid until the stream is
 * closed. */
const char *rt_tls_end_reason(const struct rt_tls_stream *stream);
/* Returns the certificate of the CA at the top of the peer's chain, as PEM that the caller frees,
 * or NULL if the peer presented none. This also works after a failed handshake, when the
 * certificate is unverified, so that a user can be asked whether to trust it. */
char *rt_tls_peer_ca(const struct rt_tls_stream *stream);
/* Writes the channel binding (RFC 9266): bytes that both ends of this connection share and that no
 * other connection has. Returns false if the handshake is not complete or the connection has no
 * unique binding. */
[[nodiscard]] bool rt_tls_binding(struct rt_tls_stream *stream, uint8_t out[RT_TLS_BINDING_BYTES]);

/* ---- certificates ---- */
/* Normalizes a SHA-256 fingerprint that a user typed: in any letter case, with colons or spaces,
 * with or without "sha256:", or as the line that `openssl x509 -fingerprint -sha256` prints.
 * Returns RT_E_INVAL if the text is none of these; info then says what was found. */
rt_err rt_tls_fingerprint_parse(
	const char *typed, char out[RT_TLS_FINGERPRINT], struct rt_errinfo *info);

/* A summary of a certificate for display. The texts are printable ASCII, and end in "..." if they
 * were truncated. */
struct rt_certificate_info {
	char fingerprint[RT_TLS_FINGERPRINT];
	char subject[128], issuer[128]; /* the common names (CN) */
	/* The host names and IP addresses that the certificate is valid for, separated by ", ". */
	char names[256];
	uint64_t from_ms, until_ms; /* the period of validity, in Unix milliseconds */
	bool authority;
};
/* Describes the CA that expires first among the CAs that this side's certificate depends on: those
 * in the chain that is sent, and those in `trust` that signed a certificate of that chain. Returns
 * false if there is no such CA. */
bool rt_tls_first_expiring_ca(struct rt_tls *tls, struct rt_certificate_info *out);
/* Summarizes the first certificate in `pem`. Returns an error if the text has no readable
 * certificate. */
rt_err rt_tls_describe(
	struct rt_bytes pem, struct rt_certificate_info *out, struct rt_errinfo *info);
/* Rewrites all certificates in `pem` as strictly formatted PEM, for libraries with a less lenient
 * parser. The caller frees *out. */
rt_err rt_tls_clean(struct rt_bytes pem, char **out, struct rt_errinfo *info);

#endif
