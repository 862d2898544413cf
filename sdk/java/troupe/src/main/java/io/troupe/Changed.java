package io.troupe;

import java.util.List;

/** Tells a reader which events and fields of an entity were erased or redacted, and for which people. */
public record Changed(List<Long> seqs, List<String> fields, List<String> subjects) {}
