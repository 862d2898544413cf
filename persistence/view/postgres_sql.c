/* postgres_sql.c - a connection to a PostgreSQL server, with a cache of prepared statements. */
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "persistence/view/postgres.h"
#include "runtime/base/array.h"
#include "runtime/base/container.h"
#include "runtime/base/hash.h"

#define STATEMENTS     64u
#define PARAMETERS_MAX 64u
#define COLUMNS_MAX    256
/* Once the caller wants no more rows of a result, at most this many are read and discarded. If more
 * follow, the connection is closed instead. */
#define ROWS_DRAINED   1000

/* Type OIDs from pg_type, which are the same in every server. */
#define OID_BOOL    16u
#define OID_BYTEA   17u
#define OID_INT8    20u
#define OID_INT2    21u
#define OID_INT4    23u
#define OID_TEXT    25u
#define OID_FLOAT4  700u
#define OID_FLOAT8  701u
#define OID_NUMERIC 1700u

const struct ps_postgres_type ps_postgres_types[5] = {
	[TROUPE_INTEGER] = {OID_INT8, 1016u},
	[TROUPE_REAL] = {OID_FLOAT8, 1022u},
	[TROUPE_TEXT] = {OID_TEXT, 1009u},
	[TROUPE_BLOB] = {OID_BYTEA, 1001u},
};

struct statement {
	uint64_t hash; /* hash of the text and the parameter types; 0 if the entry is free */
	char *text;
	int count;
	Oid types[PARAMETERS_MAX];
};

struct postgres {
	struct ps_sql sql;
	PGconn *conn;
	uint32_t next; /* selects the cached statement to evict next */
	struct statement statements[STATEMENTS];
	uint8_t *scratch; /* holds the decoded blobs of the current row */
	size_t scratch_size;
};

static struct postgres *postgres_sql_from(struct ps_sql *sql)
{
	return RT_CONTAINER(sql, struct postgres, sql);
}

/* ---- errors ---- */
static const struct {
	const char *state; /* an SQLSTATE, or a prefix such as its class */
	rt_err err;
} states[] = {{"57014", RT_E_TIMEOUT}, {"55P03", RT_E_AGAIN}, {"40", RT_E_AGAIN},
	{"53100", RT_E_NOSPACE}, {"53200", RT_E_NOMEM}, {"53", RT_E_UNAVAILABLE}, {"57P", RT_E_IO},
	{"58", RT_E_IO}, {"08P01", RT_E_INVAL}, {"08", RT_E_IO}, {"25P03", RT_E_IO},
	{"XX001", RT_E_CORRUPT}, {"XX002", RT_E_CORRUPT}};

static rt_err postgres_sql_code_of(const char *state)
{
	for (size_t i = 0; i < sizeof(states) / sizeof(states[0]); i++) {
		if (strncmp(state, states[i].state, strlen(states[i].state)) == 0) {
			return states[i].err;
		}
	}
	return RT_E_INVAL;
}

/* Puts the first line of a libpq message, which is its summary, into `info`. */
static rt_err postgres_sql_tell(struct rt_errinfo *info, rt_err err, const char *message)
{
	size_t length = strcspn(message, "\n");
	while (length > 0 && isspace((unsigned char)message[length - 1])) {
		length--;
	}
	return rt_errinfo_set(info, err, "PostgreSQL: %.*s", (int)length, message);
}

static rt_err postgres_sql_lost(struct postgres *postgres, struct rt_errinfo *info)
{
	postgres->sql.lost = true;
	return postgres_sql_tell(info, RT_E_IO, PQerrorMessage(postgres->conn));
}

/* Returns true for invalid data, a violated constraint, or a key that is too long for an index. All
 * other errors concern the server: it is read-only, a permission was revoked, or it is full. */
static bool postgres_sql_is_of_rows(const char *state)
{
	return strncmp(state, "22", 2) == 0 || strncmp(state, "23", 2) == 0 ||
	       strncmp(state, "54", 2) == 0;
}

static rt_err postgres_sql_failed(
	struct postgres *postgres, const PGresult *result, struct rt_errinfo *info)
{
	const char *state = PQresultErrorField(result, PG_DIAG_SQLSTATE);
	const char *message = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
	if (PQstatus(postgres->conn) == CONNECTION_BAD || state == NULL || message == NULL) {
		return postgres_sql_lost(postgres, info);
	}
	rt_err err = postgres_sql_code_of(state);
	postgres->sql.blameless = !postgres_sql_is_of_rows(state);
	if (err == RT_E_IO) {
		postgres->sql.lost = true;
	}
	return postgres_sql_tell(info, err, message);
}

