# Every example is a complete program, compiled and run as a test.
#
#   perdure_example(<source> PARTS <parts> [LINK <targets>] [EXPECT <regular expression its output must match>])
function(perdure_example source)
  cmake_parse_arguments(arg "" "EXPECT" "PARTS;LINK;ARGS" ${ARGN})
  file(RELATIVE_PATH name ${PROJECT_SOURCE_DIR}/examples ${CMAKE_CURRENT_SOURCE_DIR}/${source})
  string(REGEX REPLACE "\\.cpp$" "" name ${name})
  string(REPLACE "/" "_" target example_${name})
  perdure_program(${target} SOURCES ${source} PARTS ${arg_PARTS} LINK ${arg_LINK})
  add_test(NAME example/${name} COMMAND ${target} ${arg_ARGS} WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
  # Whoever runs the same source with other settings uses the same ports.
  set_tests_properties(example/${name} PROPERTIES LABELS "example" TIMEOUT 120 RESOURCE_LOCK ${target})
  if(arg_EXPECT)
    set_tests_properties(example/${name} PROPERTIES PASS_REGULAR_EXPRESSION "${arg_EXPECT}")
  endif()
endfunction()

# starter/ needs an installed perdure, so tests/packages/starter.sh builds and runs it.
foreach(folder IN ITEMS 1_tutorial 2_patterns 3_advanced tools)
  add_subdirectory(${folder})
endforeach()
