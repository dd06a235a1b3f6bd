# examples/run.sh runs the demonstration itself. The tests run it on a small tree, and 20 seeds of its simulation; tests/full.sh runs 2 000.
perdure_program(failover SOURCES main.cpp pair.cpp PARTS detector replicated replicated_etcd placement availability standby)

add_test(NAME example/failover COMMAND failover --megabytes 5)
set_tests_properties(example/failover PROPERTIES LABELS "example" TIMEOUT 180 RUN_SERIAL ON
  PASS_REGULAR_EXPRESSION "Nothing that was acknowledged was lost")

add_test(NAME example/failover_standby COMMAND failover --mode standby --megabytes 2)
set_tests_properties(example/failover_standby PROPERTIES LABELS "example" TIMEOUT 180 RUN_SERIAL ON
  PASS_REGULAR_EXPRESSION "Nothing that was acknowledged was lost")

perdure_program(failover_simulation OPTIMISED SOURCES simulate.cpp PARTS detector replicated placement simulation)
add_test(NAME example/failover_simulation COMMAND failover_simulation --seeds 20)
set_tests_properties(example/failover_simulation PROPERTIES LABELS "example;sim" TIMEOUT 900 COST 300)

# 200 recoveries against the distribution that the availability part predicts.
perdure_program(failover_recoveries OPTIMISED SOURCES recoveries.cpp PARTS detector replicated placement simulation availability)
add_test(NAME example/failover_recoveries COMMAND failover_recoveries)
set_tests_properties(example/failover_recoveries PROPERTIES LABELS "example;sim" TIMEOUT 300 COST 100)

find_package(Python3 COMPONENTS Interpreter)
if(Python3_FOUND)
  add_test(NAME example/failover_same_trace
    COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/simulation/same_trace.py $<TARGET_FILE:failover_simulation> 1 2 3)
  set_tests_properties(example/failover_same_trace PROPERTIES LABELS "example;sim" TIMEOUT 300)
endif()
