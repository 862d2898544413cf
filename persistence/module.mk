# persistence: the event store. Records, the RocksDB store, group commit, the index, reads.
persistence_PREFIX := ps|troupe
persistence_SRCS := \
	persistence/catchup.c \
	persistence/chunk.c \
	persistence/db.c \
	persistence/derived.c \
	persistence/files.c \
	persistence/footer.c \
	persistence/highwater.c \
	persistence/indexer.c \
	persistence/load.c \
	persistence/log.c \
	persistence/open.c \
	persistence/reader.c \
	persistence/record.c \
	persistence/scratch.c \
	persistence/store.c \
	persistence/table.c \
	persistence/torn.c \
	persistence/verify.c \
	persistence/view/declare.c \
	persistence/view/fold.c \
	persistence/view/meta.c \
	persistence/view/parked.c \
	persistence/view/postgres.c \
	persistence/view/postgres_catalog.c \
	persistence/view/postgres_sql.c \
	persistence/view/postgres_write.c \
	persistence/view/query.c \
	persistence/view/schema.c \
	persistence/view/share.c \
	persistence/view/sqlite.c \
	persistence/view/sqlite_files.c \
	persistence/view/sqlite_sql.c \
	persistence/view/tx.c \
	persistence/view/view.c \
	persistence/writer.c
