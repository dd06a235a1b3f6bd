# Replaces the top CMakeLists.txt of a released commit, and builds its tests and examples against today's perdure.
#   -DPERDURE=<today's checkout> [-DHEADER_ONLY=ON] [-DPERDURE_BUILD_TOOLS=ON]
# All commits get the same command lines, so the compiler cache builds the engines and equal sources once.
cmake_minimum_required(VERSION 3.25)
project(perdure_released_programs LANGUAGES CXX)
add_subdirectory(${PERDURE} perdure)

# The rest of this file stands in for cmake/develop.cmake of the released commits.
set(PERDURE_BUILD_EXAMPLES ON)
set(PERDURE_RUNS_PROGRAMS ON)
get_directory_property(PERDURE_OPTIONAL_PARTS DIRECTORY ${PERDURE} DEFINITION PERDURE_OPTIONAL_PARTS)
include(${PERDURE}/cmake/protobuf.cmake)

add_library(perdure_develop INTERFACE)
target_compile_options(perdure_develop INTERFACE -Wall -Wextra -Wconversion -Wpedantic -Werror
  -Wno-unused) # Cases that are left out leave helpers behind.
if(CMAKE_CXX_COMPILER_ID STREQUAL "GNU") # GCC 12 sees faults in standard containers and coroutines where there are none.
  target_compile_options(perdure_develop INTERFACE -Wno-maybe-uninitialized -Wno-restrict -Wno-array-bounds -Wno-stringop-overflow
    -Wno-stringop-overread -Wno-free-nonheap-object -Wno-interference-size -Wno-mismatched-new-delete)
else()
  target_compile_options(perdure_develop INTERFACE -Wno-sign-conversion -Wno-deprecated-declarations)
  if(CMAKE_CXX_COMPILER_VERSION VERSION_GREATER_EQUAL 22) # Catch2's TEST_CASE uses __COUNTER__.
    target_compile_options(perdure_develop INTERFACE -Wno-c2y-extensions)
  endif()
endif()

function(perdure_link name)
  cmake_parse_arguments(arg "HEADER_ONLY;OPTIMISED" "" "SOURCES;PARTS;LINK" ${ARGN})
  list(TRANSFORM arg_PARTS PREPEND perdure:: OUTPUT_VARIABLE parts)
  target_link_libraries(${name} PRIVATE ${parts} perdure_develop ${arg_LINK})
  list(FILTER arg_PARTS INCLUDE REGEX "^(detector|retry|wal|snapshot|durable|backup|replicated|standby|workflow|transaction)")
  if(arg_PARTS AND NOT arg_HEADER_ONLY AND NOT HEADER_ONLY)
    target_link_libraries(${name} PRIVATE perdure::compiled)
  endif()
endfunction()

function(perdure_program name)
  if(PERDURE_BUILD_TOOLS AND TARGET ${name}) # Today's tool takes the place of the released one.
    return()
  endif()
  cmake_parse_arguments(arg "HEADER_ONLY;OPTIMISED" "" "SOURCES;PARTS;LINK" ${ARGN})
  add_executable(${name} ${arg_SOURCES})
  if(arg_OPTIMISED)
    perdure_optimise(${name})
  endif()
  perdure_link(${name} ${ARGN})
endfunction()

function(perdure_optimise name)
  target_compile_options(${name} PRIVATE -O1)
endfunction()

# A precompiled header would hide an include that today's headers no longer bring along.
function(perdure_use_common_headers name)
endfunction()

enable_testing()
add_subdirectory(tests)
add_subdirectory(examples)
