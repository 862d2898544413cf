// An independent Kafka client for the tests of outlets, on Apache's Java library.
//
// Reads one JSON request per line from standard input, and prints one JSON response for each. One process serves
// all requests, because a JVM takes a second to start. The only argument is the broker's address.
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import io.cloudevents.CloudEvent;
import io.cloudevents.kafka.CloudEventDeserializer;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.Writer;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.IsolationLevel;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Utils;

public class Client {
    static final ObjectMapper JSON = new ObjectMapper();
    static String broker;
    static Admin admin;
    static KafkaProducer<String, String> producer;

    public static void main(String[] arguments) throws Exception {
        broker = arguments[0];
        admin = Admin.create(Map.of("bootstrap.servers", broker, "reconnect.backoff.max.ms", 200));
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            Map<String, Object> response = new HashMap<>();
            try {
                response.put("result", serve(JSON.readTree(line)));
            } catch (Exception failure) {
                response.put("error", failure.toString());
            }
            System.out.println(JSON.writeValueAsString(response));
        }
        System.exit(0);
    }

    static Object serve(JsonNode request) throws Exception {
        String topic = request.path("topic").asText(), id = request.path("id").asText();
        Map<String, String> config = new HashMap<>();
        request.path("config").properties().forEach(entry -> config.put(entry.getKey(), entry.getValue().asText()));
        switch (request.get("verb").asText()) {
            case "create":
                Map<Integer, List<Integer>> replicas = new HashMap<>();
                for (int partition = 0; partition < request.get("partitions").asInt(); partition++) {
                    replicas.put(partition, List.of(JSON.treeToValue(request.get("brokers"), Integer[].class)));
                }
                return admin.createTopics(List.of(new NewTopic(topic, replicas).configs(config))).all().get();
            case "configure":
                var changes = config.entrySet().stream().map(entry -> new AlterConfigOp(
                        new ConfigEntry(entry.getKey(), entry.getValue()), AlterConfigOp.OpType.SET)).toList();
                return admin.incrementalAlterConfigs(
                        Map.of(new ConfigResource(ConfigResource.Type.TOPIC, topic), changes)).all().get();
            case "delete":
                return admin.deleteTopics(List.of(topic)).all().get();
            case "topics":
                return admin.listTopics().names().get();
            case "delete_group":
                return admin.deleteConsumerGroups(List.of(id)).all().get();
            case "offset":
                var stored = admin.listConsumerGroupOffsets(id).partitionsToOffsetAndMetadata().get()
                        .get(new TopicPartition(topic, 0));
                return stored == null ? null : stored.metadata();
            case "set_offset":
                return admin.alterConsumerGroupOffsets(id, Map.of(new TopicPartition(topic, 0),
                        new OffsetAndMetadata(0, request.get("metadata").asText()))).all().get();
            case "fence":
                return admin.fenceProducers(List.of(id)).all().get();
            case "begin":
                if (producer == null) {
                    producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", broker,
                            "transactional.id", "java", "transaction.timeout.ms", 600_000),
                            new StringSerializer(), new StringSerializer());
                    producer.initTransactions();
                }
                producer.beginTransaction();
                return producer.send(new ProducerRecord<>(topic, id, id)).get().offset();
            case "commit":
                producer.commitTransaction();
                return null;
            case "abort":
                producer.abortTransaction();
                return null;
            case "leaders":
                return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().stream()
                        .filter(partition -> partition.leader() != null).count();
            case "transactions":
                Map<String, String> states = new HashMap<>();
                admin.listTransactions().all().get().forEach(t -> states.put(t.transactionalId(), t.state().name()));
                return states;
            case "open_records":
                return end(topic, IsolationLevel.READ_UNCOMMITTED) - end(topic, IsolationLevel.READ_COMMITTED);
            case "allow":
                return allow(request);
            case "read":
                return read(request);
            case "measure":
                return measure(topic);
            case "latencies":
                return latencies(topic, request.get("count").asInt());
            default:
                throw new IllegalArgumentException("unknown request " + request);
        }
    }

    // Returns the sum of the end offsets of the topic's partitions.
    static long end(String topic, IsolationLevel level) throws Exception {
        Map<TopicPartition, OffsetSpec> wanted = new HashMap<>();
        admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().forEach(
                partition -> wanted.put(new TopicPartition(topic, partition.partition()), OffsetSpec.latest()));
        return admin.listOffsets(wanted, new ListOffsetsOptions(level)).all().get().values().stream()
                .mapToLong(found -> found.offset()).sum();
    }

    static Object allow(JsonNode request) throws Exception {
        var resource = new ResourcePattern(ResourceType.fromString(request.get("resource").asText()),
                request.get("prefix").asText(), PatternType.PREFIXED);
        var entry = new AccessControlEntry("User:" + request.get("user").asText(), "*",
                AclOperation.fromString(request.get("operation").asText()), AclPermissionType.ALLOW);
        return admin.createAcls(List.of(new AclBinding(resource, entry))).all().get();
    }

    static KafkaConsumer<byte[], byte[]> open(String topic, boolean committed) {
        var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", broker,
                "isolation.level", committed ? "read_committed" : "read_uncommitted", "max.poll.records", 10000,
                "allow.auto.create.topics", false, "fetch.max.wait.ms", 100),
                new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(consumer.partitionsFor(topic).stream()
                .map(partition -> new TopicPartition(topic, partition.partition())).toList());
        return consumer;
    }

    interface Visitor {
        void visit(ConsumerRecord<byte[], byte[]> record, int partitions) throws Exception;
    }

    // Visits the topic's records up to the end that this kind of reader may see now.
    static void scan(String topic, boolean committed, Visitor visitor) throws Exception {
        try (var consumer = open(topic, committed)) {
            consumer.seekToBeginning(consumer.assignment());
            var ends = consumer.endOffsets(consumer.assignment());
            while (ends.entrySet().stream().anyMatch(end -> consumer.position(end.getKey()) < end.getValue())) {
                for (var record : consumer.poll(Duration.ofMillis(20))) {
                    visitor.visit(record, ends.size());
                }
            }
        }
    }

    // Writes the topic's records into a file as JSON lines.
    static Object read(JsonNode request) throws Exception {
        try (Writer file = Files.newBufferedWriter(Path.of(request.get("file").asText()))) {
            scan(request.get("topic").asText(), request.get("committed").asBoolean(), (record, partitions) -> {
                var fields = describe(record, partitions);
                if (request.path("cloudevents").asBoolean()) {
                    fields.put("cloudevent", describe(new CloudEventDeserializer().deserialize(
                            record.topic(), record.headers(), record.value())));
                }
                file.write(JSON.writeValueAsString(fields) + "\n");
            });
        }
        return null;
    }

    // Returns the number of committed records, and the bytes of their keys, values and headers.
    static long[] measure(String topic) throws Exception {
        long[] sums = new long[2];
        scan(topic, true, (record, partitions) -> {
            sums[0]++;
            sums[1] += record.serializedKeySize() + record.serializedValueSize();
            record.headers().forEach(header -> sums[1] += header.key().length() + header.value().length);
        });
        return sums;
    }

    static Map<String, Object> describe(ConsumerRecord<byte[], byte[]> record, int partitions) {
        Map<String, Object> fields = new HashMap<>(), headers = new HashMap<>();
        for (Header header : record.headers()) {
            headers.put(header.key(), text(header.value()));
        }
        fields.put("key", text(record.key()));
        fields.put("value", text(record.value()));
        fields.put("headers", headers);
        fields.put("timestamp", record.timestamp());
        fields.put("partition", record.partition());
        fields.put("javaPartition", Utils.toPositive(Utils.murmur2(record.key())) % partitions);
        return fields;
    }

    static Map<String, Object> describe(CloudEvent event) {
        Map<String, Object> fields = new HashMap<>();
        event.getAttributeNames().forEach(name -> fields.put(name, event.getAttribute(name).toString()));
        event.getExtensionNames().forEach(name -> fields.put(name, event.getExtension(name).toString()));
        fields.put("timeMs", event.getTime().toInstant().toEpochMilli());
        fields.put("data", event.getData() == null ? null : text(event.getData().toBytes()));
        return fields;
    }

    // Follows the topic from its end, and prints a line once it does. Returns the milliseconds from the header "time"
    // to the arrival for each of the next `count` records. The header is rounded down, which adds 0.5 ms on average.
    static float[] latencies(String topic, int count) {
        float[] found = new float[count];
        try (var consumer = open(topic, true)) {
            consumer.endOffsets(consumer.assignment()).forEach(consumer::seek);
            System.out.println("{\"result\":\"following\"}");
            for (int seen = 0; seen < count; ) {
                var records = consumer.poll(Duration.ofSeconds(60));
                if (records.isEmpty() && records.nextOffsets().isEmpty()) {
                    throw new IllegalStateException("no record for a minute, after " + seen + " of " + count);
                }
                Instant now = Instant.now();
                double nowMs = now.getEpochSecond() * 1e3 + now.getNano() / 1e6;
                for (var record : records) {
                    if (seen < count) {
                        long timeMs = Long.parseLong(text(record.headers().lastHeader("time").value()));
                        found[seen++] = (float) (nowMs - timeMs);
                    }
                }
            }
        }
        return found;
    }

    static String text(byte[] bytes) {
        return bytes == null ? null : new String(bytes, StandardCharsets.UTF_8);
    }
}
