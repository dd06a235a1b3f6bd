cmake_minimum_required(VERSION 4.4)
project(test_package LANGUAGES CXX)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # There are none, and Clang would need another program for the scan.

find_package(perdure REQUIRED CONFIG)

add_executable(test_package test_package.cpp)
target_compile_features(test_package PRIVATE cxx_std_23)
# A compiled target builds its part's engines once. For headers alone, link perdure::wal.
target_link_libraries(test_package PRIVATE perdure::ring perdure::compiled_wal)

set(expected compiled_detector compiled_retry)
if(TARGET perdure::snapshot) # The option with_serialization.
  target_link_libraries(test_package PRIVATE perdure::compiled_snapshot)
  target_compile_definitions(test_package PRIVATE WITH_SNAPSHOT)
  list(APPEND expected compiled_durable compiled_backup compiled_replicated compiled_sharded compiled_standby compiled_workflow compiled_transaction compiled)
endif()

# Building the other engines takes minutes, so only on request.
foreach(target IN LISTS expected)
  if(NOT TARGET perdure::${target})
    message(FATAL_ERROR "perdure::${target} is missing")
  elseif(DEFINED ENV{PERDURE_TEST_COMPILED})
    target_link_libraries(test_package PRIVATE perdure::${target})
  endif()
endforeach()
