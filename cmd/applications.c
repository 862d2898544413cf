/* applications.c - the list of the built-in applications, and the loading of modules. */
#include "cmd/applications.h"

#include <stdio.h>
#include <string.h>

#include "actors/catalog/example_names.h"
#include "actors/catalog/personal.h"
#include "cmd/event_browser/application.h"
#include "cmd/examples/account/account.pb-c.h"
#include "cmd/examples/account/application.h"
#include "cmd/examples/calculator/application.h"
#include "cmd/examples/flight/application.h"
#include "cmd/examples/household/application.h"
#include "cmd/examples/notes/application.h"

static const struct troupe_application *const examples_all[] = {
	&account_application,
	&calculator_application,
	&household_application,
	&flight_application,
	&notes_application,
	NULL,
};

rt_err cmd_applications_add(struct ac_registry *registry, bool examples, struct rt_errinfo *info)
{
	for (size_t i = 0; examples && examples_all[i] != NULL; i++) {
		RT_TRY(ac_registry_add_example(registry, examples_all[i], info));
	}
	RT_TRY(examples ? ac_registry_add_personal(registry, account_personal, info) : RT_OK);
	return ac_registry_add_application(registry, &browser_application, info);
}

rt_err cmd_applications_load(
	struct ac_registry *registry, const char *file, bool examples, struct rt_errinfo *info)
{
	rt_err err = ac_registry_load(registry, file, info);
	if (err == RT_E_EXISTS && examples) {
		size_t size = strlen(info->text);
		snprintf(info->text + size, sizeof(info->text) - size,
			" (--examples no disables the built-in examples)");
	}
	return err;
}

size_t cmd_applications_pack_deposit(char *ref, uint8_t *out)
{
	Account__Deposit deposit = ACCOUNT__DEPOSIT__INIT;
	deposit.amount = 1;
	deposit.ref = ref;
	return account__deposit__pack(&deposit, out);
}
