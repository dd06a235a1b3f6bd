# README.md describes the table. Each cell forks, and reads glibc's count of the heap, which a sanitizer replaces.
if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux" OR PERDURE_SANITIZER OR CMAKE_CROSSCOMPILING)
  return()
endif()
include_directories(${PROJECT_SOURCE_DIR}/tests)
set(parts simulation detector ring backup replicated sharded entities standby transaction workflow)

# The rows share most of their templates, so they compile as one file.
add_library(test_month_rows OBJECT states.cpp group.cpp components.cpp locks.cpp retry.cpp sharded.cpp entities.cpp transactions.cpp workflows.cpp)
set_target_properties(test_month_rows PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)
perdure_link(test_month_rows PARTS ${parts})
perdure_use_common_headers(test_month_rows)

perdure_program(test_month_brief SOURCES table.cpp PARTS ${parts} LINK test_month_rows)
add_test(NAME month/brief COMMAND test_month_brief --brief)
set_tests_properties(month/brief PROPERTIES LABELS "sim;long")

# Only the whole table has the row of SQLite, which needs the simulated kernel.
if(PERDURE_RUNS_PROGRAMS AND durable_sqlite IN_LIST PERDURE_OPTIONAL_PARTS)
  perdure_program(test_month SOURCES table.cpp sqlite.cpp PARTS ${parts} durable_sqlite LINK test_month_rows test_programs_kernel)
  add_test(NAME month/all COMMAND test_month)
  set_tests_properties(month/all PROPERTIES LABELS system TIMEOUT 3600)
endif()
