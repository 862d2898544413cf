package io.troupe.spring;

import io.troupe.JdbcProjection;
import io.troupe.Position;
import io.troupe.internal.Arguments;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import javax.sql.DataSource;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.boot.jdbc.metadata.DataSourcePoolMetadataProvider;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.ClassUtils;

/** The application's projections, whose tables are in its primary DataSource. */
public final class Projections {
    /** Is in spring-boot-jdbc, which an application with a DataSource of its own may lack. */
    private static final String POOL_METADATA = "org.springframework.boot.jdbc.metadata.DataSourcePoolMetadataProvider";

    private final BeanFactory beans;
    private final Map<Object, JdbcProjection> byBean = new ConcurrentHashMap<>();

    Projections(BeanFactory beans) {
        this.beans = beans;
    }

    /** Waits until a projection's tables include a command's events, or fails with TIMEOUT. */
    public void await(Class<?> projection, Position position, Duration timeout) {
        byBean.computeIfAbsent(beans.getBean(projection), this::bind).await(position, timeout);
    }

    /** Throws if so many projections would exhaust the pool. A pool of unknown size passes. */
    void checkPool(long count) {
        if (count == 0 || !ClassUtils.isPresent(POOL_METADATA, getClass().getClassLoader())) {
            return;
        }
        for (var provider : beans.getBeanProvider(DataSourcePoolMetadataProvider.class)) {
            var pool = provider.getDataSourcePoolMetadata(beans.getBean(DataSource.class));
            Integer size = pool == null ? null : pool.getMax();
            Arguments.check(
                    size == null || size <= 0 || size >= count + 2,
                    "the pool of %d connections is too small: the projections keep %d, and a rebuild and the"
                            + " application need one each; raise spring.datasource.hikari.maximum-pool-size, or your"
                            + " pool's limit, to at least %d",
                    size, count, count + 2);
        }
    }

    JdbcProjection bind(Object bean) {
        DataSource pool = beans.getBean(DataSource.class);
        Arguments.check(
                pool instanceof Lending,
                "a projection's writes cannot join its transaction, because a BeanPostProcessor has replaced the"
                        + " DataSource or has needed it too early");
        // Spring's transaction ends with each event, so JPA flushes then, and a failure names the right event.
        TransactionTemplate template = new TransactionTemplate(beans.getBean(PlatformTransactionManager.class));
        return new JdbcProjection(
                bean,
                pool,
                (db, method) -> ConnectionLender.lend(
                        ((Lending) pool).troupeBeanName(),
                        db.connection(),
                        () -> template.executeWithoutResult(status -> method.run())));
    }

    /** Marks a DataSource that can lend a projection's connection. It is public only for the proxy's sake. */
    public interface Lending {
        /** Returns the name of the bean. */
        String troupeBeanName();
    }

    /** Asks a worker to rebuild a projection. {@link #await} then waits for the swap. */
    public void rebuild(Class<?> projection) {
        byBean.computeIfAbsent(beans.getBean(projection), this::bind).rebuild();
    }
}