/* Frees the result, and returns its error unless it has the status `expected`. */
static rt_err postgres_sql_expect(struct postgres *postgres, PGresult *result,
	ExecStatusType expected, struct rt_errinfo *info)
{
	const rt_err err = PQresultStatus(result) == expected
				   ? RT_OK
				   : postgres_sql_failed(postgres, result, info);
	PQclear(result);
	return err;
}

static rt_err postgres_sql_script(struct ps_sql *sql, const char *text, struct rt_errinfo *info)
{
	struct postgres *postgres = postgres_sql_from(sql);
	PGresult *result = PQexec(postgres->conn, text);
	ExecStatusType status = PQresultStatus(result);
	bool fine = status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK ||
		    status == PGRES_EMPTY_QUERY;
	rt_err err = fine ? RT_OK : postgres_sql_failed(postgres, result, info);
	/* The server responds to the COMMIT of a failed transaction with ROLLBACK, not with an
	 * error. */
	if (fine && strcmp(text, "COMMIT") == 0 && strcmp(PQcmdStatus(result), "COMMIT") != 0) {
		err = rt_errinfo_set(info, RT_E_INVAL,
			"PostgreSQL: COMMIT rolled back, because a statement of the transaction "
			"had failed");
	}
	PQclear(result);
	return err;
}

static void postgres_sql_rollback(struct ps_sql *sql)
{
	struct postgres *postgres = postgres_sql_from(sql);
	if (!sql->lost && PQtransactionStatus(postgres->conn) != PQTRANS_IDLE) {
		(void)postgres_sql_script(sql, "ROLLBACK", NULL);
	}
}

static void postgres_sql_close(struct ps_sql *sql)
{
	struct postgres *postgres = postgres_sql_from(sql);
	for (uint32_t i = 0; i < STATEMENTS; i++) {
		free(postgres->statements[i].text);
	}
	PQfinish(postgres->conn);
	free(postgres->scratch);
	free(postgres);
}

/* ---- statements ---- */
static uint64_t postgres_sql_hash_of(
	const char *text, const struct ps_postgres_parameters *parameters)
{
	uint64_t hash = rt_hash(text, strlen(text));
	return rt_hash_mix(
		       hash ^ rt_hash(parameters->types, (size_t)parameters->count * sizeof(Oid))) |
	       1;
}

static bool postgres_sql_is(const struct statement *statement, uint64_t hash, const char *text,
	const struct ps_postgres_parameters *parameters)
{
	return statement->hash == hash && statement->count == parameters->count &&
	       memcmp(statement->types, parameters->types,
		       (size_t)parameters->count * sizeof(Oid)) == 0 &&
	       strcmp(statement->text, text) == 0;
}

/* Writes the name of the prepared statement for this text and these parameter types. If the cache
 * lacks the statement, prepares it in place of the oldest one. */
static rt_err postgres_sql_statement_of(struct postgres *postgres, const char *text,
	const struct ps_postgres_parameters *parameters, char name[16], struct rt_errinfo *info)
{
	const uint64_t hash = postgres_sql_hash_of(text, parameters);
	uint32_t index = 0;
	while (index < STATEMENTS &&
		!postgres_sql_is(&postgres->statements[index], hash, text, parameters)) {
		index++;
	}
	snprintf(name, 16, "s%u", index < STATEMENTS ? index : postgres->next % STATEMENTS);
	if (index < STATEMENTS) {
		return RT_OK;
	}
	struct statement *place = &postgres->statements[postgres->next % STATEMENTS];
	if (place->hash != 0) {
		RT_TRY(ps_sql_printf(&postgres->sql, info, "DEALLOCATE %s", name));
	}
	free(place->text);
	*place = (struct statement){0};
	RT_TRY(postgres_sql_expect(postgres,
		PQprepare(postgres->conn, name, text, parameters->count, parameters->types),
		PGRES_COMMAND_OK, info));
	postgres->next++;
	*place = (struct statement){
		.hash = hash, .text = RT_MUST(strdup(text)), .count = parameters->count};
	memcpy(place->types, parameters->types, (size_t)parameters->count * sizeof(Oid));
	return RT_OK;
}

