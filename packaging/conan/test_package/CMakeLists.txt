cmake_minimum_required(VERSION 3.16)
project(test_package LANGUAGES CXX)

find_package(perdure REQUIRED CONFIG)

add_executable(test_package test_package.cpp)
target_link_libraries(test_package PRIVATE perdure::ring)
target_compile_features(test_package PRIVATE cxx_std_20)
if(TARGET perdure::snapshot)
  target_link_libraries(test_package PRIVATE perdure::snapshot)
  target_compile_definitions(test_package PRIVATE WITH_SNAPSHOT)
endif()

# Building it takes minutes, so only on request.
if(TARGET perdure::durable AND NOT TARGET perdure::compiled)
  message(FATAL_ERROR "perdure::compiled is missing")
elseif(TARGET perdure::durable AND DEFINED ENV{PERDURE_TEST_COMPILED})
  target_link_libraries(test_package PRIVATE perdure::compiled)
endif()
