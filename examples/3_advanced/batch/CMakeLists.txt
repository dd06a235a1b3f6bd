# A task as an engine runs it. spark.sh and mapreduce.sh run it by real ones, whose processes they kill.
perdure_program(word_count_task SOURCES word_count_task.cpp PARTS snapshot)
add_test(NAME example/word_count_task COMMAND ${CMAKE_COMMAND} -E env TASK=0 ATTEMPT=0 $<TARGET_FILE:word_count_task>
  ${PROJECT_SOURCE_DIR}/LICENSE ${CMAKE_CURRENT_BINARY_DIR})
set_tests_properties(example/word_count_task PROPERTIES LABELS "example" TIMEOUT 60 PASS_REGULAR_EXPRESSION "counted from byte 0")

# A directory opens, and then cannot be read. That must not count as the end of the input.
add_test(NAME example/word_count_task_unreadable COMMAND ${CMAKE_COMMAND} -E env TASK=1 ATTEMPT=0 $<TARGET_FILE:word_count_task>
  ${CMAKE_CURRENT_SOURCE_DIR} ${CMAKE_CURRENT_BINARY_DIR})
set_tests_properties(example/word_count_task_unreadable PROPERTIES LABELS "example" TIMEOUT 60 PASS_REGULAR_EXPRESSION "cannot read")
