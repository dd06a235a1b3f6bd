# A new project with the defaults of CMake 4, which scans every source for modules.
# PERDURE_GIT: fetch perdure from this repository instead of using an installed package.
# ENGINES: the compiled target to link.
cmake_minimum_required(VERSION 4.4)
project(consumer LANGUAGES CXX)
add_executable(consumer main.cpp counter.cpp)
if(PERDURE_GIT)
  include(FetchContent)
  FetchContent_Declare(perdure GIT_REPOSITORY ${PERDURE_GIT} GIT_TAG main)
  FetchContent_MakeAvailable(perdure)
  # The engines take long to compile, so only the other way links them.
  if(NOT TARGET perdure::${ENGINES})
    message(FATAL_ERROR "FetchContent has not made perdure::${ENGINES}")
  endif()
  target_link_libraries(consumer PRIVATE perdure::wal perdure::simulation)
else()
  find_package(perdure REQUIRED COMPONENTS ${ENGINES} simulation)
  target_link_libraries(consumer PRIVATE perdure::${ENGINES} perdure::simulation)
  # The engines also link into a shared library.
  add_library(counter SHARED counter.cpp)
  target_link_libraries(counter PRIVATE perdure::${ENGINES})
  target_link_options(counter PRIVATE LINKER:--no-undefined)
endif()
