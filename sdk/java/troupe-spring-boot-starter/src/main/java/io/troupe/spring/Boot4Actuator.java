package io.troupe.spring;

import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.health.autoconfigure.contributor.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** The health indicator for Spring Boot 4, which has moved the classes of version 3 to other packages. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnClass(ConditionalOnEnabledHealthIndicator.class)
class Boot4Actuator {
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
