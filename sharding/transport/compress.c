/* compress.c - compresses and decompresses one frame. */
#include "sharding/transport/compress.h"

#include <stdlib.h>
#include <zstd.h>

#include "sharding/transport/transport.h"

/* Compression runs on a shard thread, so it must be fast. Negative levels skip entropy coding, and
 * process data without repetitions at gigabytes a second. */
#define LEVEL       (-1)
#define SAVED_SHARE 8u /* compression must save at least 1/SAVED_SHARE of a frame */

struct rt_bytes sh_compress(struct rt_bytes frame)
{
	const size_t capacity = frame.size - frame.size / SAVED_SHARE;
	uint8_t *out = malloc(capacity);
	const size_t size =
		out == NULL ? 0 : ZSTD_compress(out, capacity, frame.data, frame.size, LEVEL);
	if (ZSTD_isError(size) || size * SH_COMPRESS_RATIO_MAX < frame.size) {
		free(out);
		return (struct rt_bytes){0};
	}
	return rt_bytes_of(out, size);
}

size_t sh_decompressed_size(struct rt_bytes compressed)
{
	/* Zstandard reports an unknown size or an error as a huge size, which fails the test
	 * below. */
	const unsigned long long size = ZSTD_getFrameContentSize(compressed.data, compressed.size);
	return size <= SH_FRAME_MAX && size <= compressed.size * SH_COMPRESS_RATIO_MAX
		       ? (size_t)size
		       : 0;
}

bool sh_decompress(struct rt_bytes compressed, uint8_t *out, size_t size)
{
	return ZSTD_decompress(out, size, compressed.data, compressed.size) == size;
}
