# The tools' tests run the programs as a user does. A build with examples and without tests has them too.
if(NOT TARGET perdure-inspect)
  return()
endif()

perdure_program(perdure_inspect_check SOURCES inspect.cpp inspect_consumers.cpp inspect_groups.cpp inspect_merge.cpp inspect_s3.cpp PARTS backup standby snapshot_s3)
target_include_directories(perdure_inspect_check PRIVATE ${PROJECT_SOURCE_DIR}/tests) # Its server.
add_test(NAME tools/inspect COMMAND perdure_inspect_check $<TARGET_FILE:perdure-inspect> ${PROJECT_SOURCE_DIR}/tests/data)
set_tests_properties(tools/inspect PROPERTIES LABELS tools TIMEOUT 300)

if(TARGET perdure_test_main AND UNIX)
  perdure_program(perdure_cluster_check SOURCES cluster_backup.cpp PARTS sharded snapshot_s3 wal_aes_gcm LINK perdure_test_main)
  target_compile_definitions(perdure_cluster_check PRIVATE
    PERDURE_CTL="$<TARGET_FILE:perdure-ctl>" PERDURE_INSPECT="$<TARGET_FILE:perdure-inspect>")
  add_dependencies(perdure_cluster_check perdure-ctl perdure-inspect)
  add_test(NAME tools/cluster_backup COMMAND perdure_cluster_check)
  set_tests_properties(tools/cluster_backup PROPERTIES LABELS tools TIMEOUT 600)
endif()

perdure_program(perdure_watch_check SOURCES watch.cpp PARTS detector)
add_test(NAME tools/watch COMMAND perdure_watch_check $<TARGET_FILE:perdure-watch>)
set_tests_properties(tools/watch PROPERTIES LABELS tools TIMEOUT 120)

find_package(Python3 COMPONENTS Interpreter QUIET)
if(Python3_FOUND AND UNIX)
  perdure_program(perdure_ctl_member SOURCES ctl_member.cpp PARTS replicated replicated_tls standby wal_aes_gcm)
  add_test(NAME tools/ctl
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/ctl.py $<TARGET_FILE:perdure-ctl> $<TARGET_FILE:perdure_ctl_member>)
  set_tests_properties(tools/ctl PROPERTIES LABELS tools TIMEOUT 600)
endif()

set(tool_availability_models ${PROJECT_SOURCE_DIR}/tools/availability)

# perdure_tool_run(<name> <what its output must match> <arguments ...>)
function(perdure_tool_run name expected)
  add_test(NAME tools/availability_${name} COMMAND perdure-availability ${ARGN})
  set_tests_properties(tools/availability_${name} PROPERTIES
    LABELS tools TIMEOUT 60 PASS_REGULAR_EXPRESSION "${expected}")
endfunction()
perdure_tool_run(table "nines.*from the components' data.*most probable causes"
  ${tool_availability_models}/three_tiers.txt)
perdure_tool_run(json "\"minimal_cut_sets\":8," --json ${tool_availability_models}/three_tiers.txt)
perdure_tool_run(blocks "db-standby.*</svg>" --svg structure ${tool_availability_models}/three_tiers.txt)
perdure_tool_run(brackets ">front</text>\n<path class='group'.*>storage</text>\n<path class='group'"
  --svg structure ${tool_availability_models}/three_zones.txt)
perdure_tool_run(curve "<polyline.*</svg>" --svg curve ${tool_availability_models}/three_tiers.txt)
perdure_tool_run(importance "share of the unavailability.*</svg>" --svg importance ${tool_availability_models}/data_loss.txt)
perdure_tool_run(tree "AND.*</svg>" --svg structure ${tool_availability_models}/data_loss.txt)
perdure_tool_run(open_psa "unavailability   0\\.074\n" ${tool_availability_models}/two_sets.xml)
set(tool_availability_unrepaired ${CMAKE_CURRENT_BINARY_DIR}/availability_unrepaired.xml)
file(WRITE ${tool_availability_unrepaired} [[<opsa-mef><define-gate name="top"><basic-event name="pump"/></define-gate>
<define-basic-event name="pump"><exponential><float value="1e-5"/><system-mission-time/></exponential></define-basic-event></opsa-mef>]])
perdure_tool_run(unrepaired "in 30 days\nminimal cut sets" ${tool_availability_unrepaired})
perdure_tool_run(unrepaired_json "\"mean_down_hours\":null" --json ${tool_availability_unrepaired})
# This model is 1 / t, which has no value at 0.
set(tool_availability_falling ${CMAKE_CURRENT_BINARY_DIR}/availability_falling.xml)
file(WRITE ${tool_availability_falling} [[<opsa-mef><define-gate name="top"><basic-event name="pump"/></define-gate>
<define-basic-event name="pump"><div><float value="1"/><system-mission-time/></div></define-basic-event></opsa-mef>]])
perdure_tool_run(own_curve "\"curve\":..2E0,5E-1.,.4E0,2\\.5E-1.," --json --mission 400 ${tool_availability_falling})
perdure_tool_run(part "three_tiers, network.*unavailability   6\\.39898e-09\n" --top network ${tool_availability_models}/three_tiers.txt)
perdure_tool_run(no_part "no formula 'lan'" --top lan ${tool_availability_models}/three_tiers.txt)
perdure_tool_run(no_value "--output needs a value" --output --json ${tool_availability_models}/three_tiers.txt)
perdure_tool_run(usage "which model\\?")