/* ---- rows ---- */
/* Decodes hex such as "\x00ff" into the scratch buffer, at position *used. */
static struct troupe_value postgres_sql_blob(
	struct postgres *postgres, const char *text, size_t *used)
{
	uint8_t *at = postgres->scratch + *used;
	size_t size = 0;
	for (const char *c = text + 2; c[0] != '\0' && c[1] != '\0'; c += 2) {
		at[size++] = (uint8_t)(rt_hex_digit(c[0]) << 4 | rt_hex_digit(c[1]));
	}
	*used += size;
	return troupe_bytes(TROUPE_BLOB, at, size);
}

/* Parses a NUMERIC, which is also the type of a sum of BIGINTs. A whole number becomes an integer.
 * Returns false if that integer needs more than 64 bits. */
static bool postgres_sql_numeric(const char *text, struct troupe_value *out)
{
	if (strpbrk(text, ".eENI") != NULL) {
		*out = troupe_real(strtod(text, NULL));
		return true;
	}
	errno = 0;
	*out = troupe_integer(strtoll(text, NULL, 10));
	return errno != ERANGE;
}

/* Rejects integers of more than 64 bits, because a rounded value would look correct. */
static rt_err check_sums(const PGresult *result, struct rt_errinfo *info)
{
	struct troupe_value ignored;
	for (int i = 0; i < PQnfields(result); i++) {
		const char *text = PQgetvalue(result, 0, i);
		if (PQftype(result, i) == OID_NUMERIC && PQgetisnull(result, 0, i) == 0 &&
			!postgres_sql_numeric(text, &ignored)) {
			return rt_errinfo_set(info, RT_E_INVAL,
				"PostgreSQL: column %s: the integer %.60s has more than 64 bits",
				PQfname(result, i), text);
		}
	}
	return RT_OK;
}

static struct troupe_value postgres_sql_cell(
	struct postgres *postgres, const PGresult *result, int column, size_t *used)
{
	const char *text = PQgetvalue(result, 0, column);
	struct troupe_value number;
	if (PQgetisnull(result, 0, column)) {
		return (struct troupe_value){.type = TROUPE_NULL};
	}
	switch (PQftype(result, column)) {
	case OID_BOOL:
		return troupe_integer(text[0] == 't');
	case OID_INT2:
	case OID_INT4:
	case OID_INT8:
		return troupe_integer(strtoll(text, NULL, 10));
	case OID_FLOAT4:
	case OID_FLOAT8:
		return troupe_real(strtod(text, NULL));
	case OID_NUMERIC:
		(void)postgres_sql_numeric(text, &number); /* check_sums has checked the range */
		return number;
	case OID_BYTEA:
		return postgres_sql_blob(postgres, text, used);
	default:
		return troupe_bytes(TROUPE_TEXT, text, (size_t)PQgetlength(result, 0, column));
	}
}

static void reserve_scratch(struct postgres *postgres, const PGresult *result)
{
	size_t size = 1;
	for (int i = 0; i < PQnfields(result); i++) {
		if (PQftype(result, i) == OID_BYTEA) {
			size += (size_t)PQgetlength(result, 0, i) / 2;
		}
	}
	RT_ARRAY_GROW(postgres->scratch, postgres->scratch_size, size);
}

static bool postgres_sql_give_row(
	struct postgres *postgres, const PGresult *result, const struct ps_sql_query *query)
{
	struct troupe_value values[COLUMNS_MAX];
	const char *names[COLUMNS_MAX];
	size_t used = 0;
	int count = PQnfields(result) < COLUMNS_MAX ? PQnfields(result) : COLUMNS_MAX;
	reserve_scratch(postgres, result);
	for (int i = 0; i < count; i++) {
		names[i] = PQfname(result, i);
		values[i] = postgres_sql_cell(postgres, result, i, &used);
	}
	struct ps_view_row row = {.count = (size_t)count, .names = names, .values = values};
	return query->each(query->arg, &row);
}

/* Reads all results of the statement. If many unwanted rows remain, the connection is closed. A
 * cancel request is not used, because it could hit the next statement instead. */
