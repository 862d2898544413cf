/*
 * applications.h - registers the applications that a node runs: the built-in examples, the event
 * browser, and modules (shared libraries).
 *
 * Both programs reach cmd/examples/ only through this file. The flight loader's two entry points
 * (td_loads_* and tr_load_ssim) are passed on without wrappers, because wrappers would link the
 * HTTP server into `troupe`, and the command line into the daemon.
 */
#ifndef CMD_APPLICATIONS_H
#define CMD_APPLICATIONS_H

#include "actors/catalog/registry.h"
#include "cmd/examples/flight_loader/loads.h"

/* Adds the built-in applications to the registry. If `examples` is false, account, calculator,
 * household, flight and notes are left out, so that users can take these names. */
rt_err cmd_applications_add(struct ac_registry *registry, bool examples, struct rt_errinfo *info);
/* Loads a module, as ac_registry_load does. If one of its names is taken (RT_E_EXISTS) while the
 * examples are enabled, the error text also suggests --examples no. */
rt_err cmd_applications_load(
	struct ac_registry *registry, const char *file, bool examples, struct rt_errinfo *info);
/* Packs the bank example's command Deposit, of one cent, into `out`. Returns its size. */
size_t cmd_applications_pack_deposit(char *ref, uint8_t *out);

#endif
