# examples/run.sh --failover runs the demonstration itself. These tests run it on a small tree, and 20 seeds of its simulation.
perdure_program(failover SOURCES main.cpp pair.cpp PARTS detector replicated replicated_etcd placement availability standby)

add_test(NAME system/failover COMMAND failover --megabytes 5)
set_tests_properties(system/failover PROPERTIES LABELS "system" TIMEOUT 180 RUN_SERIAL ON
  PASS_REGULAR_EXPRESSION "Nothing that was acknowledged was lost")

add_test(NAME system/failover_standby COMMAND failover --mode standby --megabytes 2)
set_tests_properties(system/failover_standby PROPERTIES LABELS "system" TIMEOUT 180 RUN_SERIAL ON
  PASS_REGULAR_EXPRESSION "Nothing that was acknowledged was lost")

perdure_program(failover_simulation OPTIMISED SOURCES simulate.cpp PARTS detector replicated placement simulation)
target_include_directories(failover_simulation PRIVATE ${PROJECT_SOURCE_DIR}/tests)
add_test(NAME system/failover_simulation COMMAND failover_simulation --seeds 20)
set_tests_properties(system/failover_simulation PROPERTIES LABELS "system;sim" TIMEOUT 900 COST 300)

# 200 recoveries against the distribution that the availability part predicts.
perdure_program(failover_recoveries OPTIMISED SOURCES recoveries.cpp PARTS detector replicated placement simulation availability)
target_include_directories(failover_recoveries PRIVATE ${PROJECT_SOURCE_DIR}/tests)
add_test(NAME system/failover_recoveries COMMAND failover_recoveries)
set_tests_properties(system/failover_recoveries PROPERTIES LABELS "system;sim" TIMEOUT 300 COST 100)

find_package(Python3 COMPONENTS Interpreter)
if(Python3_FOUND)
  add_test(NAME system/failover_same_trace
    COMMAND Python3::Interpreter ${PROJECT_SOURCE_DIR}/tests/simulation/same_trace.py $<TARGET_FILE:failover_simulation> 1 2 3)
  set_tests_properties(system/failover_same_trace PROPERTIES LABELS "system;sim" TIMEOUT 300)
endif()
