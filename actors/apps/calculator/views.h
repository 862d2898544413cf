/*
 * views.h - the projection that gives a calculator command's status (pending, accepted or rejected)
 * by command id.
 */
#ifndef ACTORS_APPS_CALCULATOR_VIEWS_H
#define ACTORS_APPS_CALCULATOR_VIEWS_H

#include <troupe/projection.h>

extern const struct troupe_projection calculator_projection;

#endif
