/*
 * message.h - encodes and decodes the Raft messages that the members of a shard's group exchange.
 *
 * A frame between two nodes is a sequence of length-prefixed messages, for any shards. Each is a
 * protobuf troupe.PeerMessage (peer.proto). Like records, messages are coded by hand instead of by
 * protobuf-c: encoding copies once, and decoding returns views.
 *
 * Memory: a decoded message borrows the frame.
 * Limits: bytes from a peer are never trusted. Decoding checks lengths and field order; that the
 *         type is known and allows the flags, records and members present; that sender and receiver
 *         differ; the limits below; that no number except a node id exceeds 2^62, and no shard
 *         65,535; and the size of every record. The receiver must check the records' content, and
 *         whether the message fits its state.
 */
#ifndef SHARDING_REPLICA_MESSAGE_H
#define SHARDING_REPLICA_MESSAGE_H

#include "sharding/raft/raft.h"

/* Maximum bytes of records in one message; a single record may be larger. */
#define SH_MESSAGE_BYTES   (256u * 1024u)
#define SH_MESSAGE_RECORDS 1024u
/* The number of records in a *piece*: one read from the log for a peer that is far behind. It is
 * small, because commands that are written in the same batch as a piece wait for the whole
 * piece. */
#define SH_PIECE_RECORDS   256u

struct sh_message {
	struct sh_raft_message head;
	uint32_t shard;
	const struct rt_bytes *records; /* in APPEND and CHUNK: the head.count records */
	/* in the last CHUNK of a shard's transfer: the group's members as of that chunk's last
	 * record */
	struct sh_raft_set set;
};

size_t sh_message_size(const struct sh_message *message);
/* Encodes the message at `at`, in exactly sh_message_size bytes. Returns the address after the last
 * byte. */
uint8_t *sh_message_encode(uint8_t *at, const struct sh_message *message);
/* Decodes the first message of the frame, and advances *frame past it. `records` must have space
 * for SH_MESSAGE_RECORDS slices, which will point into the frame; out->records points to that
 * array. Returns RT_E_PROTO if the message is malformed; then discard the rest of the frame. */
rt_err sh_message_decode(struct rt_bytes *frame, struct sh_message *out, struct rt_bytes *records);

#endif
