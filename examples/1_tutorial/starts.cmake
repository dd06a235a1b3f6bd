perdure_program(example_1_tutorial_starts SOURCES starts.cpp PARTS snapshot)
add_test(NAME example/1_tutorial/starts WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR}
  COMMAND sh -c "rm -rf starts.state && \"$0\" && \"$0\"" $<TARGET_FILE:example_1_tutorial_starts>)
set_tests_properties(example/1_tutorial/starts PROPERTIES LABELS "example" TIMEOUT 120 PASS_REGULAR_EXPRESSION "^start 1\nstart 2\n$")
