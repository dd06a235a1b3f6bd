# tests/released.sh builds its programs in other directories, with the release's own CMake files. They take this build's
# engines, which so compile only once: they include engines.cmake before they add perdure, and perdure-compiled.cmake keeps its targets.
if(NOT TARGET perdure_asio OR NOT TARGET perdure-inspect)
  return()
endif()

add_custom_target(released_engines)
add_dependencies(released_engines ${PERDURE_ENGINE_LIBRARIES} perdure_asio perdure-inspect)

set(text [[
find_package(OpenSSL REQUIRED GLOBAL)
add_library(perdure_asio STATIC IMPORTED GLOBAL)
set_target_properties(perdure_asio PROPERTIES IMPORTED_LOCATION "$<TARGET_FILE:perdure_asio>" INTERFACE_LINK_LIBRARIES OpenSSL::SSL
  INTERFACE_COMPILE_DEFINITIONS "$<TARGET_PROPERTY:perdure_compiled_world,COMPILE_DEFINITIONS>")
set(PERDURE_DEVELOP_OPTIONS "$<TARGET_PROPERTY:perdure_develop,INTERFACE_COMPILE_OPTIONS>")
]])
foreach(engine IN LISTS perdure_engines)
  get_target_property(below perdure_compiled_${engine} INTERFACE_LINK_LIBRARIES)
  list(FILTER below INCLUDE REGEX "^perdure::")
  string(CONFIGURE [[
add_library(perdure_compiled_@engine@ STATIC IMPORTED GLOBAL)
add_library(perdure::compiled_@engine@ ALIAS perdure_compiled_@engine@)
set_target_properties(perdure_compiled_@engine@ PROPERTIES IMPORTED_LOCATION "$<TARGET_FILE:perdure_compiled_@engine@>"
  INTERFACE_LINK_LIBRARIES "@below@;perdure_asio")
]] target @ONLY)
  string(APPEND text "${target}")
endforeach()
file(GENERATE OUTPUT engines.cmake CONTENT "${text}")
