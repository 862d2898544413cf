package io.troupe.internal;

import java.lang.annotation.Annotation;
import java.lang.reflect.AnnotatedParameterizedType;
import java.lang.reflect.AnnotatedType;
import java.lang.reflect.AnnotatedWildcardType;
import java.lang.reflect.Constructor;
import java.lang.reflect.Field;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.stream.Stream;

/** Finds and calls the members of users' classes. What such a member throws passes through unchanged. */
public final class Reflection {
    private Reflection() {}

    public static Object invoke(Method method, Object target, Object... arguments) {
        try {
            return method.invoke(target, arguments);
        } catch (ReflectiveOperationException e) {
            throw rethrow(e);
        }
    }

    public static Function<Object[], Object> constructor(Class<?> type, Class<?>... parameters) {
        try {
            Constructor<?> constructor = type.getDeclaredConstructor(parameters);
            constructor.setAccessible(true);
            return arguments -> {
                try {
                    return constructor.newInstance(arguments);
                } catch (ReflectiveOperationException e) {
                    throw rethrow(e);
                }
            };
        } catch (NoSuchMethodException e) {
            throw new IllegalArgumentException(
                    type.getName() + " needs a constructor without parameters, and must be static if it is nested", e);
        }
    }

    public static Object get(Field field, Object target) {
        try {
            return field.get(target);
        } catch (IllegalAccessException e) {
            throw rethrow(e);
        }
    }

    public static void set(Field field, Object target, Object value) {
        try {
            field.set(target, value);
        } catch (IllegalAccessException e) {
            throw rethrow(e);
        }
    }

    private static final ClassValue<List<Field>> FIELDS = new ClassValue<>() {
        @Override
        protected List<Field> computeValue(Class<?> type) {
            if (isPlatform(type)) {
                return List.of();
            }
            List<Field> found = new ArrayList<>(get(type.getSuperclass()));
            for (Field field : type.getDeclaredFields()) {
                if (!Modifier.isStatic(field.getModifiers())) {
                    field.setAccessible(true);
                    found.add(field);
                }
            }
            return List.copyOf(found);
        }
    };

    /** Returns the instance fields, including inherited ones. */
    public static List<Field> fields(Class<?> type) {
        return FIELDS.get(type);
    }

    public static boolean isPlatform(Class<?> type) {
        return type.getClassLoader() == null || type.getClassLoader() == ClassLoader.getPlatformClassLoader();
    }

    /** Returns the annotated methods, including inherited ones, in an order that is the same in every JVM. */
    public static List<Method> methods(Class<?> type, Class<? extends Annotation> annotation) {
        List<Method> all = new ArrayList<>();
        for (Class<?> owner = type; owner != null; owner = owner.getSuperclass()) {
            all.addAll(List.of(owner.getDeclaredMethods()));
        }
        all.addAll(List.of(type.getMethods()));
        Map<String, Method> found = new TreeMap<>();
        for (Method method : all) {
            if (method.isAnnotationPresent(annotation) && !method.isSynthetic()) {
                method.setAccessible(true);
                found.putIfAbsent(method.getName() + Arrays.toString(method.getParameterTypes()), method);
            }
        }
        return List.copyOf(found.values());
    }

    /** Returns the classes that a sealed type permits, at any depth, or else the type itself. */
    public static List<Class<?>> leaves(Class<?> type) {
        return type.isSealed()
                ? Stream.of(type.getPermittedSubclasses())
                        .flatMap(one -> leaves(one).stream())
                        .distinct()
                        .toList()
                : List.of(type);
    }

    public static Class<?> raw(Type type) {
        Type raw = type instanceof ParameterizedType generic ? generic.getRawType() : type;
        Arguments.check(raw instanceof Class<?>, "expected a class, found %s", type);
        return (Class<?>) raw;
    }

    public static AnnotatedType argument(AnnotatedType type, int index) {
        Arguments.check(type instanceof AnnotatedParameterizedType, "%s needs its type arguments", type);
        AnnotatedType found = ((AnnotatedParameterizedType) type).getAnnotatedActualTypeArguments()[index];
        // Kotlin compiles a parameter's List<T> as List<? extends T>.
        return found instanceof AnnotatedWildcardType wildcard ? wildcard.getAnnotatedUpperBounds()[0] : found;
    }

    /** Tells whether a class is a record, or a data class or data object of Kotlin. */
    public static boolean isRecord(Class<?> type) {
        return type.isRecord() || Kotlin.isData(type);
    }

    public static String label(Method method) {
        return method.getDeclaringClass().getSimpleName() + "." + method.getName();
    }

    /** Casts a decoded value to the type from which its codec was made. */
    @SuppressWarnings("unchecked")
    public static <T> T cast(Object value) {
        return (T) value;
    }

    @SuppressWarnings("unchecked")
    public static <E extends Throwable> RuntimeException rethrow(Throwable error) throws E {
        throw (E) (error instanceof InvocationTargetException ? error.getCause() : error);
    }
}
