package app;

import io.troupe.Worker;

public class App {
    public static void main(String[] args) {
        Worker.run(Counter.class);
    }
}