perdure_tool_run(month "yes: 99\\.9 % is met in November 2026, with 31\\.0 min down of 43\\.2 min allowed"
  --objective 99.9 --month 2026-11 ${tool_availability_models}/incidents.csv)
perdure_tool_run(equals "with 31\\.0 min down" --objective=99.9 --month=2026-11 --only=service=orders ${tool_availability_models}/incidents.csv)
perdure_tool_run(month_missed "no: 99\\.95 % is missed in November 2026.*9\\.40 min overspent"
  --objective 99.95% --month 2026-11 ${tool_availability_models}/incidents.csv)
perdure_tool_run(month_exported "yes: 99\\.9 % is met in November 2026, with 30\\.5 min down"
  --objective 99.9 --month 2026-11 ${tool_availability_models}/incidents_exported.csv)
perdure_tool_run(month_json "\"left_seconds\":732}\n"
  --json --objective 99.9 --month 2026-11 ${tool_availability_models}/incidents.csv)
perdure_tool_run(quarter "yes: 99\\.9 % is met in 2025-Q4, with 23\\.0 min down"
  --objective 99.9 --quarter 2025-Q4 --ignore-gaps --only Monitor=shop --maintenance-file ${tool_availability_models}/maintenance.csv
  ${tool_availability_models}/monitor_log.csv)
perdure_tool_run(year "\"year\":\"2025\".*\"down_seconds\":780,.*\"maintenance_seconds\":3900,"
  --json --objective 99.9 --year 2025 --except Monitor=blog --maintenance Reason=Service* ${tool_availability_models}/monitor_log.csv)
perdure_tool_run(checks "with 10\\.0 min down .at most 25\\.0 min.*; 75 % reached.*samples       8, each for 5 minutes"
  --objective 99.9 --month 2026-11 ${tool_availability_models}/checks.csv)
perdure_tool_run(budget "9\\.40 min overspent.*</svg>"
  --objective 99.95 --month 2026-11 --svg budget ${tool_availability_models}/incidents.csv)
perdure_tool_run(last "is met in the last 36 hours" --objective 99.9 --last 36h ${tool_availability_models}/incidents.csv)
perdure_tool_run(last_unclear "--last is '3m'" --objective 99.9 --last 3m ${tool_availability_models}/incidents.csv)

perdure_tool_run(design "yes: 99\\.95 % is met on average, with 70\\.5 min.*in a month    8\\.19 %.*44\\.3 min   halve[^\n]*balancer"
  --objective 99.95 ${tool_availability_models}/three_zones.txt)
perdure_tool_run(design_json "\"met\":false.*\"chance_of_miss\":null.*halve the probability of"
  --json --objective 99 ${tool_availability_models}/two_sets.xml)
perdure_tool_run(probability_only "0\\.074\n.*in 30 days\n$" --probability-only ${tool_availability_models}/two_sets.xml)
perdure_tool_run(order "cut sets 4 up to order 1\n" --cut-set-order 1 ${tool_availability_models}/three_zones.txt)

# Only --fail-on-miss makes a miss the exit status.
add_test(NAME tools/availability_miss COMMAND perdure-availability --objective 99.99 ${tool_availability_models}/three_zones.txt)
add_test(NAME tools/availability_no_miss COMMAND perdure-availability --fail-on-miss --objective 99.9 ${tool_availability_models}/three_zones.txt)
add_test(NAME tools/availability_miss_fails COMMAND perdure-availability --fail-on-miss --objective 99.99 ${tool_availability_models}/three_zones.txt)
set_tests_properties(tools/availability_miss tools/availability_no_miss tools/availability_miss_fails PROPERTIES LABELS tools TIMEOUT 60)
set_tests_properties(tools/availability_miss_fails PROPERTIES WILL_FAIL ON)

if(Python3_FOUND)
  add_test(NAME tools/availability_histories COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/availability_histories.py
    $<TARGET_FILE:perdure-availability>)
  set_tests_properties(tools/availability_histories PROPERTIES LABELS tools TIMEOUT 600)
endif()

if(Python3_FOUND AND PERDURE_BUILD_EXAMPLES AND PERDURE_BUILD_TESTS AND NOT PERDURE_SANITIZER)
  add_test(NAME tools/availability_prometheus COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/availability_prometheus.py
    $<TARGET_FILE:perdure-availability> $<TARGET_FILE:example_1_tutorial_cache>)
  set_tests_properties(tools/availability_prometheus PROPERTIES LABELS services TIMEOUT 300 SKIP_RETURN_CODE 77)
endif()

# A file that is there outlives a report that cannot be made, and is never both input and output.
set(tool_availability_kept ${CMAKE_CURRENT_BINARY_DIR}/availability_kept.txt)
configure_file(${tool_availability_models}/three_tiers.txt ${tool_availability_kept} COPYONLY)
perdure_tool_run(no_report "cannot read 'no_such_model'" --output ${tool_availability_kept} no_such_model)
perdure_tool_run(own_model "is the file that is read"
  --output ${tool_availability_kept} ${tool_availability_kept})
perdure_tool_run(kept "most probable causes" ${tool_availability_kept})
set_tests_properties(tools/availability_kept PROPERTIES
  DEPENDS "tools/availability_no_report;tools/availability_own_model")
