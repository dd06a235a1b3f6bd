// Copyright (c) 2026 The perdure authors
// SPDX-License-Identifier: BSL-1.0

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import net.openhft.chronicle.queue.ChronicleQueue;
import net.openhft.chronicle.threads.BusyPauser;
import net.openhft.chronicle.threads.Pauser;

/** From an append to Chronicle Queue to its named tailer in another process, a record every 250 ms. Nothing is synced. */
public class Delivery {
    static final int WARM_UP = 50_000, RECORDS = 100;

    public static void main(String[] args) throws Exception {
        if (args.length == 2) {
            tail(args[0], args[1]);
            return;
        }
        for (String pauser : List.of("busy", "balanced")) {
            produce(args[0] + '/' + pauser, pauser);
        }
    }

    static void produce(String directory, String pauser) throws Exception {
        try (var queue = ChronicleQueue.singleBuilder(directory).build(); var appender = queue.createAppender()) {
            var command = new ArrayList<>(List.of("java"));
            command.addAll(ManagementFactory.getRuntimeMXBean().getInputArguments());
            command.addAll(List.of("-cp", System.getProperty("java.class.path"), "Delivery", directory, pauser));
            var tailer = new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start();
            var lines = new BufferedReader(new InputStreamReader(tailer.getInputStream()));
            var padding = new byte[92];
            for (int i = 0; i != WARM_UP + RECORDS; ++i) {
                if (i == WARM_UP && lines.readLine() == null) {
                    throw new IllegalStateException("the tailer has failed");
                }
                if (i >= WARM_UP) {
                    Thread.sleep(250);
                }
                try (var document = appender.writingDocument()) {
                    document.wire().bytes().write(padding).writeLong(System.nanoTime());
                }
            }
            System.out.println(lines.readLine());
            if (tailer.waitFor() != 0) {
                throw new IllegalStateException("the tailer has failed");
            }
        }
    }

    static void tail(String directory, String name) {
        // Pauser.busy() would sleep on a machine with few cores.
        Pauser pauser = name.equals("busy") ? BusyPauser.INSTANCE : Pauser.balanced();
        var threads = ManagementFactory.getThreadMXBean();
        var late = new double[RECORDS];
        long began = 0, used = 0;
        try (var queue = ChronicleQueue.singleBuilder(directory).build(); var tailer = queue.createTailer("benchmark")) {
            for (int i = 0; i != WARM_UP + RECORDS;) {
                try (var document = tailer.readingDocument()) {
                    if (!document.isPresent()) {
                        pauser.pause();
                        continue;
                    }
                    long written = document.wire().bytes().readSkip(92).readLong();
                    late[Math.max(0, i - WARM_UP)] = (System.nanoTime() - written) / 1e6;
                }
                pauser.reset();
                if (++i == WARM_UP) {
                    System.out.println("ready");
                    began = System.nanoTime();
                    used = threads.getCurrentThreadCpuTime();
                }
            }
        }
        double share = 100.0 * (threads.getCurrentThreadCpuTime() - used) / (System.nanoTime() - began);
        Arrays.sort(late);
        System.out.printf("| Chronicle Queue, %s pauser | %.3f ms | %.3f ms | %.2f %% |%n", name, late[RECORDS / 2],
                          late[(RECORDS - 1) * 99 / 100], share);
    }
}
