/*
 * compress.h - compresses and decompresses one frame with Zstandard.
 *
 * Only frames with old records are compressed, because commands wait for the others.
 *
 * Threads: any thread.
 * Limits:  a frame expands to at most SH_COMPRESS_RATIO_MAX times its size on the wire, so that one
 *          read from a socket allocates a bounded amount of memory.
 */
#ifndef SHARDING_TRANSPORT_COMPRESS_H
#define SHARDING_TRANSPORT_COMPRESS_H

#include "runtime/base/bytes.h"

#define SH_COMPRESS_RATIO_MAX 256u

/* Returns the compressed frame, which the caller frees with rt_bytes_free. Returns no data if the
 * frame is better sent as it is, or if memory is short. */
struct rt_bytes sh_compress(struct rt_bytes frame);
/* Returns the size of the original frame, or 0 if `compressed` is malformed or exceeds a limit. */
size_t sh_decompressed_size(struct rt_bytes compressed);
/* Returns false unless `compressed` expands to exactly `size` bytes. */
bool sh_decompress(struct rt_bytes compressed, uint8_t *out, size_t size);

#endif
