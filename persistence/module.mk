# persistence: the event store. Records, the journal, the RocksDB store, group commit, the index, reads.
persistence_PREFIX := ps|troupe
persistence_SRCS := $(call sources_in,persistence)
persistence_PROTOS := persistence/sweep/sweep.proto
