/*
 * handshake.h - encodes and decodes the handshake that opens a connection between nodes.
 *
 * The node that dialled sends a hello. The other node responds with a welcome, or with a refusal
 * that gives a reason as text. All three have the same layout: "TRPN", the kind and the body's size
 * (u16, little endian), then the body as protobuf fields in ascending order. A reader skips unknown
 * fields, so that a later version can still learn why it is refused. Hello and welcome differ, so
 * that a node never mistakes an echo of its hello for a response. Over TLS each message carries the
 * sender's public identity, and a signature that is valid only for this kind of message on this
 * connection.
 *
 * Memory: the URLs of a decoded handshake point into the struct, so the struct must not be copied.
 * Limits: bytes from a peer are never trusted. Decoding checks sizes, field order, that names are
 *         as struct sh_identity describes, and that URLs are printable. Of a hello with an
 *         unsupported version, only the version is checked.
 */
#ifndef SHARDING_TRANSPORT_HANDSHAKE_H
#define SHARDING_TRANSPORT_HANDSHAKE_H

#include "sharding/transport/transport.h"

/* The range of versions of the node-to-node protocol that this build supports. */
#define SH_VERSION_MIN         1u
#define SH_VERSION_MAX         3u
#define SH_VERSION_COMPRESSION 2u /* the first version with compressed frames */
#define SH_VERSION_CHECKSUMS   3u /* the first version whose frames have checksums */
/* The first version whose nodes detect that they run on an old copy of their data directory
 * (copies.h). */
#define SH_VERSION_STAMPS      3u

#define SH_HANDSHAKE_HEAD 8u
#define SH_HANDSHAKE_MAX  4096u /* maximum bytes of a handshake, header included */
#define SH_URL_MAX        255u
#define SH_REFUSAL_MAX    1023u

/* Prefixes of refusals which only mean that another node now has the dialled URL, and not that the
 * cluster rejects the caller. */
#define SH_REFUSAL_OTHER   "this is cluster "
#define SH_REFUSAL_NODE    "the caller wanted node "
#define SH_REFUSAL_NEW     "this node has no data"
/* Part of the refusal text for a second process that uses a running node's id. */
#define SH_REFUSAL_RUNNING " is already running as another process"

enum sh_handshake_kind {
	SH_HELLO = 1,
	SH_WELCOME,
	SH_REFUSAL
};

struct sh_handshake {
	enum sh_handshake_kind kind;
	/* Supported protocol versions; in a welcome, min and max are both the chosen version. */
	uint32_t version_min;
	uint32_t version_max;
	enum sh_lane lane; /* in a hello: the kind of traffic that the connection will carry */
	/* In a hello: id of the node that the sender wants to reach. */
	uint64_t target;
	struct sh_identity who;        /* describes the sender; not set in a refusal */
	char text[SH_REFUSAL_MAX + 1]; /* in a refusal: the reason */
	/* Signature that proves who.identity, in a refusal too; identity and proof are both present
	 * or both empty. */
	char proof[RT_SIGNATURE_CHARS + 1];
	char rpc[SH_URL_MAX + 1], peer[SH_URL_MAX + 1];
};

/* Returns true if the identity is well-formed enough to be sent in a handshake. rpc may be empty,
 * for a node that does not serve clients yet. */
bool sh_identity_valid(const struct sh_identity *who);
/* Encodes the handshake into out, and returns its size. handshake->who must be valid, and
 * handshake->text NUL-terminated. */
size_t sh_handshake_encode(const struct sh_handshake *handshake, uint8_t out[SH_HANDSHAKE_MAX]);
/* Reads the total size of a handshake from its first SH_HANDSHAKE_HEAD bytes. Returns RT_E_PROTO if
 * the bytes do not begin a handshake. */
rt_err sh_handshake_size(const uint8_t *head, size_t *out);
/* Decodes a complete handshake. Returns RT_E_PROTO if it is malformed. Returns RT_E_VERSION for a
 * hello whose versions this build does not support; out then has those versions and, where
 * readable, the node, cluster and URLs. */
rt_err sh_handshake_decode(struct rt_bytes whole, struct sh_handshake *out);

#endif
