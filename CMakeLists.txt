cmake_minimum_required(VERSION 4.4)

# No language: installing headers needs no compiler.
project(perdure
  VERSION 0.9.0
  DESCRIPTION "Header-only C++23 fault tolerance: detect, recover, avoid, agree, calculate"
  LANGUAGES NONE)

option(PERDURE_BUILD_TESTS "Build the tests" OFF)
option(PERDURE_BUILD_TOOLS "Build perdure-ctl, perdure-inspect, perdure-watch and availability" OFF)
option(PERDURE_BUILD_EXAMPLES "Build the examples and the tools" OFF)
option(PERDURE_BUILD_BENCHMARKS "Build the benchmarks" OFF)
option(PERDURE_BUILD_FUZZERS "Build the fuzzers (needs Clang)" OFF)
option(PERDURE_INSTALL "Install the headers, the CMake package and the tools that are built" ${PROJECT_IS_TOP_LEVEL})
option(PERDURE_SANITIZE_ALL "With PERDURE_SANITIZER=address also the tests that are pure arithmetic" OFF)
set(PERDURE_SANITIZER "" CACHE STRING "address (with undefined), thread, or empty")

if(PERDURE_BUILD_TESTS OR PERDURE_BUILD_TOOLS OR PERDURE_BUILD_EXAMPLES OR PERDURE_BUILD_BENCHMARKS OR PERDURE_BUILD_FUZZERS)
  enable_language(CXX)
endif()
include(cmake/perdure-requirements.cmake)
if(perdure_refusal)
  message(FATAL_ERROR "${perdure_refusal}")
endif()

include(cmake/parts.cmake)

if(PERDURE_INSTALL)
  include(cmake/install.cmake)
endif()

# Inside another project the parts are linked by their in-tree targets, so what they need is looked for here. What is
# missing is an error only for a program that links a part which needs it. A project that brings its own targets (of
# FetchContent, say) makes them first, or sets PERDURE_FIND_DEPENDENCIES to OFF.
option(PERDURE_FIND_DEPENDENCIES "Inside another project: look for what the parts need" ON)
if(NOT PROJECT_IS_TOP_LEVEL AND PERDURE_FIND_DEPENDENCIES)
  set(CMAKE_FIND_PACKAGE_TARGETS_GLOBAL ON) # The other project's directories must see them.
  set(perdure_missing "")
  foreach(part IN LISTS PERDURE_PARTS PERDURE_OPTIONAL_PARTS)
    get_property(externals GLOBAL PROPERTY PERDURE_PART_${part}_EXTERNAL)
    foreach(target IN LISTS externals)
      perdure_find_dependency(${target})
    endforeach()
  endforeach()
  unset(CMAKE_FIND_PACKAGE_TARGETS_GLOBAL)
  list(REMOVE_DUPLICATES perdure_missing)
  if(perdure_missing)
    string(REPLACE ";" ", " perdure_missing "${perdure_missing}")
    message(STATUS "perdure: not found, and needed by some parts: ${perdure_missing}")
  endif()
endif()

if(NOT PROJECT_IS_TOP_LEVEL)
  include(cmake/perdure-compiled.cmake)
endif()

if(PERDURE_BUILD_TESTS OR PERDURE_BUILD_EXAMPLES OR PERDURE_BUILD_BENCHMARKS OR PERDURE_BUILD_FUZZERS)
  include(cmake/develop.cmake)
  enable_testing()
endif()
if(PERDURE_BUILD_TOOLS OR PERDURE_BUILD_EXAMPLES)
  add_subdirectory(tools)
endif()
if(PERDURE_BUILD_TESTS)
  add_subdirectory(tests)
endif()
if(PERDURE_BUILD_EXAMPLES)
  add_subdirectory(examples)
endif()
if(PERDURE_BUILD_BENCHMARKS)
  add_subdirectory(benchmarks)
endif()
if(PERDURE_BUILD_EXAMPLES AND NOT PERDURE_BUILD_TESTS)
  add_subdirectory(tests/system)
  add_subdirectory(tests/tools)
endif()
if(PERDURE_BUILD_FUZZERS AND NOT PERDURE_BUILD_TESTS)
  add_subdirectory(tests/fuzz)
endif()
