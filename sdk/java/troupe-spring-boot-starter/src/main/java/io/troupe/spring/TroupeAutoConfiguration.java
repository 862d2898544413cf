package io.troupe.spring;

import io.troupe.Client;
import org.springframework.boot.actuate.autoconfigure.health.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.actuate.health.Health;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;

/** Provides a {@link Client} and {@link Projections}, and runs a worker for the application's parts. */
@AutoConfiguration
@EnableConfigurationProperties(TroupeProperties.class)
@Import(Boot4Actuator.class)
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

    /** The health indicator for Spring Boot 3. */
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
