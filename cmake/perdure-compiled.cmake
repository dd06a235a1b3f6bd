# perdure::compiled: what log, snapshots, durable states and detectors do, compiled once for a program of several files, which are then
# compiled in a fifth of the time. Built only where it is linked. Used by our own build, by add_subdirectory, by the package and by Conan's.
get_property(perdure_languages GLOBAL PROPERTY ENABLED_LANGUAGES)
# A package has perdure::durable only if its dependencies were found. A checkout always has it, as an alias of perdure_durable.
if("CXX" IN_LIST perdure_languages AND TARGET perdure::durable AND (TARGET Boost::serialization OR NOT TARGET perdure_durable)
    AND NOT TARGET perdure_compiled)
  set(perdure_sources "")
  foreach(engines GROUP STATE WORKFLOW SNAPSHOT LOG CALLS) # Several files compile at once, and few of them again after a change.
    set(file ${CMAKE_CURRENT_BINARY_DIR}/perdure_${engines}.cpp)
    file(GENERATE OUTPUT ${file} CONTENT "#define PERDURE_COMPILE_${engines}\n#include <perdure/src.hpp>\n")
    list(APPEND perdure_sources ${file})
  endforeach()
  add_library(perdure_compiled STATIC EXCLUDE_FROM_ALL ${perdure_sources})
  add_library(perdure::compiled ALIAS perdure_compiled)
  if(NOT DEFINED CMAKE_POSITION_INDEPENDENT_CODE) # So that it links into shared libraries too, unless the project has decided.
    set_target_properties(perdure_compiled PROPERTIES POSITION_INDEPENDENT_CODE ON)
  endif()
  target_compile_definitions(perdure_compiled PUBLIC PERDURE_SEPARATE_COMPILATION)
  target_link_libraries(perdure_compiled PUBLIC perdure::durable)
endif()
