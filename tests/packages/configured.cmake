# Configures small projects against the installed package and the checkout.
cmake_minimum_required(VERSION 4.4)
set(project ${BINARY}/configured)
file(REMOVE_RECURSE ${project})

# configure(<the one expected error, or nothing> <lines of the project>)
function(configure error lines)
  file(WRITE ${project}/CMakeLists.txt "cmake_minimum_required(VERSION 4.4)\nproject(consumer LANGUAGES CXX)\n${lines}\n")
  execute_process(COMMAND ${CMAKE_COMMAND} -S ${project} -B ${project}/build -G ${GENERATOR} -DCMAKE_MAKE_PROGRAM=${MAKE}
    -DCMAKE_CXX_COMPILER=${COMPILER} -DCMAKE_PREFIX_PATH=${BINARY}/moved
    OUTPUT_VARIABLE output ERROR_VARIABLE output RESULT_VARIABLE result)
  string(REGEX MATCHALL "CMake (Error|Warning)" messages "${output}")
  string(REGEX REPLACE "[ \n]+" " " unwrapped "${output}")
  if(error AND NOT (messages STREQUAL "CMake Error" AND unwrapped MATCHES "${error}"))
    message(FATAL_ERROR "${lines}\nshould fail with only '${error}':\n${output}")
  elseif(NOT error AND (messages OR NOT result EQUAL 0))
    message(FATAL_ERROR "${lines}\nshould succeed without a warning:\n${output}")
  endif()
endfunction()

set(find_compiled "find_package(perdure REQUIRED COMPONENTS compiled)\nget_target_property(type perdure::compiled TYPE)")
set(add_checkout "add_subdirectory(\"${SOURCE}\" perdure)")
configure("" "${find_compiled}\n${find_compiled}")

# The project pretends to have older tools.
configure("needs CMake 4.4 or newer, but this is 4.3.9" "set(CMAKE_VERSION 4.3.9)\n${find_compiled}")
configure("needs GCC 16 or Clang 22.* version 15.2" "set(CMAKE_CXX_COMPILER_ID GNU)\nset(CMAKE_CXX_COMPILER_VERSION 15.2)\n${find_compiled}")
configure("needs GCC 16 or Clang 22.* version 21.1" "set(CMAKE_CXX_COMPILER_ID Clang)\nset(CMAKE_CXX_COMPILER_VERSION 21.1)\n${add_checkout}")

# The project's warnings, such as -Wshadow, do not apply to perdure's headers.
configure("" "${add_checkout}\nadd_library(user OBJECT ${SOURCE}/cmake/perdure.cpp)\ntarget_link_libraries(user PRIVATE perdure::durable)
  set_target_properties(user PROPERTIES EXPORT_COMPILE_COMMANDS ON)")
file(READ ${project}/build/compile_commands.json commands)
string(FIND "${commands}" "-isystem ${SOURCE}/include" position)
if(position EQUAL -1)
  message(FATAL_ERROR "add_subdirectory should give system headers:\n${commands}")
endif()
