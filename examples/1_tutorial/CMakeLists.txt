perdure_example(detector.cpp PARTS detector EXPECT "node 3 restarted")

perdure_program(example_1_tutorial_starts SOURCES starts.cpp PARTS snapshot)
add_test(NAME example/1_tutorial/starts WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}
  COMMAND sh -c "rm -rf starts.state && \"$0\" && \"$0\"" $<TARGET_FILE:example_1_tutorial_starts>)
set_tests_properties(example/1_tutorial/starts PROPERTIES LABELS "example" TIMEOUT 120 PASS_REGULAR_EXPRESSION "^start 1\nstart 2\n$")

perdure_example(snapshot.cpp PARTS snapshot EXPECT "fell back to snapshot 2")
perdure_example(wal.cpp PARTS wal EXPECT "durable at position [0-9]+.*closed")
perdure_example(ring.cpp PARTS ring EXPECT "cache-d would take 42.1 %")
perdure_example(availability.cpp PARTS availability EXPECT "service.*99\\.99")

# examples/run.sh runs this program too. Its exit status says whether an answer contradicted an acknowledged write.
perdure_example(cache.cpp PARTS detector durable ring availability)
set_tests_properties(example/1_tutorial/cache PROPERTIES TIMEOUT 300)
add_test(NAME example/1_tutorial/cache_saves
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/cache_saves.sh $<TARGET_FILE:example_1_tutorial_cache>)
set_tests_properties(example/1_tutorial/cache_saves PROPERTIES LABELS "example" TIMEOUT 120 RESOURCE_LOCK cache_saves)

perdure_program(example_1_tutorial_counter SOURCES counter.cpp PARTS durable)
add_test(NAME example/1_tutorial/counter
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/counter.sh $<TARGET_FILE:example_1_tutorial_counter>)
set_tests_properties(example/1_tutorial/counter PROPERTIES LABELS "example" TIMEOUT 120)

perdure_example(durable.cpp PARTS durable EXPECT "count [0-9]+")

perdure_program(example_1_tutorial_replicated SOURCES replicated.cpp PARTS replicated)
add_test(NAME example/1_tutorial/replicated
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/replicated.sh $<TARGET_FILE:example_1_tutorial_replicated>)
set_tests_properties(example/1_tutorial/replicated PROPERTIES LABELS "example" TIMEOUT 120)

# tests/system/network/access.sh runs it on three hosts.
perdure_program(example_1_tutorial_three_machines SOURCES three_machines.cpp PARTS replicated secret)

perdure_example(retry.cpp PARTS retry EXPECT "tries again after.*paid 1999 cents, receipt 1\nthe bank has booked 1")
perdure_example(standby.cpp PARTS standby EXPECT "primary: 5.*the primary is killed.*standby: 6")
perdure_example(transaction.cpp PARTS transaction EXPECT "killed.*order-17: committed.*order-18: aborted, since a refused.*a has 4, b has 16")
perdure_example(workflow.cpp PARTS workflow EXPECT "killed.*refund card 42.*order-17: not sent in time")
perdure_example(placement.cpp PARTS placement EXPECT "up to 2 copies in a zone instead of 1")
perdure_example(peer_link.cpp PARTS replicated durable EXPECT "member 2 says: I am Berta")

perdure_example(world.cpp PARTS world simulation
  EXPECT "real: wrote 3 entries.*simulated: wrote 3 entries in virtual 3[0-9] ms, the file has 24 bytes")

perdure_example(simulation.cpp PARTS simulation
  EXPECT "without sync: seed [0-9]+ broke it: promised visitor.*the same seed again: promised visitor.*with sync: 200 seeds, [0-9]+ visitors promised, none lost")

if(PERDURE_RUNS_PROGRAMS)
  add_library(example_tickets OBJECT tickets.cpp)
  perdure_link(example_tickets PARTS world)
  target_compile_definitions(example_tickets PRIVATE main=tickets_main)

  perdure_example(tickets_test.cpp PARTS simulation LINK example_tickets
    EXPECT "seed [0-9]+: ticket [0-9]+ was given twice.*replay: PERDURE_SEED=")
  add_test(NAME example/1_tutorial/tickets_synced COMMAND example_1_tutorial_tickets_test --sync)
  set_tests_properties(example/1_tutorial/tickets_synced PROPERTIES LABELS example TIMEOUT 300)

  # What docs/programs.md suggests for looking at a failure.
  foreach(show IN ITEMS "output;server: crashed .*server: the last ticket was" "calls;server: thread 0: accept.*server: crashed")
    list(POP_FRONT show what expected)
    add_test(NAME example/1_tutorial/tickets_${what} COMMAND example_1_tutorial_tickets_test)
    set_tests_properties(example/1_tutorial/tickets_${what} PROPERTIES LABELS example TIMEOUT 300 ENVIRONMENT PERDURE_SHOW=${what}
      PASS_REGULAR_EXPRESSION "${expected}.*was given twice")
  endforeach()
endif()

get_property(tests DIRECTORY PROPERTY TESTS)
set_property(TEST ${tests} APPEND PROPERTY LABELS tutorial)