rt_err ps_postgres_take(struct ps_sql *sql, struct ps_sql_query *query, struct rt_errinfo *info)
{
	struct postgres *postgres = postgres_sql_from(sql);
	rt_err err = RT_OK;
	uint32_t unwanted = 0;
	bool more = query->each != NULL;
	for (PGresult *result; (result = PQgetResult(postgres->conn)) != NULL; PQclear(result)) {
		ExecStatusType status = PQresultStatus(result);
		if (status == PGRES_SINGLE_TUPLE) {
			if (more && check_sums(result, err == RT_OK ? info : NULL) != RT_OK) {
				err = RT_E_INVAL;
				more = false;
			} else if (more) {
				more = postgres_sql_give_row(postgres, result, query);
			} else if (++unwanted > ROWS_DRAINED) {
				postgres->sql.lost = true;
				PQclear(result);
				return err;
			}
		} else if (status == PGRES_COMMAND_OK || status == PGRES_TUPLES_OK) {
			query->changed = strtoull(PQcmdTuples(result), NULL, 10);
		} else if (err == RT_OK) {
			err = postgres_sql_failed(postgres, result, info);
		}
	}
	return err;
}

rt_err ps_postgres_send(struct ps_sql *sql, const char *text,
	const struct ps_postgres_parameters *parameters, struct rt_errinfo *info)
{
	struct postgres *postgres = postgres_sql_from(sql);
	static const int binary[PARAMETERS_MAX] = {[0 ... PARAMETERS_MAX - 1] = 1};
	char name[16];
	RT_TRY(postgres_sql_statement_of(postgres, text, parameters, name, info));
	if (PQsendQueryPrepared(postgres->conn, name, parameters->count, parameters->values,
		    parameters->lengths, binary, 0) == 0) {
		return postgres_sql_lost(postgres, info);
	}
	(void)PQsetSingleRowMode(postgres->conn);
	return RT_OK;
}

/* ---- rows in bulk ---- */
rt_err ps_postgres_copy(struct ps_sql *sql, const char *text, struct rt_errinfo *info)
{
	struct postgres *postgres = postgres_sql_from(sql);
	return postgres_sql_expect(postgres, PQexec(postgres->conn, text), PGRES_COPY_IN, info);
}

rt_err ps_postgres_copy_data(
	struct ps_sql *sql, const void *data, size_t size, struct rt_errinfo *info)
{
	struct postgres *postgres = postgres_sql_from(sql);
	int sent = PQputCopyData(postgres->conn, data, (int)size);
	return sent == 1 ? RT_OK : postgres_sql_lost(postgres, info);
}

rt_err ps_postgres_copy_end(struct ps_sql *sql, const char *failure, struct rt_errinfo *info)
{
	struct postgres *postgres = postgres_sql_from(sql);
	struct ps_sql_query query = {0};
	int sent = PQputCopyEnd(postgres->conn, failure);
	return sent == 1 ? ps_postgres_take(sql, &query, info) : postgres_sql_lost(postgres, info);
}

/* ---- one statement ---- */
const char *ps_postgres_encode(const struct troupe_value *value, uint64_t *word, int *out_length)
{
	switch (value->type) {
	case TROUPE_INTEGER:
		*word = (uint64_t)value->integer;
		break;
	case TROUPE_REAL:
		memcpy(word, &value->real, sizeof(*word));
		break;
	case TROUPE_TEXT:
	case TROUPE_BLOB:
		*out_length = (int)value->bytes.size;
		return value->bytes.data != NULL ? value->bytes.data : "";
	case TROUPE_NULL:
		*out_length = 0;
		return NULL;
	}
	*word = __builtin_bswap64(*word);
	*out_length = (int)sizeof(*word);
	return (const char *)word;
}

static rt_err postgres_sql_run(
	struct ps_sql *sql, struct ps_sql_query *query, struct rt_errinfo *info)
{
	uint64_t words[PARAMETERS_MAX];
	Oid types[PARAMETERS_MAX] = {0};
	const char *values[PARAMETERS_MAX];
	int lengths[PARAMETERS_MAX];
	if (query->count > PARAMETERS_MAX) {
		return rt_errinfo_set(info, RT_E_INVAL, "the statement has more than %u parameters",
			PARAMETERS_MAX);
	}
	for (size_t i = 0; i < query->count; i++) {
		types[i] = ps_postgres_types[query->parameters[i].type].one;
		values[i] = ps_postgres_encode(&query->parameters[i], &words[i], &lengths[i]);
	}
	struct ps_postgres_parameters parameters = {(int)query->count, types, values, lengths};
	RT_TRY(ps_postgres_send(sql, query->text, &parameters, info));
	return ps_postgres_take(sql, query, info);
}

static const struct ps_sql_ops ops = {
	.begin = "BEGIN",
	.lock = "LOCK TABLE troupe_instances IN EXCLUSIVE MODE",
	.now_ms = "CAST(floor(extract(epoch FROM clock_timestamp()) * 1000) AS bigint)",
	.run = postgres_sql_run,
	.script = postgres_sql_script,
	.write = ps_postgres_write,
	.rollback = postgres_sql_rollback,
	.close = postgres_sql_close,
};

