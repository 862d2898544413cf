package io.troupe.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTimeoutPreemptively;

import io.troupe.testing.SagaFixture;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

@Isolated("suspends a thread that all workers share")
class BranchThreadsTest {
    private static void runBranch() {
        new SagaFixture(new BranchAndWaitTest.Courses(Map.of("a", saga -> saga.startBranch(() -> "ran").get())))
                .when(Purse.class, "a", new Purse.Asked("go"))
                .thenResult("ran");
    }

    /** A suspended starter stands for an endless backlog. From Java 21 on, there is no such thread. */
    @Test
    @SuppressWarnings("removal")
    void aBranchDoesNotQueueBehindNewRuns() {
        runBranch();
        List<Thread> starters = Thread.getAllStackTraces().keySet().stream()
                .filter(thread -> thread.getName().equals("troupe-starter"))
                .toList();
        assertEquals(Runtime.version().feature() >= 21, starters.isEmpty());
        if (starters.isEmpty()) {
            return;
        }
        Support.until("they are idle", () -> starters.stream().allMatch(one -> one.getState() == Thread.State.WAITING));
        starters.forEach(Thread::suspend);
        try {
            assertTimeoutPreemptively(Support.PATIENCE, BranchThreadsTest::runBranch);
        } finally {
            starters.forEach(Thread::resume);
        }
    }
}
