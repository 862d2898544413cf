# proto: the wire protocol, validation of protobuf bytes, JSON by descriptor, the client library.
proto_PREFIX := pr|troupe
proto_SRCS := $(call sources_in,proto)
proto_PROTOS := proto/consumers.proto proto/inlets.proto proto/runs.proto proto/sweeps.proto proto/timers.proto proto/troupe.proto proto/work.proto
