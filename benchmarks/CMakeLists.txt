# One program a part: benchmarks/<part>.cpp. A peer that is not installed is left out, and the program says so.
#
#   perdure_benchmark(<name> PARTS <parts> [LINK <targets>] [HEADER_ONLY])
function(perdure_benchmark name)
  perdure_program(benchmark_${name} SOURCES ${name}.cpp ${ARGN})
  target_include_directories(benchmark_${name} PRIVATE ${CMAKE_CURRENT_SOURCE_DIR})
  # Run with tiny sizes, so that a benchmark cannot rot.
  add_test(NAME benchmark/${name} COMMAND benchmark_${name} --smoke)
  set_tests_properties(benchmark/${name} PROPERTIES LABELS "benchmark" TIMEOUT 120)
endfunction()

file(GLOB fragments CONFIGURE_DEPENDS *.cmake)
foreach(fragment IN LISTS fragments)
  include(${fragment})
endforeach()
