# Whole programs that are killed, frozen or measured. They need no Catch2, and are built with the examples, because some of them run one.
if(NOT PERDURE_BUILD_EXAMPLES)
  return()
endif()

add_subdirectory(failover)
add_subdirectory(network)
add_subdirectory(orders)
add_subdirectory(store)

# perdure_system_test(<source> PARTS <parts> [ARGS <arguments>] EXPECT <regular expression its output must match>)
function(perdure_system_test source)
  cmake_parse_arguments(arg "" "EXPECT" "PARTS;ARGS" ${ARGN})
  get_filename_component(name ${source} NAME_WE)
  perdure_program(system_${name} SOURCES ${source} PARTS ${arg_PARTS})
  add_test(NAME system/${name} COMMAND system_${name} ${arg_ARGS})
  set_tests_properties(system/${name} PROPERTIES LABELS "system" TIMEOUT 120 PASS_REGULAR_EXPRESSION "${arg_EXPECT}")
endfunction()

perdure_system_test(availability_drives.cpp PARTS availability EXPECT "all together +[0-9.]+ %")
# 200 recoveries without an argument; a test needs fewer.
perdure_system_test(availability_recovery.cpp PARTS availability durable ARGS 20 EXPECT "20 recoveries +predicted +measured")
perdure_system_test(durable_killed.cpp PARTS durable EXPECT "nothing is missing, nothing was done twice")
perdure_system_test(retry_storm.cpp PARTS retry simulation EXPECT "the storm is over")
perdure_system_test(small_volume.cpp PARTS replicated ARGS alone 256 5000000 8 1 EXPECT "5000000 commands, 0 refusals")
add_test(NAME system/small_volume/member COMMAND system_small_volume member 256 2000 1000000 4)
set_tests_properties(system/small_volume system/small_volume/member PROPERTIES LABELS "system" TIMEOUT 900 SKIP_RETURN_CODE 77)
perdure_system_test(wal_durability.cpp PARTS wal EXPECT "os +1000 +0 lost.*disk +1000 +0 lost.*together +1000 +0 lost")
perdure_system_test(workflow_machines.cpp PARTS workflow EXPECT "charges.*was killed.*delivers the lamp")
perdure_system_test(workflow_word_count.cpp PARTS workflow ARGS ${PROJECT_SOURCE_DIR}/docs 200 EXPECT "the same, while")

perdure_system_test(ring_libketama.cpp PARTS ring_ketama
  EXPECT "8 servers, 1264 points.*hash_ring +[0-9.]+ % of the keys move, 0\\.00 % for no reason")
# Files as spreadsheets and editors save them; an empty one has no server.
string(ASCII 239 187 191 byte_order_mark)
file(CONFIGURE OUTPUT saved_servers.csv CONTENT "${byte_order_mark}\"10.0.1.1:11211\";600\n10.0.1.2:11211;300\n"
  @ONLY NEWLINE_STYLE DOS)
file(CONFIGURE OUTPUT no_servers.txt CONTENT "" @ONLY)
foreach(case "saved_servers.csv/2 servers.*apple: [0-9]+ [0-9]+ 10.0.1.[12]:11211\n.*leaves" "no_servers.txt/there is no server")
  string(REGEX MATCH "^([^/]*)/(.*)$" ignored "${case}")
  set(expected "${CMAKE_MATCH_2}")
  add_test(NAME system/ring_libketama/${CMAKE_MATCH_1} WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}
    COMMAND sh -c "printf 'apple\\r\\n' | $<TARGET_FILE:system_ring_libketama> ${CMAKE_MATCH_1}")
  set_tests_properties(system/ring_libketama/${CMAKE_MATCH_1} PROPERTIES LABELS "system" PASS_REGULAR_EXPRESSION "${expected}")
endforeach()
perdure_system_test(ring_hot_key.cpp PARTS ring EXPECT "50 % +[0-9.]+ mean   1\\.2[0-9] mean, +[0-9.]+ % spilled")

perdure_program(system_transaction_postgresql SOURCES transaction_postgresql.cpp PARTS transaction transaction_postgresql)
add_test(NAME system/transaction_postgresql
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/transaction_postgresql.sh $<TARGET_FILE:system_transaction_postgresql>)
set_tests_properties(system/transaction_postgresql PROPERTIES LABELS "system;services" TIMEOUT 200 SKIP_RETURN_CODE 77)
perdure_system_test(transaction_three_phase.cpp PARTS transaction simulation
  EXPECT "one member has committed, and another one has aborted.*majorities decide: nothing found in [0-9]+ states")
target_compile_options(system_transaction_three_phase PRIVATE -O2) # It looks at a million states.
# The precompiled header has another optimisation.
set_target_properties(system_transaction_three_phase PROPERTIES DISABLE_PRECOMPILE_HEADERS ON)
perdure_system_test(transaction_machines.cpp PARTS transaction
  EXPECT "machine 1 is lost.*nothing is promised any more.*order-17: committed.*a has 4, b has 16")

add_test(NAME system/workflow_traces
  COMMAND python3 ${PROJECT_SOURCE_DIR}/tests/workflow/traces.py $<TARGET_FILE:example_2_patterns_workflow_traces>)
set_tests_properties(system/workflow_traces PROPERTIES LABELS "system;services" TIMEOUT 120 SKIP_RETURN_CODE 77)
add_test(NAME system/workflow_traces_failures
  COMMAND python3 ${PROJECT_SOURCE_DIR}/tests/workflow/traces.py $<TARGET_FILE:example_2_patterns_workflow_traces> failures)
set_tests_properties(system/workflow_traces_failures PROPERTIES LABELS "system" TIMEOUT 200)

# power_cuts/run.sh installs FUSE, and builds and runs these. They are no test of CTest, because they need root.
find_library(PERDURE_FUSE_LIBRARY fuse3)
if(PERDURE_FUSE_LIBRARY AND durable_sqlite IN_LIST PERDURE_OPTIONAL_PARTS AND durable_rocksdb IN_LIST PERDURE_OPTIONAL_PARTS)
  perdure_program(power_cuts_recorder HEADER_ONLY SOURCES power_cuts/recorder.cpp PARTS bytes LINK ${PERDURE_FUSE_LIBRARY})
  perdure_program(power_cuts_subject SOURCES power_cuts/subject.cpp PARTS replicated durable_sqlite durable_rocksdb)
endif()
