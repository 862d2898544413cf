/*
 * bytes.h - a slice of bytes (pointer and size), and little-endian integers.
 *
 * Memory: a struct rt_bytes borrows its data, unless a comment says that it owns the data. A
 *         function that returns one documents how long the data stays valid.
 */
#ifndef RUNTIME_BASE_BYTES_H
#define RUNTIME_BASE_BYTES_H

#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/base/assert.h"

struct rt_bytes {
	const uint8_t *data;
	size_t size;
};

static inline struct rt_bytes rt_bytes_of(const void *data, size_t size)
{
	return (struct rt_bytes){(const uint8_t *)data, size};
}

static inline struct rt_bytes rt_bytes_str(const char *text)
{
	return rt_bytes_of(text, strlen(text));
}

/* Returns the data as characters, which are not NUL-terminated. Never returns NULL. */
static inline const char *rt_bytes_chars(struct rt_bytes bytes)
{
	return bytes.size > 0 ? (const char *)bytes.data : "";
}

/* Expands to the two arguments of printf's "%.*s". Evaluates `bytes` twice. */
#define RT_BYTES_ARG(bytes) (int)(bytes).size, rt_bytes_chars(bytes)

static inline bool rt_bytes_equal(struct rt_bytes a, struct rt_bytes b)
{
	return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

/* Compares lexicographically, like memcmp; a prefix sorts before the longer slice. */
static inline int rt_bytes_compare(struct rt_bytes a, struct rt_bytes b)
{
	size_t shorter = a.size < b.size ? a.size : b.size;
	int order = shorter == 0 ? 0 : memcmp(a.data, b.data, shorter);
	return order != 0 ? order : (a.size > b.size) - (a.size < b.size);
}

/* Returns true if the bytes are exactly the characters of `text`. */
static inline bool rt_bytes_is(struct rt_bytes bytes, const char *text)
{
	return rt_bytes_equal(bytes, rt_bytes_str(text));
}

static inline bool rt_bytes_has_prefix(struct rt_bytes bytes, const char *prefix)
{
	size_t size = strlen(prefix);
	return bytes.size >= size && rt_bytes_is(rt_bytes_of(bytes.data, size), prefix);
}

static inline bool rt_bytes_has_suffix(struct rt_bytes bytes, const char *suffix)
{
	size_t size = strlen(suffix);
	return bytes.size >= size && memcmp(bytes.data + bytes.size - size, suffix, size) == 0;
}

/* Copies the bytes to `at`, and returns the address after them. Unlike memcpy, it accepts an empty
 * slice whose data is NULL. */
static inline uint8_t *rt_bytes_put(void *at, struct rt_bytes bytes)
{
	if (bytes.size > 0) {
		memcpy(at, bytes.data, bytes.size);
	}
	return (uint8_t *)at + bytes.size;
}

/* Copies the bytes to *at, advances *at past them, and returns the copy. */
static inline struct rt_bytes rt_bytes_append(uint8_t **at, struct rt_bytes bytes)
{
	struct rt_bytes copy = rt_bytes_of(*at, bytes.size);
	*at = rt_bytes_put(*at, bytes);
	return copy;
}

/* Returns a malloc'd copy, followed by a NUL that its size does not include. Aborts the process if
 * memory runs out. */
static inline struct rt_bytes rt_bytes_dup(struct rt_bytes bytes)
{
	uint8_t *copy = RT_MUST(malloc(bytes.size + 1));
	*rt_bytes_put(copy, bytes) = '\0';
	return rt_bytes_of(copy, bytes.size);
}

/* Writes two lower-case hexadecimal digits for each byte, and no NUL. Returns the address after
 * them. */
static inline char *rt_put_hex(void *at, struct rt_bytes bytes)
{
	char *out = at;
	for (size_t i = 0; i < bytes.size; i++) {
		*out++ = "0123456789abcdef"[bytes.data[i] >> 4];
		*out++ = "0123456789abcdef"[bytes.data[i] & 15];
	}
	return out;
}

/* Writes the number in decimal, at most 20 digits and no NUL. Returns the address after them.
 * Unlike snprintf, it may be used in a signal handler and in pure application code. */
static inline char *rt_put_decimal(char *at, uint64_t number)
{
	char digits[20];
	size_t count = 0;
	do {
		digits[count++] = (char)('0' + number % 10);
		number /= 10;
	} while (number > 0);
	while (count > 0) {
		*at++ = digits[--count];
	}
	return at;
}

/* Returns the value of a lower-case hexadecimal digit, or -1 for any other character. */
static inline int rt_hex_digit(int c)
{
	return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Frees the data of a slice that the caller owns and that came from malloc. */
static inline void rt_bytes_free(struct rt_bytes owned)
{
	free((void *)(uintptr_t)owned.data);
}

/* Writes the low `size` bytes of `value` in little-endian order. Returns the address after them. */
static inline uint8_t *rt_put_le(uint8_t *at, uint64_t value, unsigned size)
{
	for (unsigned i = 0; i < size; i++) {
		*at++ = (uint8_t)(value >> (8 * i));
	}
	return at;
}

/* Reads a little-endian integer of `size` bytes. */
static inline uint64_t rt_get_le(const uint8_t *at, unsigned size)
{
	uint64_t value = 0;
	for (unsigned i = 0; i < size; i++) {
		value |= (uint64_t)at[i] << (8 * i);
	}
	return value;
}

#endif
