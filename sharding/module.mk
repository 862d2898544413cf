# sharding: the Raft core and its replica, shard regions, feeds, the node that holds them together.
sharding_PREFIX := sh|troupe__cluster|troupe__log|troupe__find
sharding_SRCS := $(call sources_in,sharding)
sharding_PROTOS := sharding/cluster/cluster.proto sharding/region/log.proto sharding/find/find.proto
