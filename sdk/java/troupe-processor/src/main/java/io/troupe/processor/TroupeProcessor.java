package io.troupe.processor;

import io.troupe.Aggregate;
import io.troupe.Follows;
import io.troupe.internal.Contract;
import java.lang.annotation.Annotation;
import java.util.HashSet;
import java.util.Set;
import javax.annotation.processing.AbstractProcessor;
import javax.annotation.processing.RoundEnvironment;
import javax.annotation.processing.SupportedAnnotationTypes;
import javax.lang.model.SourceVersion;
import javax.lang.model.element.TypeElement;
import javax.lang.model.util.ElementFilter;

/** Checks aggregates and consumers, and writes each aggregate's {@code Commands} class. */
@SupportedAnnotationTypes("io.troupe.*")
public final class TroupeProcessor extends AbstractProcessor {
    @Override
    public SourceVersion getSupportedSourceVersion() {
        return SourceVersion.latestSupported();
    }

    @Override
    public boolean process(Set<? extends TypeElement> annotations, RoundEnvironment round) {
        Source source = new Source(processingEnv);
        for (TypeElement type : ElementFilter.typesIn(round.getElementsAnnotatedWith(Aggregate.class))) {
            if (type.getAnnotation(Contract.class) != null) {
                continue;
            }
            if (!isKotlin(type)) {
                new AggregateCheck(source, type).run();
            }
            new CommandsWriter(source, type).write();
        }
        Set<Class<? extends Annotation>> markers = new HashSet<>(ConsumerCheck.KINDS);
        markers.add(Follows.class);
        for (TypeElement type : ElementFilter.typesIn(round.getElementsAnnotatedWithAny(markers))) {
            if (!isKotlin(type)) {
                new ConsumerCheck(source, type).run();
            }
        }
        return false;
    }

    /** The stubs of kapt have no bodies and no permitted subclasses, so the worker's own checks have to do. */
    private static boolean isKotlin(TypeElement type) {
        return type.getAnnotationMirrors().stream()
                .anyMatch(one -> one.getAnnotationType().toString().equals("kotlin.Metadata"));
    }
}
