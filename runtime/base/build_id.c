/* build_id.c - reads the build ids of the loaded ELF objects with dl_iterate_phdr. */
#include "runtime/base/build_id.h"

#include <errno.h>
#include <link.h>
#include <stdio.h>
#include <string.h>

#include "runtime/base/array.h"
#include "runtime/base/hash.h"

static struct loaded {
	uintptr_t begin, end;
	uint64_t build;
	char name[65];
} *loaded;
static uint32_t loaded_count, loaded_cap;

/* Returns a hash of the GNU build id in these ELF notes, or 0 if they have none. */
static uint64_t build_of_notes(const uint8_t *notes, size_t size, size_t align)
{
	ElfW(Nhdr) note;
	for (size_t at = 0; at + sizeof(note) <= size;) {
		memcpy(&note, notes + at, sizeof(note));
		size_t value = (at + sizeof(note) + note.n_namesz + align - 1) / align * align;
		if (note.n_type == NT_GNU_BUILD_ID && value + note.n_descsz <= size) {
			return rt_hash(notes + value, note.n_descsz);
		}
		at = (value + note.n_descsz + align - 1) / align * align;
	}
	return 0;
}

static uint64_t build_of_file(const char *path)
{
	uint8_t block[16384];
	uint64_t build = 0;
	FILE *file = fopen(path, "re");
	if (file == NULL) {
		return 0;
	}
	for (size_t size; !feof(file) && !ferror(file) &&
			  (size = fread(block, 1, sizeof(block), file)) > 0;) {
		build = rt_hash_mix(build) + rt_hash(block, size);
	}
	(void)fclose(file);
	return build;
}

static int build_id_add_object(struct dl_phdr_info *object, size_t size, void *arg)
{
	struct loaded one = {.begin = UINTPTR_MAX};
	bool program = object->dlpi_name[0] == '\0';
	(void)size;
	(void)arg;
	for (size_t i = 0; i < object->dlpi_phnum; i++) {
		const ElfW(Phdr) *part = &object->dlpi_phdr[i];
		uintptr_t at = object->dlpi_addr + part->p_vaddr;
		if (part->p_type == PT_LOAD) { /* PT_LOAD segments are sorted by address. */
			one.begin = at < one.begin ? at : one.begin;
			one.end = at + part->p_memsz;
		} else if (part->p_type == PT_NOTE && one.build == 0) {
			one.build = build_of_notes(
				(const uint8_t *)at, part->p_memsz, part->p_align == 8 ? 8 : 4);
		}
	}
	if (one.build == 0) {
		one.build = build_of_file(program ? "/proc/self/exe" : object->dlpi_name);
	}
	snprintf(one.name, sizeof(one.name), "%s",
		program ? program_invocation_short_name : basename(object->dlpi_name));
	if (one.build != 0) {
		RT_ARRAY_GROW(loaded, loaded_cap, loaded_count + 1);
		loaded[loaded_count++] = one;
	}
	return 0;
}

void rt_build_ids_load(void)
{
	(void)dl_iterate_phdr(build_id_add_object, NULL);
}

uint64_t rt_build_id_at(const void *address)
{
	for (uint32_t i = 0; i < loaded_count; i++) {
		if (loaded[i].begin <= (uintptr_t)address && (uintptr_t)address < loaded[i].end) {
			return loaded[i].build;
		}
	}
	return 0;
}

const char *rt_build_id_file_name(uint64_t build)
{
	for (uint32_t i = 0; i < loaded_count; i++) {
		if (loaded[i].build == build) {
			return loaded[i].name;
		}
	}
	return NULL;
}
