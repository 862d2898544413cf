/* registry_load.c - loads modules: shared objects that provide aggregates, projections and
 * applications. */
#include <ctype.h>
#include <dlfcn.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "actors/catalog/declared_core.h"
#include "actors/catalog/never_alone.h"
#include "actors/catalog/personal.h"
#include "actors/module/module_code.h"
#include "actors/system/progress.h"

#define NAME_MAX_BYTES 64u

/* A module's own symbols take precedence over those of the program and its libraries, so that a
 * module's crc32 is not replaced by zlib's. Sanitizers refuse this, since theirs must be first. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define OWN_NAMES_FIRST 0
#elif defined(__has_feature)
#if __has_feature(address_sanitizer) || __has_feature(thread_sanitizer)
#define OWN_NAMES_FIRST 0
#endif
#endif
#ifndef OWN_NAMES_FIRST
#define OWN_NAMES_FIRST RTLD_DEEPBIND
#endif

static rt_err check_file(const char *file, struct rt_errinfo *info)
{
	const char *base = strrchr(file, '/');
	base = base == NULL ? file : base + 1;
	size_t size = strlen(base);
	bool good = size >= 1 && size <= NAME_MAX_BYTES;
	for (size_t i = 0; i < size; i++) {
		good = good && (isalnum((unsigned char)base[i]) || strchr("._-", base[i]) != NULL);
	}
	if (!good) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "the file name must match [A-Za-z0-9._-]{1,64}");
	}
	struct stat st;
	if (stat(file, &st) != 0) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "%m");
	}
	if (!S_ISREG(st.st_mode) || (st.st_mode & S_IWOTH) != 0) {
		return rt_errinfo_set(
			info, RT_E_INVAL, "must be a regular file that others cannot write");
	}
	return RT_OK;
}

static rt_err check_abi(
	const char *interface, uint32_t built_for, uint32_t supported, struct rt_errinfo *info)
{
	return built_for == supported ? RT_OK
				      : rt_errinfo_set(info, RT_E_VERSION,
						"built for %s interface %u, but this node has "
						"version %u; rebuild the module",
						interface, built_for, supported);
}

static rt_err add_projections(struct ac_registry *registry, const struct troupe_projections *module,
	struct rt_errinfo *info)
{
	RT_TRY(check_abi("projection", module->abi, TROUPE_PROJECTION_ABI, info));
	for (uint32_t i = 0; module->projections != NULL && module->projections[i] != NULL; i++) {
		RT_TRY(ac_registry_add_projection(registry, module->projections[i], info));
	}
	return RT_OK;
}

/* Opens the module. Strips the path from dlopen's error text, because the caller adds it. */
static rt_err open_module(const char *file, void **out_handle, struct rt_errinfo *info)
{
	char path[PATH_MAX];
	if (realpath(file, path) == NULL) {
		return rt_errinfo_set(info, RT_E_NOTFOUND, "%m");
	}
	*out_handle = dlopen(path, RTLD_NOW | RTLD_LOCAL | OWN_NAMES_FIRST);
	if (*out_handle != NULL) {
		return RT_OK;
	}
	const char *said = dlerror();
	size_t size = strlen(path);
	if (strncmp(said, path, size) == 0 && strncmp(said + size, ": ", 2) == 0) {
		said += size + 2;
	}
	return rt_errinfo_set(info, RT_E_INVAL, "%s", said);
}

static rt_err module_load(struct ac_registry *registry, const char *file, struct rt_errinfo *info)
{
	void *handle = NULL;
	RT_TRY(check_file(file, info));
	RT_TRY(open_module(file, &handle, info));
	if (registry->module_count == AC_TYPES_MAX) {
		dlclose(handle);
		return rt_errinfo_set(
			info, RT_E_FULL, "a node cannot load more than %u modules", AC_TYPES_MAX);
	}
	registry->modules[registry->module_count++] = handle;
	const struct troupe_module *module = dlsym(handle, "troupe_module");
	const struct troupe_projections *projections = dlsym(handle, "troupe_projections");
	const struct troupe_application *application = dlsym(handle, "troupe_application");
	if (module == NULL && projections == NULL && application == NULL) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"exports no symbol troupe_module, troupe_projections or "
			"troupe_application");
	}
	if (module != NULL) {
		RT_TRY(check_abi("aggregate", module->abi, TROUPE_ABI, info));
		RT_TRY(ac_registry_add_all(registry, module->name, module->aggregates, info));
	}
	if (projections != NULL) {
		RT_TRY(add_projections(registry, projections, info));
	}
	if (application != NULL) {
		RT_TRY(check_abi("application", application->abi, TROUPE_APPLICATION_ABI, info));
		RT_TRY(ac_registry_add_application(registry, application, info));
	}
	const struct troupe_never_alone *never_alone = dlsym(handle, "troupe_never_alone");
	RT_TRY(never_alone != NULL ? ac_registry_add_never_alone(registry, never_alone, info)
				   : RT_OK);
	const struct troupe_personal *personal = dlsym(handle, "troupe_personal");
	return personal != NULL ? ac_registry_add_personal(registry, personal, info) : RT_OK;
}

rt_err ac_registry_load(struct ac_registry *registry, const char *file, struct rt_errinfo *info)
{
	const uint32_t first = ac_registry_count(registry);
	uint64_t code = 0;
	rt_err err = module_load(registry, file, info);
	err = err == RT_OK ? ac_module_digest(file, &code, info) : err;
	for (uint32_t i = first; i < ac_registry_count(registry); i++) {
		struct ac_type *type = &registry->types[i];
		type->code = type->aggregate != &ac_progress_aggregate ? code : 0;
	}
	return err == RT_OK ? err : rt_errinfo_wrap(info, err, "module %s", file);
}

const char *ac_registry_module_of(const void *object)
{
	static const char here = 0;
	Dl_info own, other;
	return dladdr(&here, &own) != 0 && dladdr(object, &other) != 0 &&
			       own.dli_fbase != other.dli_fbase
		       ? other.dli_fname
		       : NULL;
}
