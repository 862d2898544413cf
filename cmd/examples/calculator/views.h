/*
 * views.h - the projection that gives a calculator command's status (pending, accepted or rejected)
 * by command id.
 */
#ifndef CMD_EXAMPLES_CALCULATOR_VIEWS_H
#define CMD_EXAMPLES_CALCULATOR_VIEWS_H

#include <troupe/projection.h>

extern const struct troupe_projection calculator_projection;

#endif
