perdure_test(call_search.cpp PARTS retry detector simulation LABELS sim long)
perdure_test(cut_write_search.cpp PARTS wal simulation LABELS sim search large)
perdure_test(conformance.cpp PARTS workflow simulation LABELS sim large)
perdure_test(life_cycle.cpp PARTS standby transaction workflow simulation LABELS sim large address)
perdure_test(threads.cpp PARTS detector standby transaction workflow replicated_etcd simulation LABELS asio threads large)
perdure_test(explored.cpp PARTS replicated LABELS core large)

# Built and run by tests/soak.sh only, because real processes take real time.
if(CMAKE_SYSTEM_NAME STREQUAL "Linux" AND NOT PERDURE_SANITIZER)
  perdure_program(test_evidence_killed SOURCES killed.cpp PARTS durable replicated LINK perdure_test_main)
  set_target_properties(test_evidence_killed PROPERTIES EXCLUDE_FROM_ALL ON)
endif()

# A change of the headers that a planted bug no longer fits shows here, and not only when the bugs are replayed.
find_package(Python3 COMPONENTS Interpreter QUIET)
if(Python3_FOUND)
  add_test(NAME evidence/edits COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/bugs.py check)
  set_tests_properties(evidence/edits PROPERTIES LABELS "core")
endif()
