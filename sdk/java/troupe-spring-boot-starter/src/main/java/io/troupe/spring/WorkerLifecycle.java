package io.troupe.spring;

import io.troupe.Aggregate;
import io.troupe.Follows;
import io.troupe.JdbcProjection;
import io.troupe.Mapper;
import io.troupe.On;
import io.troupe.Projection;
import io.troupe.Unique;
import io.troupe.Worker;
import io.troupe.internal.Arguments;
import io.troupe.internal.Contract;
import io.troupe.internal.Reflection;
import io.troupe.internal.model.ConsumerModel;
import java.lang.annotation.Annotation;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.boot.autoconfigure.AutoConfigurationPackages;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.context.annotation.ClassPathScanningCandidateComponentProvider;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.type.filter.AnnotationTypeFilter;
import org.springframework.scheduling.annotation.Async;
import org.springframework.util.ClassUtils;

/** Finds the application's parts, and serves them from before its web server starts until after that has stopped. */
final class WorkerLifecycle implements SmartLifecycle {
    private static final Logger LOG = LoggerFactory.getLogger(WorkerLifecycle.class);

    private final ConfigurableApplicationContext context;
    private final TroupeProperties properties;
    private final Projections projections;
    private volatile Worker worker;
    private volatile boolean isClientOnly;

    WorkerLifecycle(ConfigurableApplicationContext context, TroupeProperties properties, Projections projections) {
        this.context = context;
        this.properties = properties;
        this.projections = projections;
    }

    private Stream<Class<?>> scan(Class<? extends Annotation> annotation) {
        var scanner = new ClassPathScanningCandidateComponentProvider(false, context.getEnvironment());
        scanner.setResourceLoader(context);
        scanner.addIncludeFilter(new AnnotationTypeFilter(annotation));
        return AutoConfigurationPackages.get(context).stream()
                .flatMap(name -> scanner.findCandidateComponents(name).stream())
                .map(BeanDefinition::getBeanClassName)
                .distinct()
                .sorted()
                .map(name -> ClassUtils.resolveClassName(name, context.getClassLoader()));
    }

    private static void refuseAsync(Class<?> type) {
        for (Method method : Reflection.methods(type, On.class)) {
            Arguments.check(
                    Stream.of(type, ClassUtils.getMostSpecificMethod(method, type))
                            .noneMatch(element -> AnnotatedElementUtils.hasAnnotation(element, Async.class)),
                    "%s would lose events, because an event counts as handled when the method returns;"
                            + " remove @Async from the method and its class",
                    Reflection.label(method));
        }
    }

    private List<Object> parts() {
        List<Object> parts = new ArrayList<>(scan(Aggregate.class)
                .filter(type -> !type.isAnnotationPresent(Contract.class))
                .toList());
        for (Object bean : context.getBeansWithAnnotation(Follows.class).values()) {
            refuseAsync(ClassUtils.getUserClass(bean));
            boolean isProjection = ConsumerModel.classOf(bean).isAnnotationPresent(Projection.class);
            parts.add(isProjection ? projections.bind(bean) : bean);
            if (isProjection && ClassUtils.isPresent("org.hibernate.SessionFactory", getClass().getClassLoader())) {
                CachedIds.warn(context, ConsumerModel.options(bean, Projection.class));
            }
        }
        projections.checkPool(parts.stream().filter(JdbcProjection.class::isInstance).count());
        Stream.of(Unique.class, Mapper.class, JdbcProjection.class)
                .forEach(type -> parts.addAll(context.getBeansOfType(type).values()));
        scan(Follows.class)
                .filter(type -> context.getBeanNamesForType(type).length == 0)
                .forEach(type -> LOG.warn("{} is not a bean; unless a JdbcProjection holds it, add @Component", type));
        return parts;
    }

    @Override
    public void start() {
        List<Object> parts = properties.worker().enabled() ? parts() : List.of();
        isClientOnly = parts.isEmpty();
        if (isClientOnly) {
            LOG.info("no worker runs in this application");
            return;
        }
        worker = properties.workerBuilder(parts).start().awaitReady(properties.worker().startTimeout());
        var hasFailed = worker.onExit().handle((stopped, error) -> error != null);
        // This thread is no daemon, so it also keeps an application without a web server alive.
        Thread keeper = new Thread(() -> {
            if (hasFailed.join()) {
                context.close();
                exitAfterMain();
            }
        }, "troupe-keeper");
        keeper.setDaemon(false);
        keeper.start();
    }

    /** Exits with 1 once main has returned. A test runner or an application server stays in main, and lives on. */
    private static void exitAfterMain() {
        try {
            for (Thread thread : Thread.getAllStackTraces().keySet()) {
                if (thread.getName().equals("main")) {
                    thread.join();
                }
            }
            System.exit(1);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    @Override
    public void stop() {
        worker.close();
        worker = null;
    }

    Optional<String> whyNotServing() {
        Worker running = worker;
        return running == null ? Optional.of("no worker runs in this application") : running.whyNotReady();
    }

    /** Tells whether the application has started without a worker, because it has no parts or has turned it off. */
    boolean isClientOnly() {
        return isClientOnly;
    }

    @Override
    public boolean isRunning() {
        return worker != null;
    }

    @Override
    public int getPhase() {
        return 0;
    }
}