/* ---- connecting ---- */
static void postgres_sql_silent(void *arg, const char *message)
{
	(void)arg;
	(void)message;
}

/* The URL overrides the defaults that precede it. The keepalives detect a vanished server. */
static PGconn *postgres_sql_connect_to(const char *url, const char *purpose)
{
	const char *const keys[] = {"connect_timeout", "keepalives_idle", "keepalives_interval",
		"keepalives_count", "tcp_user_timeout", "application_name", "dbname",
		"client_encoding", NULL};
	const char *const values[] = {"10", "10", "5", "3", "20000", purpose, url, "UTF8", NULL};
	return PQconnectdbParams(keys, values, 1);
}

static rt_err check_server(struct postgres *postgres, struct rt_errinfo *info)
{
	const char *encoding = PQparameterStatus(postgres->conn, "server_encoding");
	if (encoding == NULL || strcmp(encoding, "UTF8") != 0) {
		return rt_errinfo_set(info, RT_E_INVAL,
			"PostgreSQL: database %s uses %s, but its encoding must be UTF8",
			PQdb(postgres->conn), encoding == NULL ? "an unknown encoding" : encoding);
	}
	/* The idle timeout limits how long a process that hangs in a transaction keeps its
	 * locks. */
	return postgres_sql_script(&postgres->sql,
		"SET client_min_messages = warning; SET bytea_output = hex; "
		"SET extra_float_digits = 1; SET idle_in_transaction_session_timeout = 60000; "
		"SET default_transaction_isolation = 'read committed'",
		info);
}

/* Detects a password with an unescaped @ or /. libpq ends the password there, and takes the rest
 * for a host, a port or a database. */
static bool is_split_wrongly(const char *url, const PQconninfoOption *option)
{
	const char *authority = strstr(url, "://") + 3;
	const char *path = authority + strcspn(authority, "/?");
	const char *at = memchr(authority, '@', (size_t)(path - authority));
	bool twice = at != NULL && memchr(at + 1, '@', (size_t)(path - at - 1)) != NULL;
	bool late = memchr(path, '@', strcspn(path, "?")) != NULL;
	for (; !twice && !late && option->keyword != NULL; option++) {
		if (strcmp(option->keyword, "port") == 0 && option->val != NULL &&
			option->val[strspn(option->val, "0123456789,")] != '\0') {
			return true;
		}
	}
	return twice || late;
}

/* libpq's error for a malformed URL quotes the URL, including its password. So that error is passed
 * on only if it is about an unknown parameter, and the URL does not contain "password". */
static rt_err check_url(const char *url, struct rt_errinfo *info)
{
	char *message = NULL;
	PQconninfoOption *options = PQconninfoParse(url, &message);
	bool good = options != NULL && !is_split_wrongly(url, options);
	bool named = message != NULL && strstr(url, "password") == NULL &&
		     strncmp(message, "invalid URI query parameter", 27) == 0;
	rt_err err = named ? postgres_sql_tell(info, RT_E_INVAL, message) : RT_OK;
	PQconninfoFree(options);
	PQfreemem(message);
	return named  ? err
	       : good ? RT_OK
		      : rt_errinfo_set(info, RT_E_INVAL,
				"PostgreSQL: the URL is malformed; in the user name and password, "
				"write %%, /, @, : and ? as %%25, %%2F, %%40, %%3A and %%3F");
}

rt_err ps_postgres_connect(
	const char *url, const char *purpose, struct ps_sql **out, struct rt_errinfo *info)
{
	RT_TRY(check_url(url, info));
	struct postgres *postgres = RT_MUST(calloc(1, sizeof(*postgres)));
	postgres->sql.ops = &ops;
	postgres->conn = RT_MUST(postgres_sql_connect_to(url, purpose));
	rt_err err;
	if (PQstatus(postgres->conn) == CONNECTION_OK) {
		PQsetNoticeProcessor(postgres->conn, postgres_sql_silent, NULL);
		err = check_server(postgres, info);
	} else {
		err = postgres_sql_tell(info, RT_E_UNAVAILABLE, PQerrorMessage(postgres->conn));
	}
	if (err != RT_OK) {
		postgres_sql_close(&postgres->sql);
		return err;
	}
	*out = &postgres->sql;
	return RT_OK;
}
