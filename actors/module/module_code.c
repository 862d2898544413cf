/* module_code.c - hashes a module's loaded ELF sections, or the layout of its machine code. */
#include "actors/module/module_code.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <link.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "actors/catalog/declared_core.h"
#include "runtime/base/hash.h"

static bool image_has(struct rt_bytes image, uint64_t offset, uint64_t size)
{
	return offset <= image.size && size <= image.size - offset;
}

/* Returns false if the file has no such section, or no valid section table. */
static bool image_section(struct rt_bytes image, size_t index, ElfW(Shdr) * out)
{
	ElfW(Ehdr) header = {0};
	memcpy(&header, image.data, image.size >= sizeof(header) ? sizeof(header) : 0);
	if (index >= header.e_shnum || header.e_shentsize != sizeof(*out) ||
		!image_has(image, header.e_shoff, header.e_shnum * sizeof(*out))) {
		return false;
	}
	memcpy(out, image.data + header.e_shoff + index * sizeof(*out), sizeof(*out));
	return true;
}

/* Hashes the loaded sections, or the whole file if its section table is invalid. */
static uint64_t image_digest(struct rt_bytes image)
{
	ElfW(Shdr) section;
	uint64_t digest = 0;
	if (!image_section(image, 0, &section)) {
		return rt_hash(image.data, image.size);
	}
	for (size_t i = 0; image_section(image, i, &section); i++) {
		if ((section.sh_flags & SHF_ALLOC) == 0 || section.sh_type == SHT_NOTE ||
			section.sh_type == SHT_NOBITS) {
			continue;
		}
		if (!image_has(image, section.sh_offset, section.sh_size)) {
			return rt_hash(image.data, image.size);
		}
		digest = rt_hash_mix(digest) +
			 rt_hash(image.data + section.sh_offset, section.sh_size);
	}
	return digest;
}

static rt_err image_map(const char *file, struct rt_bytes *out, struct rt_errinfo *info)
{
	struct stat status = {0};
	int fd = open(file, O_RDONLY | O_CLOEXEC);
	void *data = fd >= 0 && fstat(fd, &status) == 0
			     ? mmap(NULL, (size_t)status.st_size, PROT_READ, MAP_PRIVATE, fd, 0)
			     : MAP_FAILED;
	rt_err err = data != MAP_FAILED
			     ? RT_OK
			     : rt_errinfo_set(info, RT_E_IO, "the file cannot be read: %m");
	if (fd >= 0) {
		close(fd);
	}
	*out = rt_bytes_of(data, (size_t)status.st_size);
	return err;
}

static void image_unmap(struct rt_bytes image)
{
	munmap((void *)(uintptr_t)image.data, image.size);
}

rt_err ac_module_digest(const char *file, uint64_t *out, struct rt_errinfo *info)
{
	struct rt_bytes image;
	RT_TRY(image_map(file, &image, info));
	*out = image_digest(image);
	*out += *out == 0 ? 1 : 0;
	image_unmap(image);
	return RT_OK;
}

/* Returns a fingerprint of where a function lies in its ELF file: a hash of the size of the
 * executable section that holds the function, and of the function's offset in that section. Returns
 * 0 if there is no such section. */
static uint64_t function_layout(uintptr_t function)
{
	struct rt_errinfo info = {0};
	struct rt_bytes image;
	ElfW(Shdr) section;
	Dl_info found;
	uint64_t layout = 0;
	if (dladdr((const void *)function, &found) == 0 ||
		image_map(found.dli_fname, &image, &info) != RT_OK) {
		return 0;
	}
	for (size_t i = 0; image_section(image, i, &section); i++) {
		const uint64_t place = function - (uintptr_t)found.dli_fbase - section.sh_addr;
		if ((section.sh_flags & SHF_EXECINSTR) != 0 && place < section.sh_size) {
			layout = rt_hash_mix(rt_hash_mix(section.sh_size) + place);
		}
	}
	image_unmap(image);
	return layout;
}

uint64_t ac_module_likeness(const struct troupe_process *process)
{
	uint64_t likeness = function_layout((uintptr_t)process->react);
	if (likeness == 0) {
		return 0;
	}
	likeness = rt_hash_mix(likeness + function_layout((uintptr_t)process->outcome));
	if (process->tag != NULL) {
		likeness = rt_hash_mix(likeness + rt_hash(process->tag, strlen(process->tag)));
	}
	for (const char *const *type = process->types; *type != NULL; type++) {
		likeness += rt_hash(*type, strlen(*type));
	}
	return likeness;
}

uint64_t ac_type_code(const struct ac_type *type)
{
	return type->code;
}

uint32_t ac_type_snapshot_version(const struct ac_type *type)
{
	return type->aggregate->snapshot_version + (uint32_t)type->code;
}
