# Configures small projects against the installed package and the checkout, and counts the warnings about GCC 12.
cmake_minimum_required(VERSION 4.4)
set(project ${BINARY}/configured)
file(REMOVE_RECURSE ${project})

function(configure warnings_with_gcc12 lines)
  file(WRITE ${project}/CMakeLists.txt "cmake_minimum_required(VERSION 4.4)\nproject(consumer LANGUAGES CXX)\n${lines}\n")
  execute_process(COMMAND ${CMAKE_COMMAND} -S ${project} -B ${project}/build -G ${GENERATOR} -DCMAKE_MAKE_PROGRAM=${MAKE}
    -DCMAKE_CXX_COMPILER=${COMPILER} -DCMAKE_PREFIX_PATH=${BINARY}/moved
    OUTPUT_VARIABLE output ERROR_VARIABLE output RESULT_VARIABLE result)
  string(REGEX MATCHALL "event_loop.md#gcc-12" warnings "${output}")
  list(LENGTH warnings count)
  set(wanted 0)
  if(COMPILER_IS MATCHES "^GNU-12\\.")
    set(wanted ${warnings_with_gcc12})
  endif()
  if(NOT result EQUAL 0 OR NOT count EQUAL wanted)
    message(FATAL_ERROR "${lines}\nshould succeed with ${wanted} warnings about GCC 12:\n${output}")
  endif()
endfunction()

set(find_compiled "find_package(perdure REQUIRED COMPONENTS compiled)\nget_target_property(type perdure::compiled TYPE)")
set(add_checkout "add_subdirectory(\"${SOURCE}\" perdure)")
configure(1 "${find_compiled}\n${find_compiled}")
configure(0 "set(PERDURE_NO_GCC12_WARNING ON)\n${find_compiled}")
configure(0 "find_package(perdure REQUIRED COMPONENTS ring)") # It has no coroutines.
configure(1 "${add_checkout}")
# The project's warnings, such as -Wshadow, do not apply to perdure's headers.
configure(1 "${add_checkout}\nadd_library(user OBJECT ${SOURCE}/cmake/perdure.cpp)\ntarget_link_libraries(user PRIVATE perdure::durable)
  set_target_properties(user PROPERTIES EXPORT_COMPILE_COMMANDS ON)")
file(READ ${project}/build/compile_commands.json commands)
string(FIND "${commands}" "-isystem ${SOURCE}/include" position)
if(position EQUAL -1)
  message(FATAL_ERROR "add_subdirectory should give system headers:\n${commands}")
endif()
configure(0 "set(PERDURE_NO_GCC12_WARNING ON)\n${add_checkout}")
