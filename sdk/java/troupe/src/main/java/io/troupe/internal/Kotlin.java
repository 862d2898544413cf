package io.troupe.internal;

import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Constructor;
import java.lang.reflect.Member;
import java.lang.reflect.Method;
import java.lang.reflect.Parameter;
import java.util.List;
import java.util.stream.Stream;
import kotlin.jvm.JvmClassMappingKt;
import kotlin.reflect.KFunction;
import kotlin.reflect.KParameter;
import kotlin.reflect.KType;
import kotlin.reflect.full.KCallables;
import kotlin.reflect.full.KClasses;
import kotlin.reflect.jvm.ReflectJvmMapping;

/** Reads what only Kotlin's metadata tells. A program without Kotlin classes never loads kotlin-reflect. */
public final class Kotlin {
    private static final ClassValue<Boolean> COMPILED = new ClassValue<>() {
        @Override
        protected Boolean computeValue(Class<?> type) {
            boolean isKotlin = Stream.of(type.getAnnotations())
                    .anyMatch(one -> one.annotationType().getName().equals("kotlin.Metadata"));
            Arguments.check(
                    !isKotlin || Kotlin.class.getResource("/kotlin/reflect/full/KClasses.class") != null,
                    "%s is a Kotlin class; add the dependency kotlin-reflect",
                    type.getName());
            return isKotlin;
        }
    };

    /** Says where a type and its arguments have a question mark. */
    public record Nulls(boolean isAllowed, List<Nulls> arguments) {
        private static final Nulls NONE = new Nulls(false, List.of());

        public Nulls argument(int index) {
            return index < arguments.size() ? arguments.get(index) : NONE;
        }
    }

    /** The primary constructor of a data class, with the names of its parameters. A data object has an instance. */
    public record Data(List<Parameter> parameters, List<String> names, Object instance) {}

    private Kotlin() {}

    public static boolean isData(Class<?> type) {
        return COMPILED.get(type) && Metadata.isData(type);
    }

    public static Data data(Class<?> type) {
        return Metadata.data(type);
    }

    /** Describes the type of a parameter, or of a method's result. */
    public static Nulls nulls(AnnotatedElement element) {
        Member owner = element instanceof Parameter parameter
                ? parameter.getDeclaringExecutable()
                : element instanceof Method method ? method : null;
        return owner != null && COMPILED.get(owner.getDeclaringClass()) ? Metadata.nulls(owner, element) : Nulls.NONE;
    }

    private static final class Metadata {
        static boolean isData(Class<?> type) {
            return JvmClassMappingKt.getKotlinClass(type).isData();
        }

        static Data data(Class<?> type) {
            KFunction<?> primary = KClasses.getPrimaryConstructor(JvmClassMappingKt.getKotlinClass(type));
            if (primary == null) {
                return new Data(List.of(), List.of(), JvmClassMappingKt.getKotlinClass(type).getObjectInstance());
            }
            Constructor<?> constructor = ReflectJvmMapping.getJavaConstructor(primary);
            List<String> names = primary.getParameters().stream().map(KParameter::getName).toList();
            Arguments.check(
                    constructor != null && constructor.getParameterCount() == names.size(),
                    "%s holds a value class, which cannot be stored; use the type within it",
                    type.getName());
            Reflection.fields(type).forEach(field -> Arguments.check(
                    names.contains(field.getName()),
                    "%s.%s would not be stored; move it to the constructor, or give it only a getter",
                    type.getSimpleName(),
                    field.getName()));
            return new Data(List.of(constructor.getParameters()), names, null);
        }

        static Nulls nulls(Member owner, AnnotatedElement element) {
            KFunction<?> function = owner instanceof Method method
                    ? ReflectJvmMapping.getKotlinFunction(method)
                    : ReflectJvmMapping.getKotlinFunction((Constructor<?>) owner);
            Arguments.check(function != null && !function.isSuspend(), "%s must be a plain fun", owner.getName());
            if (element instanceof Parameter parameter) {
                int index = List.of(parameter.getDeclaringExecutable().getParameters()).indexOf(parameter);
                return nulls(KCallables.getValueParameters(function).get(index).getType());
            }
            return nulls(function.getReturnType());
        }

        private static Nulls nulls(KType type) {
            return type == null
                    ? Nulls.NONE
                    : new Nulls(
                            type.isMarkedNullable(),
                            type.getArguments().stream().map(one -> nulls(one.getType())).toList());
        }
    }
}
