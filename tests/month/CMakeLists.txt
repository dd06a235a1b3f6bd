# README.md describes the table. Each cell forks, and reads glibc's count of the heap, which a sanitizer replaces.
if(NOT CMAKE_SYSTEM_NAME STREQUAL "Linux" OR PERDURE_SANITIZER)
  return()
endif()

perdure_program(test_month SOURCES table.cpp states.cpp PARTS simulation replicated standby)
target_sources(test_month PRIVATE components.cpp locks.cpp retry.cpp transactions.cpp workflows.cpp)
target_link_libraries(test_month PRIVATE perdure::detector perdure::ring perdure::transaction perdure::workflow)
target_include_directories(test_month PRIVATE ${PROJECT_SOURCE_DIR}/tests)
# The rows share most of their templates, so they compile as one file.
set_target_properties(test_month PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE 0)

add_test(NAME month/brief COMMAND test_month --brief)
set_tests_properties(month/brief PROPERTIES LABELS "sim;extended")
