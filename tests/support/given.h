/* given.h - includes the installed test kit for a unit test; cmocka reports the kit's failures. */
#ifndef TESTS_SUPPORT_GIVEN_H
#define TESTS_SUPPORT_GIVEN_H

#include <troupe/given.h>

#include "tests/support/test.h"

#endif
