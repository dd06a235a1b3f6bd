# Sets perdure_refusal to the reason why this CMake or C++ compiler cannot build with perdure, or to nothing.
# Old CMakes read this file too, so it uses no newer command. config.hpp checks the standard and its library.
set(perdure_refusal "")
if(CMAKE_VERSION VERSION_LESS 4.4)
  set(perdure_refusal "perdure needs CMake 4.4 or newer, but this is ${CMAKE_VERSION}. Get it from https://cmake.org/download/")
elseif(CMAKE_CXX_COMPILER_ID)
  if((CMAKE_CXX_COMPILER_ID MATCHES "^GNU$" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 16)
      OR (CMAKE_CXX_COMPILER_ID MATCHES "^Clang$" AND CMAKE_CXX_COMPILER_VERSION VERSION_LESS 22))
    set(perdure_refusal "perdure needs GCC 16 or Clang 22, or a newer version, but ${CMAKE_CXX_COMPILER} has version \
${CMAKE_CXX_COMPILER_VERSION}. Name a newer compiler in the environment variable CXX, and delete the build directory.")
  endif()
endif()
