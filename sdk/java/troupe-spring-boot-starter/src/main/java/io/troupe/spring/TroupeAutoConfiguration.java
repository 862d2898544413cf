package io.troupe.spring;

import io.troupe.Client;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;

/** Provides a {@link Client} and {@link Projections}, and runs a worker for the application's parts. */
@AutoConfiguration
@EnableConfigurationProperties(TroupeProperties.class)
public class TroupeAutoConfiguration {
    @Bean
    static ConnectionLender troupeConnectionLender() {
        return new ConnectionLender();
    }

    @Bean
    @ConditionalOnMissingBean
    Client troupeClient(TroupeProperties properties) {
        return properties.clientBuilder().build();
    }

    @Bean
    Projections troupeProjections(ConfigurableApplicationContext context) {
        return new Projections(context);
    }

    @Bean
    WorkerLifecycle troupeWorker(
            ConfigurableApplicationContext context, TroupeProperties properties, Projections projections) {
        return new WorkerLifecycle(context, properties, projections);
    }
}
