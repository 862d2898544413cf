/* given.h - the installed kit in a unit test: its failures are cmocka's. */
#ifndef TESTS_SUPPORT_GIVEN_H
#define TESTS_SUPPORT_GIVEN_H

#include <troupe/given.h>

#include "tests/support/test.h"

#endif
