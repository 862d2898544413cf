/*
 * postgres.h - starts a private PostgreSQL server for a test. The server uses a temporary
 * directory, listens only on a Unix socket, runs without fsync and stops when the test ends.
 */
#ifndef TESTS_SUPPORT_POSTGRES_H
#define TESTS_SUPPORT_POSTGRES_H

#include <stddef.h>
#include <stdint.h>

/* False: no server is installed. Stops the program when one is and does not start. */
bool postgres_start(void);
void postgres_stop(void);
/* A new database of that number. */
void postgres_fresh(char *out_url, size_t size, uint32_t number);
/* SQL by the side of the view, as the owner of the server; the number is the database's. */
void postgres_sql(uint32_t number, const char *sql);
/* The server is killed, with all its connections, and started again. */
void postgres_kill(void);
void postgres_restart(void);

#endif
