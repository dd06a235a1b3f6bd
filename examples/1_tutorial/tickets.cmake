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
