# Stands beside the last release's examples/, and builds them against today's perdure.
#   -DPERDURE=<today's checkout> -DENGINES=<the file that ../CMakeLists.txt writes>
cmake_minimum_required(VERSION 4.4)
project(perdure_released_examples LANGUAGES CXX)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(PERDURE_BUILD_TOOLS ON) # Examples run perdure-ctl.
include(${ENGINES})
add_subdirectory(${PERDURE} perdure EXCLUDE_FROM_ALL)
target_link_libraries(perdure-ctl PRIVATE perdure::compiled)

# What the examples use of the release's cmake/develop.cmake.
set(PERDURE_RUNS_PROGRAMS ON)
get_directory_property(PERDURE_OPTIONAL_PARTS DIRECTORY ${PERDURE} DEFINITION PERDURE_OPTIONAL_PARTS)
include(${PERDURE}/cmake/protobuf.cmake)

add_library(perdure_develop INTERFACE)
target_compile_options(perdure_develop INTERFACE ${PERDURE_DEVELOP_OPTIONS})

function(perdure_link name)
  cmake_parse_arguments(arg "" "" "SOURCES;PARTS;LINK" ${ARGN})
  list(TRANSFORM arg_PARTS PREPEND perdure:: OUTPUT_VARIABLE parts)
  target_link_libraries(${name} PRIVATE ${parts} perdure_develop ${arg_LINK})
  list(FILTER arg_PARTS INCLUDE REGEX "^(detector|retry|wal|snapshot|durable|backup|replicated|sharded|standby|workflow|transaction)")
  if(arg_PARTS)
    target_link_libraries(${name} PRIVATE perdure::compiled)
  endif()
endfunction()

function(perdure_program name)
  cmake_parse_arguments(arg "" "" "SOURCES;PARTS;LINK" ${ARGN})
  add_executable(${name} ${arg_SOURCES})
  perdure_link(${name} ${ARGN})
endfunction()

# A precompiled header would hide an include that today's headers lack.
function(perdure_use_common_headers name)
endfunction()

enable_testing()
add_subdirectory(examples)
perdure_program(hdfs SOURCES examples/3_advanced/hdfs/main.cpp PARTS snapshot) # Its own script needs Java.

# The starter looks for an installed perdure. These files let it take the targets above.
file(WRITE ${CMAKE_FIND_PACKAGE_REDIRECTS_DIR}/perdure-config.cmake "")
file(WRITE ${CMAKE_FIND_PACKAGE_REDIRECTS_DIR}/perdure-config-version.cmake "set(PACKAGE_VERSION_COMPATIBLE TRUE)")
set(CMAKE_DISABLE_PRECOMPILE_HEADERS ON)
add_subdirectory(examples/starter starter)
add_test(NAME example/starter/counter_test COMMAND counter_test --open ${starter_SOURCE_DIR}/previous_release)
set(tutorial ${PROJECT_SOURCE_DIR}/examples/1_tutorial)
add_test(NAME example/starter/durable COMMAND ${tutorial}/counter.sh $<TARGET_FILE:durable>)
add_test(NAME example/starter/replicated COMMAND ${tutorial}/replicated.sh $<TARGET_FILE:replicated>)

# mold drops the mark of weak references.
target_link_options(example_2_patterns_sqlite_existing_code PRIVATE -fuse-ld=bfd)

# Applies an upgrade step of the changelog to an example.
function(upgrade_step example old new)
  set(file ${PROJECT_SOURCE_DIR}/examples/${example})
  file(READ ${file} source)
  string(REPLACE "${old}" "${new}" source "${source}")
  file(WRITE ${file} "${source}")
endfunction()

# A call names its shard first.
upgrade_step(2_patterns/sharded_meters.cpp "meters.async_execute_once(used.tenant, " "meters[used.tenant].async_execute_once(")
# Once its first nodes are drained, a cluster is unwell until its nodes have `joins`. This program cannot set that.
upgrade_step(2_patterns/sharded_meters.py "print(operate(\"health\")" "print(operate(\"health\", expected=1)")
