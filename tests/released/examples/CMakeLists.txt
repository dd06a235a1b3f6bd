# Stands beside the last release's examples/, and builds them against today's perdure.
#   -DPERDURE=<today's checkout>
cmake_minimum_required(VERSION 4.4)
project(perdure_released_examples LANGUAGES CXX)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
set(PERDURE_BUILD_TOOLS ON) # Examples run perdure-ctl.
add_subdirectory(${PERDURE} perdure EXCLUDE_FROM_ALL)
target_link_libraries(perdure-ctl PRIVATE perdure::compiled)

# What the examples use of the release's cmake/develop.cmake.
set(PERDURE_RUNS_PROGRAMS ON)
get_directory_property(PERDURE_OPTIONAL_PARTS DIRECTORY ${PERDURE} DEFINITION PERDURE_OPTIONAL_PARTS)
include(${PERDURE}/cmake/protobuf.cmake)

add_library(perdure_develop INTERFACE)
target_compile_options(perdure_develop INTERFACE -Wall -Wextra -Wconversion -Wpedantic -Werror -Wno-sign-conversion)

function(perdure_link name)
  cmake_parse_arguments(arg "" "" "SOURCES;PARTS;LINK" ${ARGN})
  list(TRANSFORM arg_PARTS PREPEND perdure:: OUTPUT_VARIABLE parts)
  target_link_libraries(${name} PRIVATE ${parts} perdure_develop ${arg_LINK})
  list(FILTER arg_PARTS INCLUDE REGEX "^(detector|retry|wal|snapshot|durable|backup|replicated|standby|workflow|transaction)")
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

# The release is tested with GCC and its linker. Clang takes a flag that a handler sets for a constant, and mold drops the mark of weak references.
set_source_files_properties(examples/2_patterns/replicated_upgrade.cpp DIRECTORY examples/2_patterns PROPERTIES COMPILE_OPTIONS -Wno-for-loop-analysis)
target_link_options(example_2_patterns_sqlite_existing_code PRIVATE -fuse-ld=bfd)

# Applies an upgrade step of the changelog to an example, unless that has it already.
function(upgrade_step example old new)
  set(file ${PROJECT_SOURCE_DIR}/examples/${example})
  file(READ ${file} source)
  string(FIND "${source}" "${new}" at)
  if(at EQUAL -1)
    string(REPLACE "${old}" "${new}" source "${source}")
    file(WRITE ${file} "${source}")
  endif()
endfunction()

# An older version may drop a new field.
upgrade_step(2_patterns/replicated_upgrade.cpp "archive& why;" "archive& why; else perdure::unsaved(archive, why);")
# A lone founder lists the voter that it adds.
upgrade_step(2_patterns/replicated_from_durable.cpp "shared(io, first);"
  "shared(io, {.directory = first.directory, .self = 1, .members = {one, two}});")
# A placement map says that it ignores its zones.
upgrade_step(tools/choosing_avoidance.cpp "two.copies = 2;" "two.copies = 2; free.at_most_per_zone = free.copies;")
# Every wait can be cancelled.
foreach(example IN ITEMS 3_advanced/orders/shop.hpp starter/counter.hpp)
  upgrade_step(${example} "static constexpr bool cancellable_waits = true;" "// Waits need no declaration.")
endforeach()
