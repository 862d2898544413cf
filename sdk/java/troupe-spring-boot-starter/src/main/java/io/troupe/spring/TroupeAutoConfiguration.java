package io.troupe.spring;

import io.troupe.Client;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.health.autoconfigure.contributor.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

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

    /** Reports the worker's health, if the application has Actuator. */
    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(ConditionalOnEnabledHealthIndicator.class)
    static class Actuator {
        @Bean
        @ConditionalOnEnabledHealthIndicator("troupe")
        @ConditionalOnMissingBean(name = "troupeHealthIndicator")
        HealthIndicator troupeHealthIndicator(WorkerLifecycle lifecycle) {
            return () -> lifecycle.whyNotServing()
                    .map(why -> (lifecycle.isClientOnly() ? Health.up() : Health.down()).withDetail("worker", why))
                    .orElse(Health.up().withDetail("worker", "serving"))
                    .build();
        }
    }
}
