/*
 * old_glibc.c - what Debian 12's libstdc++, libgcc_s and libexpat need beyond glibc 2.34.
 *
 * The programs of `make dist` export these, and bundle.py makes the libraries ask for them
 * without a version. They are used with every glibc, so all systems run the code that was tested.
 */
#include <dlfcn.h>
#include <errno.h>
#include <link.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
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
