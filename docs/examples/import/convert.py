import csv
import gzip
import json
import sys

import cbor2

DECODERS = {"31": json.loads, "32": json.loads, "33": cbor2.loads}     # by the id of the serializer
EVENTS = {
    "Bank$Opened": lambda old: ("AccountOpened", {}),
    "Bank$Deposited": lambda old: ("MoneyDeposited", old),
}

csv.field_size_limit(sys.maxsize)
for persistence_id, seq, time_ms, serializer, manifest, payload, tags in csv.reader(sys.stdin):
    entity_type, entity_id = persistence_id.split("|", 1)
    packed = bytes.fromhex(payload)
    if packed.startswith(b"\x1f\x8b"):                                 # Pekko compresses large payloads
        packed = gzip.decompress(packed)
    event, data = EVENTS[manifest](DECODERS[serializer](packed))
    print(json.dumps({"type": entity_type, "id": entity_id, "seq": seq, "event": event, "data": data,
                      "timeMs": time_ms, "tags": json.loads(tags or "[]")}))
