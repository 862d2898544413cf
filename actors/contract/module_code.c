/* module_code.c - hashes the loaded sections of a module's ELF file. */
#include "actors/contract/module_code.h"

#include <fcntl.h>
#include <link.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "actors/contract/declared_core.h"
#include "runtime/base/hash.h"

static bool image_has(struct rt_bytes image, uint64_t offset, uint64_t size)
{
	return offset <= image.size && size <= image.size - offset;
}

/* A file without a sound table of sections counts whole. */
static uint64_t image_digest(struct rt_bytes image)
{
	ElfW(Ehdr) header = {0};
	ElfW(Shdr) section;
	uint64_t digest = 0;
	memcpy(&header, image.data, image.size >= sizeof(header) ? sizeof(header) : 0);
	if (header.e_shnum == 0 || header.e_shentsize != sizeof(section) ||
		!image_has(image, header.e_shoff, header.e_shnum * sizeof(section))) {
		return rt_hash(image.data, image.size);
	}
	for (size_t i = 0; i < header.e_shnum; i++) {
		memcpy(&section, image.data + header.e_shoff + i * sizeof(section),
			sizeof(section));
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

rt_err ac_module_digest(const char *file, uint64_t *out, struct rt_errinfo *info)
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
	RT_TRY(err);
	*out = image_digest(rt_bytes_of(data, (size_t)status.st_size));
	*out += *out == 0 ? 1 : 0;
	munmap(data, (size_t)status.st_size);
	return RT_OK;
}

uint64_t ac_type_code(const struct ac_type *type)
{
	return type->code;
}

uint32_t ac_type_snapshot_version(const struct ac_type *type)
{
	return type->aggregate->snapshot_version + (uint32_t)type->code;
}
