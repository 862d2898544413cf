package io.troupe.tests;

import static io.troupe.tests.Support.contains;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.troupe.internal.Reflection;
import io.troupe.internal.model.CodeDigest;
import io.troupe.processor.TroupeProcessor;
import io.troupe.testing.AggregateFixture;
import java.io.IOException;
import java.io.StringWriter;
import java.lang.module.ModuleFinder;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import javax.tools.ToolProvider;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class ProcessorTest {
    @TempDir
    Path directory;

    private String compile(String source, String... options) throws IOException {
        Path file = Files.writeString(directory.resolve("App.java"), source);
        var compiler = ToolProvider.getSystemJavaCompiler();
        StringWriter errors = new StringWriter();
        try (var files = compiler.getStandardFileManager(null, null, UTF_8)) {
            var task = compiler.getTask(
                    errors,
                    files,
                    null,
                    Stream.concat(Stream.of(options), Stream.of("-d", directory.toString()))
                            .toList(),
                    null,
                    files.getJavaFileObjects(file));
            task.setProcessors(List.of(new TroupeProcessor()));
            task.call();
        }
        return errors.toString();
    }

    /** Each line with a comment must have that error, and no other line may have one. */
    @Test
    void reportsEachMistakeAtItsLine() throws IOException {
        List<String> lines = Files.readAllLines(Path.of("src/test/resources/mistakes.txt"));
        String errors = compile(String.join("\n", lines));
        for (int i = 0; i < lines.size(); i++) {
            String place = "App.java:" + (i + 1) + ": error";
            String found = errors.lines().filter(line -> line.contains(place)).collect(Collectors.joining());
            String[] parts = lines.get(i).split(" // ");
            if (parts.length > 1) {
                contains(parts[1], found);
            } else {
                assertEquals("", found);
            }
        }
    }

    @Test
    void theManualsExamplesCompileAndPass() throws Exception {
        assertEquals("", compile(Files.readString(Path.of("../../../docs/junit/ShowTest.java"))));
        try (var loader = new URLClassLoader(new URL[] {directory.toUri().toURL()})) {
            Class<?> tests = loader.loadClass("ShowTest");
            assertEquals(3, Reflection.methods(tests, Test.class).size());
            Reflection.methods(tests, Test.class)
                    .forEach(test -> Reflection.invoke(
                            test, Reflection.constructor(tests).apply(null)));
        }
    }

    @Test
    void refusesAMethodThatKotlinHasRenamedForBeingInternal() throws Exception {
        assertEquals("", compile(
                "import io.troupe.*; @Aggregate(\"app\") class App { @Query int size$main() { return 0; } }"));
        try (var loader = new URLClassLoader(new URL[] {directory.toUri().toURL()})) {
            Support.fails("cannot be internal", () -> AggregateFixture.given(loader.loadClass("App")));
        }
    }

    /** Kotlin's classes, and those that were compiled for an earlier release, have not passed the checks. */
    @Test
    void refusesAnUpcasterOfJackson2BeforeAnEventNeedsIt() throws Exception {
        assertEquals("", compile("""
                import com.fasterxml.jackson.databind.node.ObjectNode;
                import io.troupe.*;
                @Event(version = 2) record Paid() { @Upcast(from = 1) static ObjectNode up(ObjectNode o) { return o; } }
                @Aggregate("app") class App { @Evolve void on(Paid event) {} }""", "-proc:none"));
        try (var loader = new URLClassLoader(new URL[] {directory.toUri().toURL()})) {
            Support.fails("Paid.up: an upcaster takes a tools.", () -> AggregateFixture.given(loader.loadClass("App")));
        }
    }

    private String digestWithHelperInAnotherModule(int factor) throws Exception {
        Map<String, String> sources = Map.of(
                "lib/module-info.java", "module lib { exports far; }",
                "lib/far/Far.java", "package far; public class Far { public static int f() { return " + factor + "; }}",
                "app/module-info.java", "module app { requires lib; }",
                "app/near/App.java", "package near; class App { int f() { return far.Far.f(); } }");
        for (var source : sources.entrySet()) {
            Files.createDirectories(directory.resolve(source.getKey()).getParent());
            Files.writeString(directory.resolve(source.getKey()), source.getValue());
        }
        Path classes = directory.resolve("classes" + factor);
        assertEquals(0, ToolProvider.getSystemJavaCompiler().run(null, null, null, "-proc:none",
                "--module-source-path", directory.toString(), "-m", "app,lib", "-d", classes.toString()));
        ModuleLayer boot = ModuleLayer.boot();
        var modules = boot.configuration().resolve(ModuleFinder.of(classes), ModuleFinder.of(), List.of("app"));
        return CodeDigest.ofAggregate(
                boot.defineModulesWithOneLoader(modules, null).findLoader("app").loadClass("near.App"));
    }

    @Test
    void aDigestFollowsReferencesIntoOtherModules() throws Exception {
        assertNotEquals(digestWithHelperInAnotherModule(1), digestWithHelperInAnotherModule(2));
    }

    private List<String> digests(String name, int factor) throws Exception {
        String source = "@Deprecated(since = \"%s\") class App { int f() { return Near.f(); } }"
                + " class Near { static int f() { return Far.f(); } } class Far { static int f() { return %d; } }";
        assertEquals("", compile(source.formatted(name, factor)));
        try (var loader = new URLClassLoader(new URL[] {directory.toUri().toURL()})) {
            return List.of(
                    CodeDigest.ofAggregate(loader.loadClass("App")),
                    CodeDigest.ofConsumer(loader.loadClass("App"), name));
        }
    }

    @Test
    void aDigestFollowsHelpersButNotAConsumersName() throws Exception {
        List<String> first = digests("billing", 1);
        assertEquals(first, digests("billing", 1));
        assertTrue(Collections.disjoint(first, digests("billing", 2)));
        assertEquals(first.get(1), digests("invoicing", 1).get(1));
    }
}
