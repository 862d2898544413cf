package io.troupe.spring;

import io.troupe.Projection;
import jakarta.persistence.EntityManagerFactory;
import java.util.regex.Pattern;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.id.enhanced.SequenceStyleGenerator;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.BeanFactory;

/** Finds the entities whose ids Hibernate caches from a sequence that a rebuild restarts. It needs Hibernate. */
final class CachedIds {
    private static final Logger LOG = LoggerFactory.getLogger(CachedIds.class);

    private CachedIds() {}

    static void warn(BeanFactory beans, Projection projection) {
        String setup = String.join(" ", projection.setup());
        beans.getBeanProvider(EntityManagerFactory.class).ifUnique(factory -> {
            try {
                factory.unwrap(SessionFactoryImplementor.class).getMappingMetamodel().forEachEntityDescriptor(one -> {
                    if (one.getGenerator() instanceof SequenceStyleGenerator ids
                            && ids.getOptimizer().getIncrementSize() > 1) {
                        String sequence = ids.getDatabaseStructure().getPhysicalName().getObjectName().getText();
                        if (Pattern.compile("(?i)\\b" + Pattern.quote(sequence) + "\\b").matcher(setup).find()) {
                            LOG.warn("the ids of {} will collide after a rebuild of projection {}, which restarts the"
                                    + " sequence {} while Hibernate caches its values; set allocationSize = 1 and"
                                    + " INCREMENT BY 1, or use GenerationType.IDENTITY",
                                    one.getEntityName(), projection.value(), sequence);
                        }
                    }
                });
            } catch (RuntimeException | LinkageError e) {
                LOG.debug("cannot check the ids with this JPA provider or version", e);
            }
        });
    }
}
