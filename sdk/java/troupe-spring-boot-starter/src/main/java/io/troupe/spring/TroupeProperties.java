package io.troupe.spring;

import io.troupe.Client;
import io.troupe.Worker;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/** The properties troupe.*. One that is not set has the default of its builder, and a misspelled one is an error. */
@ConfigurationProperties(prefix = "troupe", ignoreUnknownFields = false)
record TroupeProperties(List<String> url, String token, String ca, @DefaultValue Serving worker) {
    record Serving(
            @DefaultValue("true") boolean enabled,
            @DefaultValue("60s") Duration startTimeout,
            Duration turnTimeout,
            Duration grace,
            Integer memoryMb) {}

    Client.Builder clientBuilder() {
        Client.Builder builder = Client.builder();
        nodes().ifPresent(builder::nodes);
        given(token).ifPresent(builder::token);
        given(ca).ifPresent(builder::ca);
        return builder;
    }

    Worker.Builder workerBuilder(List<Object> parts) {
        Worker.Builder builder = Worker.builder(parts.toArray());
        nodes().ifPresent(builder::nodes);
        given(token).ifPresent(builder::token);
        given(ca).ifPresent(builder::ca);
        Optional.ofNullable(worker.turnTimeout).ifPresent(builder::turnTimeout);
        Optional.ofNullable(worker.grace).ifPresent(builder::grace);
        Optional.ofNullable(worker.memoryMb).ifPresent(builder::memoryMb);
        return builder;
    }

    private Optional<String> nodes() {
        return given(url == null ? null : String.join(",", url));
    }

    private static Optional<String> given(String value) {
        return Optional.ofNullable(value).filter(text -> !text.isEmpty());
    }

    /** Leaves out the token. */
    @Override
    public String toString() {
        return "troupe at " + url;
    }
}
