#include "sharding/cluster/version.h"

#include <stdio.h>

#include "persistence/store.h"
#include "runtime/base/version.h"

void sh_version_add_json(struct pr_text *text)
{
	pr_text_printf(text, "\"version\":\"%s\",\"commit\":\"%s\",\"storeFormat\":%u,",
		rt_version(), rt_version_commit(), PS_STORE_FORMAT);
}

void sh_version_print(const char *program)
{
	printf("%s %s (commit %s, store format %u)\n", program, rt_version(), rt_version_commit(),
		PS_STORE_FORMAT);
}
