/*
 * old_glibc.c - what the bundled libraries need beyond glibc 2.34.
 *
 * The programs of `make dist` export these, and bundle.py makes the libraries ask for them
 * without a version. They are used with every glibc, so all systems run the code that was tested.
 */
#include <ctype.h>
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <link.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

void arc4random_buf(void *buf, size_t size)
{
	for (size_t done = 0; done < size;) {
		const ssize_t got = getrandom((uint8_t *)buf + done, size - done, 0);
		if (got < 0 && errno != EINTR) {
			abort();
		}
		done += got > 0 ? (size_t)got : 0;
	}
}

uint32_t arc4random(void)
{
	uint32_t value;
	arc4random_buf(&value, sizeof(value));
	return value;
}

size_t strlcpy(char *to, const char *from, size_t capacity);
size_t strlcpy(char *to, const char *from, size_t capacity)
{
	const size_t size = strlen(from);
	if (capacity > 0) {
		const size_t copied = size < capacity ? size : capacity - 1;
		memcpy(to, from, copied);
		to[copied] = '\0';
	}
	return size;
}

/* C23 adds the prefix 0b to strtol and its relatives. Returns false if the number has none. */
static bool binary_parse(const char *text, char **end, int base, bool is_signed, unsigned long *out)
{
	while (isspace((unsigned char)*text)) {
		text++;
	}
	const bool negative = *text == '-';
	text += negative || *text == '+';
	if ((base != 0 && base != 2) || text[0] != '0' || (text[1] | 0x20) != 'b' ||
		(text[2] | 1) != '1') {
		return false;
	}
	*out = strtoul(text + 2, end, 2);
	if (is_signed && *out > (unsigned long)LONG_MAX + negative) {
		*out = (unsigned long)LONG_MAX + negative;
		errno = ERANGE;
	}
	*out = negative ? 0 - *out : *out;
	return true;
}

#define C23(type, name, is_signed)                                                               \
	type __isoc23_##name(const char *text, char **end, int base);                            \
	type __isoc23_##name(const char *text, char **end, int base)                             \
	{                                                                                        \
		unsigned long value;                                                             \
		return binary_parse(text, end, base, is_signed, &value) ? (type)value            \
									: name(text, end, base); \
	}
C23(long, strtol, true)
C23(long long, strtoll, true)
C23(unsigned long, strtoul, false)
C23(unsigned long long, strtoull, false)

struct object_search {
	uintptr_t address;
	struct dl_find_object *result;
};

/* Fills in the result and returns 1 if the address lies in this loaded object. */
static int object_match(struct dl_phdr_info *object, size_t size, void *context)
{
	(void)size;
	const struct object_search *search = context;
	uintptr_t start = UINTPTR_MAX;
	uintptr_t end = 0;
	uintptr_t eh_frame = 0;
	bool found = false;
	for (size_t i = 0; i < object->dlpi_phnum; i++) {
		const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
		uintptr_t from = object->dlpi_addr + segment->p_vaddr;
		uintptr_t to = from + segment->p_memsz;
		if (segment->p_type == PT_GNU_EH_FRAME) {
			eh_frame = from;
		} else if (segment->p_type == PT_LOAD) {
			found = found || (from <= search->address && search->address < to);
			start = from < start ? from : start;
			end = to > end ? to : end;
		}
	}
	if (found) {
		*search->result = (struct dl_find_object){.dlfo_map_start = (void *)start,
			.dlfo_map_end = (void *)end,
			.dlfo_eh_frame = (void *)eh_frame};
	}
	return found;
}

/* Finds the unwind tables for an address, as libgcc_s itself does on an older glibc. dlfo_link_map
 * stays NULL, because the unwinder does not read it. */
int _dl_find_object(void *address, struct dl_find_object *result)
{
	struct object_search search = {(uintptr_t)address, result};
	return dl_iterate_phdr(object_match, &search) == 1 ? 0 : -1;
}
