/* kafka_library.c - finds librdkafka's functions with dlopen. The library is never unloaded. */
#include "cmd/trouped/outlets/kafka_library.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stddef.h>
#include <string.h>

#define LIBRARY     "librdkafka.so.1"
/* Before librdkafka 2.0.0, a transaction call cannot be resumed after its timeout. */
#define VERSION_MIN 0x02000000
#define ADVICE      "install librdkafka 2.0 or later on this node (Debian and Ubuntu: librdkafka1)"

struct td_kafka_library td_kafka;

static rt_err kafka_library_bind(void *library, struct rt_errinfo *info)
{
#define FUNCTION(name) {"rd_kafka_" #name, offsetof(struct td_kafka_library, name)},
	static const struct {
		const char *name;
		size_t at;
	} functions[] = {TD_KAFKA_FUNCTIONS(FUNCTION)};
#undef FUNCTION
	for (size_t i = 0; i < sizeof(functions) / sizeof(functions[0]); i++) {
		void *address = dlsym(library, functions[i].name);
		if (address == NULL) {
			return rt_errinfo_set(info, RT_E_NOTFOUND, LIBRARY " lacks %s; " ADVICE,
				functions[i].name);
		}
		memcpy((char *)&td_kafka + functions[i].at, &address, sizeof(address));
	}
	return td_kafka.version() >= VERSION_MIN
		       ? RT_OK
		       : rt_errinfo_set(info, RT_E_NOTFOUND, LIBRARY " has the version %s; " ADVICE,
				 td_kafka.version_str());
}

rt_err td_kafka_load(struct rt_errinfo *info)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static bool loaded;
	rt_err err = RT_OK;
	pthread_mutex_lock(&lock);
	if (!loaded) {
		void *library = dlopen(LIBRARY, RTLD_NOW | RTLD_LOCAL);
		/* NOLINTNEXTLINE(concurrency-mt-unsafe): glibc keeps the text for each thread */
		const char *why = dlerror();
		err = library != NULL ? kafka_library_bind(library, info)
				      : rt_errinfo_set(info, RT_E_NOTFOUND, "%s; " ADVICE, why);
		loaded = err == RT_OK;
		if (!loaded && library != NULL) {
			(void)dlclose(library);
		}
	}
	pthread_mutex_unlock(&lock);
	return err;
}
